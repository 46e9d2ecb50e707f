//! The released forms of the plug-ins, which work on JSON, and what agents without tokens need.

use super::{Refused, TAINTS, TOKEN_VOLUME};
use crate::decode;
use crate::internal::admission::{self as typed, named};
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
pub fn service_account(
    pod: &mut Value,
    namespace: &str,
    suffix: Option<&str>,
    find: impl FnOnce(&str) -> Option<Value>,
) -> Result<(), Refused> {
    let admit = |pod: &mut Pod| {
        let account = find(typed::account_name(pod.spec.as_ref()?)).map(read);
        typed::service_account(pod, namespace, suffix, account.as_ref()).err()
    };
    edit(pod, admit).flatten().map_or(Ok(()), Err)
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
pub fn create_with(
    pod: &mut Value,
    runtime_class: impl FnOnce(&str) -> Option<Value>,
    priority_class: impl FnOnce(Option<&str>) -> Option<Value>,
) -> Result<(), Refused> {
    let admit = |pod: &mut Pod| {
        let spec = pod.spec.as_mut()?;
        let runtime = named(&spec.runtime_class_name)
            .and_then(runtime_class)
            .map(read);
        let priority = priority_class(named(&spec.priority_class_name)).map(read);
        typed::create(spec, runtime.as_ref(), priority.as_ref()).err()
    };
    edit(pod, admit).flatten().map_or(Ok(()), Err)
}

/// Admits a changed pod: what admission gave it at creation and the change leaves out stays.
pub fn update(pod: &mut Value, old: &Value) {
    let old = read::<Pod>(old.clone()).spec.unwrap_or_default();
    edit(pod, |pod: &mut Pod| {
        if let Some(spec) = &mut pod.spec {
            typed::update(spec, old.priority, old.preemption_policy.as_deref());
        }
    });
}

/// Taints a node that is about to be created as not ready: no pod comes to it before the node
/// controller has seen it ready (Kubernetes' plug-in TaintNodesByCondition).
pub fn create_node(node: &mut Value) {
    edit(node, typed::create_node);
}

/// Whether a taint is the one that [`create_node`] gives.
#[must_use]
pub fn is_not_ready(taint: &Value) -> bool {
    taint["key"] == TAINTS[0] && taint["effect"] == "NoSchedule"
}

fn read<K: DeserializeOwned + Default>(object: Value) -> K {
    decode::typed(&object).unwrap_or_default()
}

/// Makes a typed change in JSON. `None` for JSON that does not have the type.
fn edit<K: Serialize + DeserializeOwned, T>(
    json: &mut Value,
    change: impl FnOnce(&mut K) -> T,
) -> Option<T> {
    let mut object: K = decode::typed(json).ok()?;
    let before = json!(object);
    let result = change(&mut object);
    copy_changes(json, &before, &json!(object));
    Some(result)
}

/// Leaves alone what did not change, such as members that the type does not know.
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
        (json, _) => json.clone_from(after),
    }
}
