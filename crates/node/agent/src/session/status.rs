//! The Node object: what this machine is, what it can hold, and whether it is well.

use crate::cluster::Cluster;
use crate::host::{Host, options::Options};
use crate::housekeeping::Housekeeper;
use crate::network::Network;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    DaemonEndpoint, Node, NodeAddress, NodeCondition, NodeDaemonEndpoints, NodeRuntimeHandler,
    NodeSpec, NodeStatus, NodeSystemInfo,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_lifecycle::eviction::Resource;
use pontoon_types::internal::conditions::{keep_transition_time, of_node};
use pontoon_volumes::internal::{NO_REPLICAS, NODE_FEATURE, NoReplicas, Storage};
use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use tokio::sync::watch;

/// What the Node object is made from.
pub(crate) struct Sources {
    pub(crate) host: Arc<Host>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) network: Arc<Network>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) housekeeper: Arc<Housekeeper>,
    /// True once the machine shuts down.
    pub(crate) closed: watch::Receiver<bool>,
    /// They come on top of the well-known ones.
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) options: Options,
}

fn line_of(path: &str) -> String {
    fs::read_to_string(path)
        .map(|text| text.trim().to_owned())
        .unwrap_or_default()
}

fn os_image() -> String {
    let text = fs::read_to_string("/etc/os-release").unwrap_or_default();
    text.lines()
        .find_map(|line| line.strip_prefix("PRETTY_NAME="))
        .map_or_else(
            || "Linux".to_owned(),
            |name| name.trim_matches('"').to_owned(),
        )
}

/// Go's names of architectures, which Kubernetes uses.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The node as it registers itself.
pub(crate) async fn object(from: &Sources, conditions: Vec<NodeCondition>) -> Node {
    let name = from.cluster.node.as_str().to_owned();
    let mut all: BTreeMap<String, String> = [
        ("kubernetes.io/hostname", name.as_str()),
        ("kubernetes.io/os", "linux"),
        ("kubernetes.io/arch", architecture()),
    ]
    .into_iter()
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .collect();
    if !from.host.is_hollow() {
        all.insert(
            pontoon_types::volume::local::NODE_KEEPS.to_owned(),
            "true".to_owned(),
        );
    }
    all.extend(from.labels.clone());
    // The scheduler reads it. It is sent with either value, because a server removes no label.
    let runs_host_image = !from.options.refuses_host_image;
    all.insert(
        "pontoon/runs-host-image".to_owned(),
        runs_host_image.to_string(),
    );
    let (mut status, mut annotations) = (status(from, conditions).await, None);
    if !from.host.is_hollow() {
        match replica_support(from).await {
            Ok(()) => {
                let features = status.declared_features.get_or_insert_default();
                features.push(NODE_FEATURE.to_owned());
                features.sort();
            }
            Err(why) => annotations = Some([(NO_REPLICAS.to_owned(), why.to_string())].into()),
        }
    }
    let settings = from.cluster.settings.read().clone();
    let pod_cidr = settings.map(|s| s.pod_cidr).filter(|cidr| !cidr.is_empty());
    Node {
        metadata: ObjectMeta {
            name: Some(name),
            labels: Some(all),
            annotations,
            ..ObjectMeta::default()
        },
        spec: pod_cidr.map(|cidr| NodeSpec {
            pod_cidr: Some(cidr.clone()),
            pod_cidrs: Some(vec![cidr]),
            ..NodeSpec::default()
        }),
        status: Some(status),
    }
}

async fn replica_support(from: &Sources) -> Result<(), NoReplicas> {
    if !from.options.serves_kubelet_port || from.cluster.dial.replica_keys().is_none() {
        return Err(NoReplicas::NoPort);
    }
    from.storage.replica_support().await
}

