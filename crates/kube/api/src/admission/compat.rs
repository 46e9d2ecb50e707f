//! The released forms of the plug-ins, and what agents without tokens need. They work on JSON, also
//! on such that does not fit its kind.

use super::plugins::{self, named};
use super::{Refused, TAINTS, TOKEN_VOLUME};
use crate::decode::lenient::lenient;
use k8s_openapi::api::core::v1::Pod;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Admits a pod of `namespace` for its service account: it pulls images as the account does, and
/// gets the account's token in a volume unless the pod or the account does not want it. `find`
/// finds an account by its name. `default` is taken for granted: it may come a moment later than
/// the namespace. `suffix` makes the volume's name the pod's own; without it there is no volume,
/// because the cluster has no tokens.
///
/// # Errors
/// Kubernetes' words for an account that does not exist.
#[deprecated(note = "the API server admits objects; a dry run shows the result")]
pub fn service_account(
    pod: &mut Value,
    namespace: &str,
    suffix: Option<&str>,
    find: impl FnOnce(&str) -> Option<Value>,
) -> Result<(), Refused> {
    edit(pod, |pod: &mut Pod| {
        let Some(spec) = &pod.spec else {
            return Ok(());
        };
        let account = find(plugins::account_name(spec)).as_ref().map(lenient);
        plugins::service_account(pod, namespace, suffix, account.as_ref())
    })
}

/// Takes the tokens out of the volumes that admission gave a pod: for a node whose agent cannot
/// fill them. The other files stay. False when there were none.
pub fn without_tokens(pod: &mut Value) -> bool {
    let volumes = pod["spec"]["volumes"].as_array_mut();
    let mut found = false;
    for volume in volumes.into_iter().flatten() {
        let is_ours = volume["name"]
            .as_str()
            .is_some_and(|name| name.starts_with(TOKEN_VOLUME));
        let sources = volume
            .pointer_mut("/projected/sources")
            .and_then(Value::as_array_mut);
        if let Some(sources) = sources.filter(|_| is_ours) {
            let before = sources.len();
            sources.retain(|source| source.get("serviceAccountToken").is_none());
            found |= sources.len() < before;
        }
    }
    found
}

/// Admits a pod that is about to be created. `runtime_class` finds a RuntimeClass by its name. A
/// pod without the shape of one is left for its kind to refuse.
///
/// # Errors
/// Kubernetes' words for why it is forbidden.
#[deprecated(note = "the API server admits objects; a dry run shows the result")]
#[allow(deprecated)]
pub fn create(
    pod: &mut Value,
    runtime_class: impl FnOnce(&str) -> Option<Value>,
) -> Result<(), Refused> {
    create_with(pod, runtime_class, |_| None)
}

/// As [`create`]. `priority_class` finds a PriorityClass by its name, or the default one.
///
/// # Errors
/// As [`create`].
#[deprecated(note = "the API server admits objects; a dry run shows the result")]
pub fn create_with(
    pod: &mut Value,
    runtime_class: impl FnOnce(&str) -> Option<Value>,
    priority_class: impl FnOnce(Option<&str>) -> Option<Value>,
) -> Result<(), Refused> {
    edit(pod, |pod: &mut Pod| {
        let Some(spec) = &mut pod.spec else {
            return Ok(());
        };
        let runtime = named(&spec.runtime_class_name).and_then(runtime_class);
        let priority = priority_class(named(&spec.priority_class_name));
        let (runtime, priority) = (
            runtime.as_ref().map(lenient),
            priority.as_ref().map(lenient),
        );
        plugins::create(spec, runtime.as_ref(), priority.as_ref())
    })
}

/// Admits a changed pod: what admission gave it at creation and the change leaves out stays.
#[deprecated(note = "the API server admits objects; a dry run shows the result")]
pub fn update(pod: &mut Value, old: &Value) {
    let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut) else {
        return;
    };
    for member in ["priority", "preemptionPolicy"] {
        if let Some(value) = old["spec"].get(member)
            && spec.get(member).is_none_or(Value::is_null)
        {
            spec.insert(member.into(), value.clone());
        }
    }
    edit(pod, |pod: &mut Pod| {
        if let Some(spec) = &mut pod.spec {
            plugins::update(spec, None, None);
        }
    });
}

/// Taints a node that is about to be created as not ready: no pod comes to it before the node
/// controller has seen it ready (Kubernetes' plug-in TaintNodesByCondition).
#[deprecated(note = "the API server admits objects; a dry run shows the result")]
pub fn create_node(node: &mut Value) {
    edit(node, plugins::create_node);
}

/// Whether a taint is the one that [`create_node`] gives.
#[must_use]
pub fn is_not_ready(taint: &Value) -> bool {
    taint["key"] == TAINTS[0] && taint["effect"] == "NoSchedule"
}

/// Makes a typed change in JSON.
fn edit<K: Serialize + DeserializeOwned + Default, T>(
    json: &mut Value,
    change: impl FnOnce(&mut K) -> T,
) -> T {
    let mut object: K = lenient(json);
    let before = json!(object);
    let result = change(&mut object);
    if json.is_object() {
        copy_changes(json, &before, &json!(object));
    }
    result
}

/// Leaves alone what did not change, such as members that the type does not know. A
/// mistyped list or map stays too, for its kind to refuse.
fn copy_changes(json: &mut Value, before: &Value, after: &Value) {
    match (json, after) {
        _ if before == after => {}
        (Value::Object(members), Value::Object(after)) => {
            members.retain(|name, _| before[name].is_null() || after.contains_key(name));
            for (name, after) in after.iter().filter(|(name, it)| before[name] != **it) {
                copy_changes(
                    members.entry(name).or_insert(Value::Null),
                    &before[name],
                    after,
                );
            }
        }
        (Value::Array(items), Value::Array(after)) => {
            items.resize(after.len(), Value::Null);
            for (index, item) in items.iter_mut().enumerate() {
                copy_changes(item, &before[index], &after[index]);
            }
        }
        (json, Value::Object(_) | Value::Array(_)) if !json.is_null() => {}
        (json, _) => json.clone_from(after),
    }
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_part_stays_and_its_neighbours_are_admitted() {
        let containers = json!([5, {"name": "a", "ports": "x"}, {"volumeMounts": "x"}]);
        let mut pod = json!({"spec": {"tolerations": "x", "containers": containers}});
        assert_eq!(create(&mut pod, |_| None), Ok(()));
        assert_eq!(service_account(&mut pod, "a", Some("b"), |_| None), Ok(()));
        assert_eq!(pod["spec"]["tolerations"], "x");
        let admitted = &pod["spec"]["containers"];
        assert_eq!(
            (&admitted[0], &admitted[2]),
            (&containers[0], &containers[2])
        );
        assert_eq!(admitted[1]["ports"], "x");
        assert_eq!(admitted[1]["volumeMounts"][0]["name"], "kube-api-access-b");
    }

    #[test]
    fn a_pod_with_a_mistyped_field_is_admitted_like_any_other() {
        let mut pod = json!({"spec": {"hostNetwork": "yes", "containers": [{"name": "web"}]}});
        assert_eq!(create(&mut pod, |_| None), Ok(()));
        assert_eq!(pod["spec"]["priority"], 0);
        assert_eq!(service_account(&mut pod, "a", Some("b"), |_| None), Ok(()));
        assert_eq!(pod["spec"]["volumes"][0]["name"], "kube-api-access-b");
        pod["spec"]["runtimeClassName"] = "missing".into();
        assert!(create(&mut pod, |_| None).is_err());
    }
}
