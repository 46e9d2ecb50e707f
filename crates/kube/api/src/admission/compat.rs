//! The released forms of the plug-ins, and what agents without tokens need. They work on JSON, also
//! on such that does not fit its kind.

use super::{MIRROR, PREEMPTION, PRIORITIES, Refused, TAINTS, TOKEN_PATH, TOKEN_VOLUME};
use crate::admission::plugins::{ACCOUNT, TOLERATION_SECONDS, merge, token_source};
use crate::quantity::Quantity;
use k8s_openapi::api::core::v1::Toleration;
use serde_json::{Map, Value, json};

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
    let is_mirror = !pod["metadata"]["annotations"][MIRROR].is_null();
    let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut) else {
        return Ok(());
    };
    let name = account(spec).to_owned();
    let account = match find(&name) {
        Some(account) => account,
        None if name == ACCOUNT => Value::Null,
        None => {
            return Err(Refused(format!(
                "error looking up service account {namespace}/{name}: serviceaccount \"{name}\" not found"
            )));
        }
    };
    let wish = |of: &Value| of["automountServiceAccountToken"].as_bool();
    let own = spec
        .get("automountServiceAccountToken")
        .and_then(Value::as_bool);
    let wanted = own.or_else(|| wish(&account)).unwrap_or(true);
    if let Some(suffix) = suffix.filter(|_| wanted && !is_mirror) {
        mount_token(spec, suffix);
    }
    let own = spec.get("imagePullSecrets").and_then(Value::as_array);
    if own.is_none_or(Vec::is_empty)
        && let Some(secrets) = account["imagePullSecrets"].as_array()
        && !secrets.is_empty()
    {
        let secrets = secrets.clone();
        spec.insert("imagePullSecrets".into(), secrets.into());
    }
    Ok(())
}

/// Shows the token to every container that has nothing else at its path.
fn mount_token(spec: &mut Map<String, Value>, suffix: &str) {
    let volumes = spec.get("volumes").and_then(Value::as_array);
    let present = volumes
        .into_iter()
        .flatten()
        .filter_map(|volume| volume["name"].as_str())
        .find(|name| name.starts_with(TOKEN_VOLUME))
        .map(str::to_owned);
    let is_there = present.is_some();
    let name = present.unwrap_or_else(|| format!("{TOKEN_VOLUME}{suffix}"));
    let mut is_needed = false;
    for list in ["initContainers", "containers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let mount = json!({"name": name, "readOnly": true, "mountPath": TOKEN_PATH});
            let Some(container) = container.as_object_mut() else {
                continue;
            };
            let Some(mounts) = list_in(container, "volumeMounts") else {
                continue;
            };
            if mounts.iter().all(|mount| mount["mountPath"] != TOKEN_PATH) {
                mounts.push(mount);
                is_needed = true;
            }
        }
    }
    if is_needed
        && !is_there
        && let Some(volumes) = list_in(spec, "volumes")
    {
        volumes.push(json!({"name": name, "projected": token_source()}));
    }
}

/// A list that is made where there is none. `None` for what is no list, which the kind refuses.
fn list_in<'a>(object: &'a mut Map<String, Value>, name: &str) -> Option<&'a mut Vec<Value>> {
    let list = object.entry(name).or_insert(Value::Null);
    if list.is_null() {
        *list = json!([]);
    }
    list.as_array_mut()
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

/// The service account that a pod's spec stands for.
fn account(spec: &Map<String, Value>) -> &str {
    ["serviceAccountName", "serviceAccount"]
        .into_iter()
        .filter_map(|member| spec.get(member)?.as_str())
        .find(|name| !name.is_empty())
        .unwrap_or(ACCOUNT)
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
    let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut) else {
        return Ok(());
    };
    let named = |spec: &Map<String, Value>, member: &str| {
        let name = spec.get(member).and_then(Value::as_str).unwrap_or("");
        (!name.is_empty()).then(|| name.to_owned())
    };
    if named(spec, "serviceAccountName").is_none() && named(spec, "serviceAccount").is_none() {
        spec.insert("serviceAccountName".into(), ACCOUNT.into());
    }
    let class =
        match named(spec, "runtimeClassName") {
            None => None,
            Some(name) => Some(runtime_class(&name).ok_or_else(|| {
                Refused(format!("pod rejected: RuntimeClass \"{name}\" not found"))
            })?),
        };
    let name = named(spec, "priorityClassName");
    priority(
        spec,
        name.as_deref(),
        priority_class(name.as_deref()).as_ref(),
    )?;
    overhead(spec, class.as_ref())?;
    default_tolerations(spec);
    if let Some(class) = &class {
        scheduling(spec, &class["scheduling"])?;
    }
    Ok(())
}

/// Admits a changed pod: what admission gave it at creation and the change leaves out stays.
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
    default_tolerations(spec);
}

