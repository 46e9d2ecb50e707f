//! The fields that this crate reads of objects, borrowed from their JSON.
//!
//! Callers pass lists of several kinds, and objects may be partial. So decoding never fails: a field
//! that is absent or has another type gets its default, and the other fields keep their values.

use crate::render::{HOSTNAME_LABEL, SERVICE_LABEL};
use pontoon_types::internal::{Command, suggest};
use serde::de::{Deserialize, Deserializer, IgnoredAny};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Declares structs that decode in this way. The first token is the case of their keys.
macro_rules! partial_structs {
    ($case:tt $($(#[$outer:meta])* struct $name:ident $(<$a:lifetime>)? {
        $($(#[$inner:meta])* $field:ident: $type:ty),* $(,)?
    })*) => {$(
        #[derive(Default, serde::Deserialize)]
        #[serde(default, rename_all = $case)]
        $(#[$outer])*
        pub(crate) struct $name $(<$a>)? {
            $(
                $(#[$inner])*
                #[serde(deserialize_with = "crate::object::or_default")]
                pub $field: $type,
            )*
        }
    )*};
}
pub(crate) use partial_structs;

partial_structs! {
    "camelCase"

    /// A workload, Service, PVC, persistent volume or Node.
    struct Object<'a> {
        kind: &'a str,
        metadata: Metadata<'a>,
        spec: Spec<'a>,
        status: Status<'a>,
    }

    /// A pod, or the template of one.
    struct Pod<'a> {
        #[serde(borrow)]
        metadata: Metadata<'a>,
        spec: PodSpec<'a>,
        status: Status<'a>,
    }

    struct Metadata<'a> {
        name: &'a str,
        namespace: &'a str,
        uid: Option<&'a str>,
        resource_version: Option<&'a str>,
        creation_timestamp: &'a str,
        deletion_timestamp: Option<&'a str>,
        labels: Strings<'a>,
        annotations: Strings<'a>,
    }

    struct Spec<'a> {
        // Of workloads.
        template: Pod<'a>,
        replicas: Option<u64>,
        parallelism: Option<u64>,
        suspend: bool,
        strategy: Strategy<'a>,
        // Of Services.
        r#type: &'a str,
        external_traffic_policy: &'a str,
        ports: List<Port<'a>>,
        // Of PVCs and persistent volumes.
        storage_class_name: &'a str,
        resources: Resources<'a>,
        claim_ref: Metadata<'a>,
    }
    struct Strategy<'a> { r#type: &'a str }
    struct Port<'a> { protocol: &'a str, port: Option<u64>, host_port: Option<u64> }
    struct Resources<'a> { #[serde(borrow)] requests: Strings<'a> }

    struct PodSpec<'a> {
        containers: List<Container<'a>>,
        volumes: List<Volume<'a>>,
        node_name: Option<&'a str>,
        node_selector: Strings<'a>,
        affinity: Affinity<'a>,
        runtime_class_name: Option<&'a str>,
        hostname: Option<&'a str>,
        hostname_override: Option<&'a str>,
        host_network: Option<bool>,
    }
    struct Container<'a> {
        image: &'a str,
        ports: List<Port<'a>>,
        volume_mounts: List<Mount<'a>>,
        readiness_probe: Option<IgnoredAny>,
    }
    struct Mount<'a> { name: &'a str, mount_path: &'a str, sub_path: &'a str, read_only: bool }

    struct Volume<'a> {
        name: &'a str,
        host_path: HostPath<'a>,
        persistent_volume_claim: ClaimSource<'a>,
        secret: SecretSource<'a>,
    }
    struct HostPath<'a> { path: Option<&'a str>, r#type: &'a str }
    struct ClaimSource<'a> { claim_name: Option<&'a str> }
    struct SecretSource<'a> { secret_name: Option<&'a str>, items: List<SecretItem> }
    struct SecretItem { mode: Option<u64> }

    struct Affinity<'a> {
        #[serde(borrow)]
        node_affinity: NodeAffinity<'a>,
        pod_anti_affinity: PodAffinity<'a>,
    }
    struct PodAffinity<'a> {
        #[serde(borrow, rename = "requiredDuringSchedulingIgnoredDuringExecution")]
        required: List<PodTerm<'a>>,
    }
    struct PodTerm<'a> {
        #[serde(borrow)]
        label_selector: LabelSelector<'a>,
        namespace_selector: Option<IgnoredAny>,
    }
    struct LabelSelector<'a> { #[serde(borrow)] match_labels: Strings<'a> }
    struct NodeAffinity<'a> {
        #[serde(borrow, rename = "requiredDuringSchedulingIgnoredDuringExecution")]
        required: NodeSelector<'a>,
    }
    struct NodeSelector<'a> { #[serde(borrow)] node_selector_terms: List<Term<'a>> }
    struct Term<'a> { #[serde(borrow)] match_expressions: List<Requirement<'a>> }
    struct Requirement<'a> { key: &'a str, operator: &'a str, values: List<Option<&'a str>> }

    struct Status<'a> {
        phase: &'a str,
        conditions: List<Condition<'a>>,
        container_statuses: List<ContainerStatus<'a>>,
        // The ready pods of a Deployment, a DaemonSet and a Job.
        ready_replicas: u64,
        number_ready: u64,
        ready: u64,
        // Of Services.
        load_balancer: LoadBalancer<'a>,
        // Of Nodes.
        addresses: List<NodeAddress<'a>>,
        node_info: NodeInfo<'a>,
    }
    struct Condition<'a> { r#type: &'a str, status: &'a str, reason: &'a str }
    struct LoadBalancer<'a> { #[serde(borrow)] ingress: List<BalancerAddress<'a>> }
    struct BalancerAddress<'a> { ip: &'a str }
    struct NodeAddress<'a> { address: &'a str }
    struct NodeInfo<'a> { container_runtime_version: &'a str }

    struct ContainerStatus<'a> {
        #[serde(rename = "containerID")]
        container_id: Option<&'a str>,
        ready: bool,
        state: ContainerState,
        last_state: ContainerState,
    }
    struct ContainerState { running: Option<IgnoredAny>, terminated: Termination }
    struct Termination { exit_code: Option<i64> }
}

