//! The plug-ins of [`crate::admission`]. The caller looks up the accounts and classes that a pod names.

use super::{MIRROR, PREEMPTION, PRIORITIES, Refused, TAINTS, TOKEN_PATH, TOKEN_VOLUME};
use crate::pod::amounts;
use k8s_openapi::api::core::v1::{
    ConfigMapProjection, DownwardAPIProjection, DownwardAPIVolumeFile, KeyToPath, Node,
    ObjectFieldSelector, Pod, PodSpec, ProjectedVolumeSource, ServiceAccount,
    ServiceAccountTokenProjection, Taint, Toleration, Volume, VolumeMount, VolumeProjection,
};
use k8s_openapi::api::node::v1::{RuntimeClass, Scheduling};
use k8s_openapi::api::scheduling::v1::PriorityClass;

/// How long a pod that says nothing of it stays on a node that is not ready or not reached
/// (`--default-not-ready-toleration-seconds`, `--default-unreachable-toleration-seconds`).
const TOLERATION_SECONDS: i64 = 300;

/// The account of a pod that names none. A controller gives it to every namespace.
const ACCOUNT: &str = "default";

/// How long the token lasts. Kubernetes asks for these seven seconds more than an hour to tell its
/// own requests from others'.
const TOKEN_SECONDS: i64 = 3_607;

/// The name in a field of a spec. An empty one is the same as none.
#[must_use]
pub fn named(field: &Option<String>) -> Option<&str> {
    field.as_deref().filter(|name| !name.is_empty())
}

/// The service account that a pod's spec stands for.
#[must_use]
pub fn account_name(spec: &PodSpec) -> &str {
    own_account(spec).unwrap_or(ACCOUNT)
}

/// Admits a pod for its service account: it pulls images as the account does, and gets the account's
/// token unless one of them does not want that. `default` need not exist: it may come a moment after
/// the namespace. `suffix` ends the name of the token's volume, and a cluster without tokens has none.
///
/// # Errors
/// Kubernetes' words for an account that does not exist.
pub fn service_account(
    pod: &mut Pod,
    namespace: &str,
    suffix: Option<&str>,
    account: Option<&ServiceAccount>,
) -> Result<(), Refused> {
    let is_mirror = pod
        .metadata
        .annotations
        .iter()
        .any(|it| it.contains_key(MIRROR));
    let Some(spec) = &mut pod.spec else {
        return Ok(());
    };
    let name = account_name(spec);
    if account.is_none() && name != ACCOUNT {
        return Err(Refused(format!(
            "error looking up service account {namespace}/{name}: serviceaccount \"{name}\" not found"
        )));
    }
    let own = spec.automount_service_account_token;
    let mounts = own.or_else(|| account?.automount_service_account_token);
    if let Some(suffix) = suffix.filter(|_| mounts != Some(false) && !is_mirror) {
        mount_token(spec, suffix);
    }
    if spec.image_pull_secrets.as_ref().is_none_or(Vec::is_empty)
        && let Some(secrets) = account.and_then(|it| it.image_pull_secrets.as_ref())
        && !secrets.is_empty()
    {
        spec.image_pull_secrets = Some(secrets.clone());
    }
    Ok(())
}

/// Admits a pod that is about to be created. One that names no priority class gets the default one.
///
/// # Errors
/// Kubernetes' words for why it is forbidden.
pub fn create(
    spec: &mut PodSpec,
    runtime_class: Option<&RuntimeClass>,
    priority_class: Option<&PriorityClass>,
) -> Result<(), Refused> {
    if own_account(spec).is_none() {
        spec.service_account_name = Some(ACCOUNT.into());
    }
    if let (Some(name), None) = (named(&spec.runtime_class_name), runtime_class) {
        return Err(Refused(format!(
            "pod rejected: RuntimeClass \"{name}\" not found"
        )));
    }
    priority(spec, priority_class)?;
    overhead(spec, runtime_class)?;
    default_tolerations(spec);
    let rules = runtime_class.and_then(|it| it.scheduling.as_ref());
    rules.map_or(Ok(()), |rules| scheduling(spec, rules))
}