async fn status(from: &Sources, conditions: Vec<NodeCondition>) -> NodeStatus {
    let capacity = &from.host.capacity;
    let address = |type_: &str, address: String| NodeAddress {
        type_: type_.to_owned(),
        address,
    };
    let ips = from.network.internal_ips().into_iter();
    let mut addresses: Vec<NodeAddress> = ips
        .map(|ip| address("InternalIP", ip.to_string()))
        .collect();
    if from.options.local_ingresses.is_some() {
        addresses.push(address("ExternalIP", "127.0.0.1".to_owned()));
    }
    addresses.push(address("Hostname", from.cluster.node.as_str().to_owned()));
    let handlers = from
        .host
        .handlers()
        .into_keys()
        .map(|name| NodeRuntimeHandler {
            name: Some(name),
            features: None,
        });
    NodeStatus {
        capacity: Some(capacity.list(capacity.cpu_millis, capacity.memory_bytes)),
        allocatable: Some(capacity.list(
            capacity.allocatable_cpu_millis(),
            capacity.allocatable_memory_bytes(),
        )),
        addresses: Some(addresses),
        // Also when the port is switched off: tools put the number into the path of `proxy`.
        daemon_endpoints: Some(NodeDaemonEndpoints {
            kubelet_endpoint: Some(DaemonEndpoint {
                port: pontoon_wire::AGENT_PORT.cast_signed(),
            }),
        }),
        conditions: Some(conditions),
        declared_features: Some(declared_features(from)),
        node_info: Some(info(from).await),
        runtime_handlers: Some(handlers.collect()),
        ..NodeStatus::default()
    }
}

fn declared_features(from: &Sources) -> Vec<String> {
    let mut all = crate::network::gateway::declared_features(&from.network);
    if !from.host.is_hollow() {
        all.push(pontoon_types::internal::NODE_PREFETCHES.to_owned());
        all.sort();
    }
    all
}

async fn info(from: &Sources) -> NodeSystemInfo {
    let version = from.host.default_runtime().version().await;
    let runtime = version.map_or_else(
        |_| format!("{}://unknown", from.host.default_handler),
        |version| format!("{}://{}", version.name, version.version),
    );
    NodeSystemInfo {
        architecture: architecture().to_owned(),
        boot_id: line_of("/proc/sys/kernel/random/boot_id"),
        container_runtime_version: runtime,
        kernel_version: line_of("/proc/sys/kernel/osrelease"),
        kube_proxy_version: String::new(),
        kubelet_version: format!(
            "v1.36.0-pontoon.{}",
            from.options.version.unwrap_or(env!("CARGO_PKG_VERSION"))
        ),
        machine_id: line_of("/etc/machine-id"),
        operating_system: "linux".to_owned(),
        os_image: os_image(),
        swap: None,
        system_uuid: line_of("/etc/machine-id"),
    }
}

/// What the node says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Health {
    ready: Result<(), String>,
    memory: bool,
    disk: bool,
    pids: bool,
}

impl Health {
    /// What there is too little of. While there is, no pods are placed here.
    fn shortages(&self) -> Vec<&'static str> {
        [
            (self.memory, "memory"),
            (self.disk, "disk space"),
            (self.pids, "process ids"),
        ]
        .into_iter()
        .filter(|(short, _)| *short)
        .map(|(_, what)| what)
        .collect()
    }
}

/// What keeps pods away from this node, in words.
pub(crate) async fn shortages(from: &Sources) -> Vec<&'static str> {
    health(from).await.shortages()
}

async fn health(from: &Sources) -> Health {
    let runtime = from.host.default_runtime();
    let ready = match runtime.version().await {
        _ if *from.closed.borrow() => Err("node is shutting down".to_owned()),
        Ok(_) => {
            let observed = from.cluster.observed.borrow();
            let grave = observed.values().find(|seen| seen.holds && seen.unready);
            grave.map_or(Ok(()), |seen| Err(seen.message.clone()))
        }
        Err(error) => Err(format!("container runtime {}: {error}", runtime.handler())),
    };
    Health {
        ready,
        memory: from.housekeeper.is_short_of(Resource::Memory),
        disk: from.housekeeper.is_short_of(Resource::Disk),
        pids: from.housekeeper.is_short_of(Resource::Pids),
    }
}

