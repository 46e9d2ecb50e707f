//! What Kubernetes' built-in admission plug-ins write into objects before defaulting.
//!
//! Pods: DefaultTolerationSeconds, Priority, RuntimeClass and ServiceAccount. Pods get it however
//! they are made: by a client or by a controller. Nodes: TaintNodesByCondition.

use crate::quantity::Quantity;
use k8s_openapi::api::core::v1::Toleration;
use serde_json::{Map, Value, json};

/// Why a pod is not admitted: the text behind `pods "x" is forbidden: `.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

/// How long a pod that says nothing of it stays on a node that is not ready or not reached
/// (`--default-not-ready-toleration-seconds`, `--default-unreachable-toleration-seconds`).
const TOLERATION_SECONDS: i64 = 300;

/// The taints of nodes that are not ready, and of nodes that are not reached.
const TAINTS: [&str; 2] = [
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
];

/// Priority classes that every cluster has.
pub const PRIORITIES: [(&str, i64); 2] = [
    ("system-cluster-critical", 2_000_000_000),
    ("system-node-critical", 2_000_001_000),
];

pub(crate) const PREEMPTION: &str = "PreemptLowerPriority";

/// The account of a pod that names none. A controller gives it to every namespace.
const ACCOUNT: &str = "default";

/// What the volume with a pod's token is called, before a suffix of the pod's own.
pub const TOKEN_VOLUME: &str = "kube-api-access-";

/// Where every client library looks for the token.
const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// How long the token lasts. Kubernetes asks for these seven seconds more than an hour to tell its
/// own requests from others'.
const TOKEN_SECONDS: i64 = 3_607;

/// Marks pods that a node runs by itself. They cannot have what only a server gives.
pub(crate) const MIRROR: &str = "kubernetes.io/config.mirror";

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