/// Whether a changed pod still has all that [`update`] would give it.
#[must_use]
pub fn is_complete(spec: &PodSpec) -> bool {
    spec.priority.is_some()
        && spec.preemption_policy.is_some()
        && TAINTS.iter().all(|it| tolerates(spec, it))
}

/// Admits a changed pod: what admission gave it at creation and the change leaves out stays.
pub fn update(spec: &mut PodSpec, old_priority: Option<i32>, old_policy: Option<&str>) {
    spec.priority = spec.priority.or(old_priority);
    if spec.preemption_policy.is_none() {
        spec.preemption_policy = old_policy.map(str::to_owned);
    }
    default_tolerations(spec);
}

/// Taints a new node as not ready, so that no pod comes before the node controller has seen it ready.
pub fn create_node(node: &mut Node) {
    let taints = node
        .spec
        .get_or_insert_default()
        .taints
        .get_or_insert_default();
    let (key, effect) = (TAINTS[0].to_owned(), "NoSchedule".to_owned());
    if !taints.iter().any(|it| it.key == key && it.effect == effect) {
        taints.push(Taint {
            key,
            effect,
            ..Taint::default()
        });
    }
}

fn own_account(spec: &PodSpec) -> Option<&str> {
    named(&spec.service_account_name).or(named(&spec.service_account))
}

/// Shows the token to every container that has nothing else at its path.
fn mount_token(spec: &mut PodSpec, suffix: &str) {
    let mut volumes = spec.volumes.iter().flatten();
    let present = volumes.find(|it| it.name.starts_with(TOKEN_VOLUME));
    let name = present.map_or_else(|| format!("{TOKEN_VOLUME}{suffix}"), |it| it.name.clone());
    let mut is_needed = false;
    let init = spec.init_containers.iter_mut().flatten();
    for container in init.chain(&mut spec.containers) {
        let mounts = container.volume_mounts.get_or_insert_default();
        if mounts.iter().all(|mount| mount.mount_path != TOKEN_PATH) {
            mounts.push(VolumeMount {
                name: name.clone(),
                read_only: Some(true),
                mount_path: TOKEN_PATH.into(),
                ..VolumeMount::default()
            });
            is_needed = true;
        }
    }
    if is_needed && present.is_none() {
        spec.volumes.get_or_insert_default().push(Volume {
            name,
            projected: Some(token_source()),
            ..Volume::default()
        });
    }
}

/// The files that client libraries read: the token, the cluster CA, the namespace.
fn token_source() -> ProjectedVolumeSource {
    let [mut token, mut ca, mut namespace]: [VolumeProjection; 3] = Default::default();
    token.service_account_token = Some(ServiceAccountTokenProjection {
        audience: None,
        expiration_seconds: Some(TOKEN_SECONDS),
        path: "token".into(),
    });
    ca.config_map = Some(ConfigMapProjection {
        name: "kube-root-ca.crt".into(),
        items: Some(vec![KeyToPath {
            key: "ca.crt".into(),
            path: "ca.crt".into(),
            mode: None,
        }]),
        optional: None,
    });
    namespace.downward_api = Some(DownwardAPIProjection {
        items: Some(vec![DownwardAPIVolumeFile {
            path: "namespace".into(),
            field_ref: Some(ObjectFieldSelector {
                api_version: Some("v1".into()),
                field_path: "metadata.namespace".into(),
            }),
            ..DownwardAPIVolumeFile::default()
        }]),
    });
    ProjectedVolumeSource {
        default_mode: Some(0o644),
        sources: Some(vec![token, ca, namespace]),
    }
}