/// A list in which an item of another type gets its default.
#[derive(Default)]
pub(crate) struct List<T>(Vec<T>);

/// Labels, annotations and the like. An entry that is not a string has no value.
#[derive(Default, serde::Deserialize)]
pub(crate) struct Strings<'a>(#[serde(borrow)] BTreeMap<&'a str, OrDefault<Option<&'a str>>>);

#[derive(serde::Deserialize)]
#[serde(bound = "T: Deserialize<'de> + Default")]
struct OrDefault<T>(#[serde(deserialize_with = "or_default")] T);

impl<'a> Object<'a> {
    pub fn of(json: &'a Value) -> Self {
        decode(json)
    }

    /// The oldest comes first, so that the newest of a service wins in a map.
    pub fn by_age(all: &'a [Value]) -> Vec<Self> {
        let mut all = Vec::from_iter(all.iter().map(Self::of));
        all.sort_by_key(|it| it.metadata.creation_timestamp);
        all
    }

    /// The service whose workload this is.
    pub fn service(&self) -> Option<&'a str> {
        self.spec.template.service()
    }

    /// The words for it in a command.
    pub fn named(&self) -> Command {
        let (kind, own) = (self.kind.to_lowercase(), &self.metadata);
        suggest!("-n {} {}/{}", own.namespace, kind, own.name)
    }

    /// The command that deletes it.
    pub fn deletion(&self) -> Command {
        suggest!("pontoon delete").followed_by(&self.named())
    }
}

impl<'a> Pod<'a> {
    pub fn service(&self) -> Option<&'a str> {
        self.label(SERVICE_LABEL)
    }

    pub fn label(&self, key: &str) -> Option<&'a str> {
        self.metadata.labels.get(key)
    }

    pub fn annotation(&self, key: &str) -> Option<&'a str> {
        self.metadata.annotations.get(key)
    }

    /// The node to which its selector ties it.
    pub fn node(&self) -> Option<&'a str> {
        self.spec.node_selector.get(HOSTNAME_LABEL)
    }

    /// The image of its first container.
    pub fn image(&self) -> &'a str {
        self.spec.containers.first().map_or("", |it| it.image)
    }

    /// The mounts of its first container.
    pub fn mounts(&self) -> &[Mount<'a>] {
        let container = self.spec.containers.first();
        container.map_or(&[], |it| &it.volume_mounts)
    }
}

impl<'a> Metadata<'a> {
    /// Decodes nothing else of the object.
    pub fn of(object: &'a Value) -> Self {
        decode(&object["metadata"])
    }
}

impl<'a> Volume<'a> {
    /// The name of its PVC, or an empty string.
    pub fn claim(&self) -> &'a str {
        self.persistent_volume_claim.claim_name.unwrap_or_default()
    }
}

impl Status<'_> {
    pub fn condition(&self, kind: &str) -> Option<&Condition<'_>> {
        self.conditions.iter().find(|it| it.r#type == kind)
    }

    pub fn holds(&self, kind: &str) -> bool {
        self.condition(kind).is_some_and(|it| it.status == "True")
    }
}

impl<'a> Strings<'a> {
    pub fn get(&self, key: &str) -> Option<&'a str> {
        self.0.get(key)?.0
    }

    pub fn keys(&self) -> impl Iterator<Item = &'a str> {
        self.0.keys().copied()
    }

    pub fn to_map(&self) -> BTreeMap<&'a str, &'a str> {
        self.0
            .iter()
            .filter_map(|(key, it)| Some((*key, it.0?)))
            .collect()
    }
}

impl<T> std::ops::Deref for List<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<'de, T: Deserialize<'de> + Default> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let items = Vec::<OrDefault<T>>::deserialize(from)?;
        Ok(Self(items.into_iter().map(|it| it.0).collect()))
    }
}

pub(crate) fn decode<'a, T: Deserialize<'a> + Default>(json: &'a Value) -> T {
    T::deserialize(json).unwrap_or_default()
}

/// Only for a [`Value`]: a parser of text cannot go on after an error.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Ok(T::deserialize(from).unwrap_or_default())
}

/// Sets an annotation of an object or a pod template.
pub(crate) fn annotate(object: &mut Value, key: &str, value: &str) {
    object["metadata"]["annotations"][key] = json!(value);
}

/// Sets a label of an object.
pub(crate) fn set_label(object: &mut Value, key: &str, value: &str) {
    object["metadata"]["labels"][key] = json!(value);
}