/// The files that client libraries read: the token, the authority of the servers, the namespace.
fn token_source() -> Value {
    let namespace = json!({"apiVersion": "v1", "fieldPath": "metadata.namespace"});
    json!({
        "defaultMode": 0o644,
        "sources": [
            {"serviceAccountToken": {"expirationSeconds": TOKEN_SECONDS, "path": "token"}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": namespace}]}},
        ],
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

/// Leaves out what another toleration covers; of equal ones the first stays.
fn merge(all: Vec<Toleration>) -> Vec<Toleration> {
    if all.len() > crate::limits::TOLERATIONS_MERGED {
        return all;
    }
    let mut merged: Vec<Toleration> = Vec::new();
    for (index, one) in all.iter().enumerate() {
        let covered = merged.iter().any(|other| covers(other, one))
            || all[index + 1..]
                .iter()
                .any(|other| other != one && covers(other, one));
        if !covered {
            merged.push(one.clone());
        }
    }
    merged
}

/// Whether what `one` tolerates is tolerated by `wide` too, for at least as long.
fn covers(wide: &Toleration, one: &Toleration) -> bool {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let exists = text(&wide.operator) == "Exists";
    if wide == one {
        return true;
    }
    if text(&one.key) != text(&wide.key) && !(text(&wide.key).is_empty() && exists) {
        return false;
    }
    let effect = text(&wide.effect);
    if !effect.is_empty() && text(&one.effect) != effect {
        return false;
    }
    if effect == "NoExecute"
        && let Some(longest) = wide.toleration_seconds
        && one
            .toleration_seconds
            .is_none_or(|seconds| seconds > longest)
    {
        return false;
    }
    let equal = |operator: &str| operator.is_empty() || operator == "Equal";
    exists
        || (equal(&text(&wide.operator))
            && equal(&text(&one.operator))
            && text(&one.value) == text(&wide.value))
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
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn admitted(spec: Value) -> Value {
        let mut pod = json!({"spec": spec});
        create(&mut pod, |_| None).unwrap();
        pod["spec"].take()
    }

    fn refused(spec: Value, class: Option<Value>) -> String {
        let mut pod = json!({"spec": spec});
        create(&mut pod, |_| class).unwrap_err().0
    }

    #[test]
    fn a_pod_that_says_nothing_gets_what_kubernetes_gives() {
        let spec = admitted(json!({}));
        assert_eq!(
            spec,
            json!({
                "serviceAccountName": "default", "priority": 0, "preemptionPolicy": "PreemptLowerPriority",
                "tolerations": [
                    {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300},
                    {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300},
                ],
            })
        );
        let mut again = json!({"spec": spec.clone()});
        create(&mut again, |_| None).unwrap();
        assert_eq!(again["spec"], spec);
    }

    #[test]
    fn what_a_pod_says_stays() {
        let all = json!([{"operator": "Exists"}]);
        let spec = admitted(json!({"serviceAccountName": "robot", "tolerations": all}));
        assert_eq!(spec["serviceAccountName"], "robot");
        assert_eq!(spec["tolerations"], all);
        let five = json!([{"key": TAINTS[0], "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}]);
        let spec = admitted(json!({"serviceAccount": "old", "tolerations": five}));
        assert_eq!(spec["tolerations"][0], five[0]);
        assert_eq!(spec["tolerations"][1]["key"], TAINTS[1]);
        assert_eq!(spec.get("serviceAccountName"), None);
    }

    #[test]
    fn a_new_node_is_tainted_once() {
        let not_ready = json!({"key": TAINTS[0], "effect": "NoSchedule"});
        let other = json!({"key": "other", "effect": "NoSchedule"});
        for (given, expected) in [
            (json!(null), json!([not_ready])),
            (json!([other]), json!([other, not_ready])),
            (json!([not_ready]), json!([not_ready])),
        ] {
            let mut node = json!({"spec": {"taints": given}});
            create_node(&mut node);
            assert_eq!(node["spec"]["taints"], expected);
        }
        let mut bare = json!({"metadata": {"name": "n"}});
        create_node(&mut bare);
        assert_eq!(bare["spec"]["taints"], json!([not_ready]));
    }

    #[test]
    fn priority_comes_from_the_class_alone() {
        let spec = admitted(json!({"priorityClassName": "system-node-critical"}));
        assert_eq!(spec["priority"], 2_000_001_000);
        assert_eq!(
            refused(json!({"priorityClassName": "nope"}), None),
            "no PriorityClass with name nope was found"
        );
        assert!(refused(json!({"priority": 7}), None).contains(
            "(7) must not be provided in pod spec; priority admission controller computed 0"
        ));
        assert!(refused(json!({"preemptionPolicy": "Never"}), None).contains("(Never)"));
    }

    #[test]
    fn a_runtime_class_gives_overhead_and_scheduling() {
        let class = json!({
            "overhead": {"podFixed": {"memory": "64Mi"}},
            "scheduling": {
                "nodeSelector": {"vm": "yes"},
                "tolerations": [
                    {"key": "vm", "operator": "Exists"},
                    {"key": TAINTS[0], "operator": "Exists", "effect": "NoExecute"},
                ],
            },
        });
        let named = |more: Value| {
            let mut spec = json!({"runtimeClassName": "vm"});
            spec.as_object_mut()
                .unwrap()
                .extend(more.as_object().unwrap().clone());
            spec
        };
        let mut pod = json!({"spec": named(json!({
            "overhead": {"memory": "65536Ki"}, "nodeSelector": {"disk": "ssd"},
            "tolerations": [{"key": "vm", "operator": "Equal", "value": "a", "effect": "NoSchedule"}],
        }))});
        create(&mut pod, |_| Some(class.clone())).unwrap();
        let spec = &pod["spec"];
        assert_eq!(spec["overhead"], json!({"memory": "64Mi"}));
        assert_eq!(spec["nodeSelector"], json!({"disk": "ssd", "vm": "yes"}));
        let keys: Vec<&str> = spec["tolerations"]
            .as_array()
            .unwrap()
            .iter()
            .map(|toleration| toleration["key"].as_str().unwrap())
            .collect();
        assert_eq!(keys, [TAINTS[1], "vm", TAINTS[0]]);
        assert!(
            refused(
                named(json!({"overhead": {"memory": "1Gi"}})),
                Some(class.clone())
            )
            .contains("doesn't match")
        );
        assert_eq!(
            refused(named(json!({"nodeSelector": {"vm": "no"}})), Some(class)),
            "conflict: runtimeClass.scheduling.nodeSelector[vm] = yes; pod.spec.nodeSelector[vm] = no"
        );
        assert_eq!(
            refused(named(json!({})), None),
            "pod rejected: RuntimeClass \"vm\" not found"
        );
        assert!(refused(json!({"overhead": {"memory": "1Mi"}}), None).contains("without"));
    }

    #[test]
    fn an_update_keeps_what_admission_gave() {
        let old = json!({"spec": admitted(json!({}))});
        let mut new = json!({"spec": {}});
        update(&mut new, &old);
        assert_eq!(new["spec"]["priority"], 0);
        assert_eq!(new["spec"]["tolerations"], old["spec"]["tolerations"]);
    }

    #[test]
    fn a_pod_needs_its_service_account_and_pulls_images_with_its_secrets() {
        let admit = |spec: Value, account: Option<Value>| {
            let mut pod = json!({"spec": spec});
            service_account(&mut pod, "n", None, |_| account).map(|()| pod["spec"].take())
        };
        let robot = json!({"serviceAccountName": "robot"});
        assert_eq!(
            admit(robot.clone(), None).unwrap_err().0,
            "error looking up service account n/robot: serviceaccount \"robot\" not found"
        );
        assert!(admit(json!({"serviceAccount": "robot"}), None).is_err());
        assert_eq!(admit(json!({}), None).unwrap(), json!({}));
        let secrets = json!({"imagePullSecrets": [{"name": "a"}]});
        let spec = admit(robot, Some(secrets.clone())).unwrap();
        assert_eq!(spec["imagePullSecrets"], secrets["imagePullSecrets"]);
        let own = json!({"imagePullSecrets": [{"name": "b"}]});
        assert_eq!(admit(own.clone(), Some(secrets)).unwrap(), own);
    }

    /// The spec of a pod whose account wants a token or not.
    fn with_token(spec: Value, account: Value) -> Value {
        let mut pod = json!({"spec": spec});
        service_account(&mut pod, "n", Some("abcde"), |_| Some(account)).unwrap();
        pod["spec"].take()
    }

    #[test]
    fn every_container_sees_the_token_of_its_account() {
        let spec = with_token(
            json!({"initContainers": [{"name": "i"}], "containers": [{"name": "a", "volumeMounts": null}, {"name": "b", "volumeMounts": [{"name": "own", "mountPath": TOKEN_PATH}]}]}),
            json!({}),
        );
        let mount =
            json!([{"name": "kube-api-access-abcde", "readOnly": true, "mountPath": TOKEN_PATH}]);
        assert_eq!(spec["initContainers"][0]["volumeMounts"], mount);
        assert_eq!(spec["containers"][0]["volumeMounts"], mount);
        assert_eq!(spec["containers"][1]["volumeMounts"][0]["name"], "own");
        assert_eq!(
            spec["containers"][1]["volumeMounts"]
                .as_array()
                .unwrap()
                .len(),
            1
        );
        let volume = &spec["volumes"][0];
        assert_eq!(volume["name"], "kube-api-access-abcde");
        let token = &volume["projected"]["sources"][0]["serviceAccountToken"];
        assert_eq!(token, &json!({"expirationSeconds": 3607, "path": "token"}));
        // Admitted again, it stays as it is.
        assert_eq!(with_token(spec.clone(), json!({})), spec);
    }

    #[test]
    fn the_pod_and_then_its_account_say_whether_there_is_a_token() {
        let containers = json!([{"name": "a"}]);
        let (yes, no) = (
            json!({"automountServiceAccountToken": true, "containers": containers}),
            json!({"automountServiceAccountToken": false, "containers": containers}),
        );
        let none = json!({"containers": containers});
        for (pod, account, expected) in [
            (&none, &json!({}), true),
            (&none, &no, false),
            (&yes, &no, true),
            (&no, &yes, false),
        ] {
            let spec = with_token(pod.clone(), account.clone());
            assert_eq!(spec.get("volumes").is_some(), expected, "{pod} {account}");
        }
        let taken = json!({"containers": [{"name": "a", "volumeMounts": [{"name": "x", "mountPath": TOKEN_PATH}]}]});
        assert_eq!(
            with_token(taken.clone(), json!({})),
            taken,
            "nobody needs it"
        );
    }

    #[test]
    fn tokens_are_taken_out_for_agents_that_cannot_fill_them() {
        let mut pod =
            json!({"spec": with_token(json!({"containers": [{"name": "a"}]}), json!({}))});
        let own = json!({"name": "own", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}});
        pod["spec"]["volumes"]
            .as_array_mut()
            .unwrap()
            .push(own.clone());
        assert!(without_tokens(&mut pod));
        let volumes = &pod["spec"]["volumes"];
        assert_eq!(
            volumes[0]["projected"]["sources"].as_array().unwrap().len(),
            2
        );
        assert_eq!(volumes[1], own);
        assert!(!without_tokens(&mut pod));
        assert!(!without_tokens(&mut json!({"spec": {}})));
    }

    #[test]
    fn what_is_no_pod_is_left_alone() {
        for body in [
            json!({}),
            json!({"spec": 5}),
            json!({"spec": {"tolerations": "x", "nodeSelector": 1}}),
        ] {
            let mut pod = body.clone();
            create(&mut pod, |_| {
                Some(json!({"scheduling": {"nodeSelector": {"a": "b"}}}))
            })
            .unwrap();
            update(&mut pod, &json!({}));
        }
    }
}