/// The node's conditions with kubelet's reasons and messages; a transition time changes with the status only.
pub(crate) async fn conditions(
    from: &Sources,
    before: &[NodeCondition],
    now: Timestamp,
) -> Vec<NodeCondition> {
    let health = health(from).await;
    let pressure = |type_: &str, pressed: bool, yes: (&str, &str), no: (&str, &str)| {
        let (reason, message) = if pressed { yes } else { no };
        condition(before, now, type_, pressed, reason, message)
    };
    let (reason, message) = match &health.ready {
        Ok(()) => ("KubeletReady", "kubelet is posting ready status"),
        Err(message) => ("KubeletNotReady", message.as_str()),
    };
    let ready = condition(before, now, "Ready", health.ready.is_ok(), reason, message);
    let own = [
        pressure(
            "MemoryPressure",
            health.memory,
            (
                "KubeletHasInsufficientMemory",
                "kubelet has insufficient memory available",
            ),
            (
                "KubeletHasSufficientMemory",
                "kubelet has sufficient memory available",
            ),
        ),
        pressure(
            "DiskPressure",
            health.disk,
            ("KubeletHasDiskPressure", "kubelet has disk pressure"),
            ("KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        ),
        pressure(
            "PIDPressure",
            health.pids,
            (
                "KubeletHasInsufficientPID",
                "kubelet has insufficient PID available",
            ),
            (
                "KubeletHasSufficientPID",
                "kubelet has sufficient PID available",
            ),
        ),
        ready,
    ];
    let observed = from.cluster.observed.borrow();
    let observed = observed
        .iter()
        .map(|(type_, seen)| condition(before, now, type_, seen.holds, seen.reason, &seen.message));
    let restrictions = restrictions(from, before, now);
    restrictions.chain(observed).chain(own).collect()
}

/// The conditions of [`crate::Options::restrictions`].
fn restrictions(
    from: &Sources,
    before: &[NodeCondition],
    now: Timestamp,
) -> impl Iterator<Item = NodeCondition> {
    let all = from.options.restrictions.iter();
    all.map(move |(type_, message)| match message {
        Some(message) => condition(before, now, type_, true, "Forbidden", message),
        None => condition(before, now, type_, false, "NotRestricted", ""),
    })
}

fn condition(
    before: &[NodeCondition],
    now: Timestamp,
    type_: &str,
    holds: bool,
    reason: &str,
    message: &str,
) -> NodeCondition {
    let mut condition = of_node(type_, holds, reason, message, now);
    keep_transition_time(&mut condition, before);
    condition
}

/// Whether two sets of conditions say the same; heartbeat times do not count.
pub(crate) fn same(a: &[NodeCondition], b: &[NodeCondition]) -> bool {
    let alike = |(a, b): (&NodeCondition, &NodeCondition)| {
        a.type_ == b.type_ && a.status == b.status && a.reason == b.reason && a.message == b.message
    };
    a.len() == b.len() && a.iter().zip(b).all(alike)
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    #[test]
    fn a_node_says_what_it_has_too_little_of() {
        let health = |disk| Health {
            ready: Ok(()),
            memory: false,
            disk,
            pids: false,
        };
        assert_eq!(health(false).shortages(), Vec::<&str>::new());
        assert_eq!(health(true).shortages(), ["disk space"]);
    }

    #[test]
    fn a_transition_time_changes_with_the_status_only() {
        let first = condition(&[], Timestamp::UNIX_EPOCH, "Ready", true, "a", "b");
        let later = Timestamp::from_second(60).unwrap_or_default();
        let second = condition(std::slice::from_ref(&first), later, "Ready", true, "a", "b");
        assert_eq!(second.last_transition_time, first.last_transition_time);
        assert!(same(&[first], std::slice::from_ref(&second)));
        let third = condition(&[second], later, "Ready", false, "a", "b");
        assert_eq!(third.last_transition_time, Some(Time(later)));
    }
}