fn priority(spec: &mut PodSpec, class: Option<&PriorityClass>) -> Result<(), Refused> {
    let policy = class.and_then(|class| class.preemption_policy.as_deref());
    let policy = policy.unwrap_or(PREEMPTION);
    let computed = match (named(&spec.priority_class_name), class) {
        (_, Some(class)) => {
            spec.priority_class_name.clone_from(&class.metadata.name);
            class.value.unwrap_or(0)
        }
        (None, None) => 0,
        (Some(name), None) => PRIORITIES
            .iter()
            .find(|(known, _)| *known == name)
            .and_then(|(_, value)| i32::try_from(*value).ok())
            .ok_or_else(|| Refused(format!("no PriorityClass with name {name} was found")))?,
    };
    if let Some(given) = spec.priority
        && given != computed
    {
        return Err(Refused(format!(
            "the integer value of priority ({given}) must not be provided in pod spec; priority admission controller \
             computed {computed} from the given PriorityClass name"
        )));
    }
    if let Some(given) = &spec.preemption_policy
        && given != policy
    {
        return Err(Refused(format!(
            "the string value of PreemptionPolicy ({given}) must not be provided in pod spec; priority admission controller \
             computed {policy} from the given PriorityClass name"
        )));
    }
    (spec.priority, spec.preemption_policy) = (Some(computed), Some(policy.into()));
    Ok(())
}

fn overhead(spec: &mut PodSpec, class: Option<&RuntimeClass>) -> Result<(), Refused> {
    let wanted = class.and_then(|class| class.overhead.as_ref()?.pod_fixed.as_ref());
    let text = match (wanted, spec.overhead.as_ref()) {
        (None, Some(_)) => {
            "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
        }
        (_, given @ Some(_)) if amounts(wanted) != amounts(given) => {
            "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"
        }
        _ => {
            spec.overhead = wanted.cloned();
            return Ok(());
        }
    };
    Err(Refused(text.into()))
}

/// Merges what a RuntimeClass says of where its pods can run.
fn scheduling(spec: &mut PodSpec, class: &Scheduling) -> Result<(), Refused> {
    for (key, value) in class.node_selector.iter().flatten() {
        let own = spec.node_selector.get_or_insert_default();
        let given = own.entry(key.clone()).or_insert_with(|| value.clone());
        if given != value {
            return Err(Refused(format!(
                "conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; pod.spec.nodeSelector[{key}] = {given}"
            )));
        }
    }
    if let Some(more) = &class.tolerations {
        let own = spec.tolerations.iter().flatten();
        spec.tolerations = Some(merge(own.chain(more).cloned().collect()));
    }
    Ok(())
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
    let exists = named(&wide.operator) == Some("Exists");
    let is_equal = |it: &Toleration| matches!(named(&it.operator), None | Some("Equal"));
    let (key, effect) = (named(&wide.key), named(&wide.effect));
    let lasts = |longest: i64| one.toleration_seconds.is_some_and(|it| it <= longest);
    let has_key = key == named(&one.key) || (key.is_none() && exists);
    let has_effect = effect.is_none() || effect == named(&one.effect);
    let has_time = effect != Some("NoExecute") || wide.toleration_seconds.is_none_or(lasts);
    let has_value = is_equal(wide) && is_equal(one) && named(&one.value) == named(&wide.value);
    wide == one || (has_key && has_effect && has_time && (exists || has_value))
}

fn tolerates(spec: &PodSpec, taint: &str) -> bool {
    spec.tolerations.iter().flatten().any(|it| {
        named(&it.key).is_none_or(|key| key == taint)
            && named(&it.effect).is_none_or(|effect| effect == "NoExecute")
    })
}

fn default_tolerations(spec: &mut PodSpec) {
    for taint in TAINTS {
        if !tolerates(spec, taint) {
            spec.tolerations.get_or_insert_default().push(Toleration {
                key: Some(taint.into()),
                operator: Some("Exists".into()),
                effect: Some("NoExecute".into()),
                toleration_seconds: Some(TOLERATION_SECONDS),
                value: None,
            });
        }
    }
}