/// Taints a node that is about to be created as not ready: no pod comes to it before the node
/// controller has seen it ready (Kubernetes' plug-in TaintNodesByCondition).
pub fn create_node(node: &mut Value) {
    let Some(node) = node.as_object_mut() else {
        return;
    };
    let spec = node.entry("spec").or_insert(Value::Null);
    if spec.is_null() {
        *spec = json!({});
    }
    let Some(spec) = spec.as_object_mut() else {
        return;
    };
    let taints = spec.entry("taints").or_insert(Value::Null);
    if taints.is_null() {
        *taints = json!([]);
    }
    let Some(taints) = taints.as_array_mut() else {
        return;
    };
    if !taints.iter().any(is_not_ready) {
        taints.push(json!({"key": TAINTS[0], "effect": "NoSchedule"}));
    }
}

/// Whether a taint is the one that [`create_node`] gives.
#[must_use]
pub fn is_not_ready(taint: &Value) -> bool {
    taint["key"] == TAINTS[0] && taint["effect"] == "NoSchedule"
}

fn priority(
    spec: &mut Map<String, Value>,
    name: Option<&str>,
    class: Option<&Value>,
) -> Result<(), Refused> {
    let policy = class
        .and_then(|class| class["preemptionPolicy"].as_str())
        .unwrap_or(PREEMPTION);
    let computed = match (name, class) {
        (_, Some(class)) => {
            spec.insert(
                "priorityClassName".into(),
                class["metadata"]["name"].clone(),
            );
            class["value"].as_i64().unwrap_or(0)
        }
        (None, None) => 0,
        (Some(name), None) => PRIORITIES
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, value)| *value)
            .ok_or_else(|| Refused(format!("no PriorityClass with name {name} was found")))?,
    };
    if let Some(given) = spec.get("priority").and_then(Value::as_i64)
        && given != computed
    {
        return Err(Refused(format!(
            "the integer value of priority ({given}) must not be provided in pod spec; priority admission controller \
             computed {computed} from the given PriorityClass name"
        )));
    }
    if let Some(given) = spec.get("preemptionPolicy").and_then(Value::as_str)
        && given != policy
    {
        return Err(Refused(format!(
            "the string value of PreemptionPolicy ({given}) must not be provided in pod spec; priority admission controller \
             computed {policy} from the given PriorityClass name"
        )));
    }
    spec.insert("priority".into(), computed.into());
    spec.insert("preemptionPolicy".into(), policy.into());
    Ok(())
}

fn overhead(spec: &mut Map<String, Value>, class: Option<&Value>) -> Result<(), Refused> {
    let wanted = class.and_then(|class| class["overhead"]["podFixed"].as_object());
    let given = spec.get("overhead").and_then(Value::as_object);
    let text = match (wanted, given) {
        (None, None) => return Ok(()),
        (None, Some(_)) => {
            "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
        }
        (Some(wanted), Some(given)) if !same_amounts(wanted, given) => {
            "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"
        }
        (Some(wanted), _) => {
            let wanted = wanted.clone();
            spec.insert("overhead".into(), wanted.into());
            return Ok(());
        }
    };
    Err(Refused(text.into()))
}

fn same_amounts(one: &Map<String, Value>, other: &Map<String, Value>) -> bool {
    let amount = |value: &Value| Some(value.as_str()?.parse::<Quantity>().ok()?.nanos());
    one.len() == other.len()
        && one.iter().all(|(name, value)| {
            other
                .get(name)
                .is_some_and(|other| other == value || amount(other) == amount(value))
        })
}

/// Merges what a RuntimeClass says of where its pods can run.
fn scheduling(spec: &mut Map<String, Value>, class: &Value) -> Result<(), Refused> {
    if let Some(selector) = class["nodeSelector"].as_object() {
        let own = spec.entry("nodeSelector").or_insert_with(|| json!({}));
        if own.is_null() {
            *own = json!({});
        }
        for (key, value) in selector {
            let Some(own) = own.as_object_mut() else {
                break;
            };
            let given = own.entry(key).or_insert_with(|| value.clone());
            if given != value {
                let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                return Err(Refused(format!(
                    "conflict: runtimeClass.scheduling.nodeSelector[{key}] = {}; pod.spec.nodeSelector[{key}] = {}",
                    text(value),
                    text(given)
                )));
            }
        }
    }
    if class["tolerations"].is_array()
        && let (Some(own), Some(more)) = (
            tolerations(spec.get("tolerations").unwrap_or(&Value::Null)),
            tolerations(&class["tolerations"]),
        )
    {
        let merged = merge(own.into_iter().chain(more).collect());
        spec.insert("tolerations".into(), json!(merged));
    }
    Ok(())
}

fn tolerations(list: &Value) -> Option<Vec<Toleration>> {
    match list {
        Value::Null => Some(Vec::new()),
        list => serde_json::from_value(list.clone()).ok(),
    }
}

fn default_tolerations(spec: &mut Map<String, Value>) {
    let list = spec.entry("tolerations").or_insert_with(|| json!([]));
    if list.is_null() {
        *list = json!([]);
    }
    let Some(list) = list.as_array_mut() else {
        return;
    };
    for taint in TAINTS {
        let known = list.iter().any(|toleration| {
            let text = |member: &str| toleration[member].as_str().unwrap_or("");
            (text("key") == taint || text("key").is_empty())
                && (text("effect") == "NoExecute" || text("effect").is_empty())
        });
        if !known {
            list.push(json!({
                "key": taint, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": TOLERATION_SECONDS,
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
