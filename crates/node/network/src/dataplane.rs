//! The port an agent speaks to: addresses for pods, rules for services, and words about what
//! isolation that gives.
//!
//! The types here are plain: the caller turns Pods, Services and EndpointSlices into them. Every
//! operation is idempotent, so an agent may repeat whatever it is unsure about after a restart.

use crate::limits::{ENDPOINTS_PER_PORT_COUNT, PORTS_PER_OBJECT_COUNT};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use crate::encryption::Mesh;
use crate::exposure::{BoundPort, ServiceChange};
use crate::floating::Claims;
use crate::floating::precedence::Precedences;
use crate::peer_node::PeerNode;
use crate::upkeep::{Faults, Upkeep};
use async_trait::async_trait;
use ipnet::Ipv4Net;
use pontoon_policy::Fact;
use pontoon_policy::encryption::Announcement;
use pontoon_types::name::PodUid;
use serde::{Deserialize, Serialize};

/// A transport protocol that a service or a host port may carry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

impl Protocol {
    /// The name nftables and `/etc/protocols` use.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A port of the node that leads to a port of one pod (`hostPort`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HostPort {
    /// The protocol.
    pub protocol: Protocol,
    /// The node's port.
    pub host_port: u16,
    /// The pod's port.
    pub container_port: u16,
}

/// A pod that wants an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodAttachment {
    /// What the address is kept under.
    pub uid: PodUid,
    /// The pod's namespace, for people who read the ledger.
    pub namespace: String,
    /// The pod's name, for people who read the ledger.
    pub name: String,
    /// The host name that the pod's own /etc/hosts gives to the address.
    pub hostname: String,
    /// Ports of the node that lead to this pod. At most [`crate::limits::PORTS_PER_OBJECT_COUNT`].
    pub host_ports: Vec<HostPort>,
}

impl PodAttachment {
    pub(crate) fn check_limits(&self) -> Result<(), DataplaneError> {
        let count = self.host_ports.len();
        within("host ports of a pod", count, PORTS_PER_OBJECT_COUNT)
    }
}

/// Limits on a pod's traffic, in bits per second. `None` is no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bandwidth {
    /// What the pod receives.
    pub ingress: Option<u64>,
    /// What the pod sends.
    pub egress: Option<u64>,
}

/// A pod's place in the network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attached {
    /// The pod.
    pub uid: PodUid,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its address: `status.podIP`.
    pub ip: IpAddr,
    /// A file that names its network namespace, to be entered by `setns`; `None` when the pod
    /// shares the node's network.
    pub netns_path: Option<PathBuf>,
}

/// Another node of the cluster, whose pods are to be reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteNode {
    /// Its name.
    pub name: String,
    /// Its own address, which its neighbours reach.
    pub address: Ipv4Addr,
    /// The addresses of its pods.
    pub pods: Ipv4Net,
}

/// A service's namespace and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceKey {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Which endpoints traffic from inside the cluster may reach (`spec.internalTrafficPolicy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum InternalTraffic {
    /// All ready endpoints.
    Cluster,
    /// Those on this node only; without one the service refuses connections here.
    Local,
}

/// One ready endpoint of a service port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// Where it listens.
    pub address: SocketAddr,
    /// Whether it is on this node.
    pub local: bool,
}

/// One port of a service, with the ready endpoints behind it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicePort {
    /// The port's name; empty for the only port of a service.
    pub name: String,
    /// The protocol.
    pub protocol: Protocol,
    /// The port on the service's addresses.
    pub port: u16,
    /// The port on the node's own addresses (`nodePort`), if any.
    pub node_port: Option<u16>,
    /// Ready endpoints, each with the target port resolved. None: connections are refused at once.
    pub endpoints: Vec<Endpoint>,
}

impl ServicePort {
    /// As `port`, and as the port of its endpoints: every port and protocol that the service does
    /// not name. Only the address is translated.
    #[doc(hidden)]
    pub const ALL: u16 = 0;
}

/// A service as the data plane sees it. Headless and ExternalName services have no rule: they are
/// DNS's affair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRule {
    /// Namespace and name.
    pub key: ServiceKey,
    /// The service's addresses. IPv6 ones are passed over by a data plane that has none.
    /// At those outside the service network, clients other than this node's pods are masqueraded.
    pub cluster_ips: Vec<IpAddr>,
    /// The ports. At most [`crate::limits::PORTS_PER_OBJECT_COUNT`].
    pub ports: Vec<ServicePort>,
    /// With `sessionAffinity: ClientIP`, how long after its last connection a client goes back to
    /// the same endpoint.
    pub affinity: Option<Duration>,
    /// Which endpoints serve.
    pub internal_traffic: InternalTraffic,
}

/// A change of some services' rules. It takes effect as a whole, or not at all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceDelta {
    /// Services to add or replace, each given in full.
    pub upsert: Vec<ServiceRule>,
    /// Services that are gone. Unknown ones are passed over.
    pub remove: Vec<ServiceKey>,
}

/// A change of the facts about network policies. A fact that changed is in both lists.
#[derive(Debug, Clone, Default)]
pub struct PolicyDelta {
    /// Facts of earlier changes that no longer hold.
    pub gone: Vec<Fact>,
    /// Facts that hold from now on.
    pub new: Vec<Fact>,
    /// The facts come from the disk. Rules that an earlier process left may be newer, and stay.
    pub restored: bool,
}

/// Which network policies are in force after a [`PolicyDelta`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enforced {
    /// Those of all changes so far.
    These,
    /// Those of an earlier process.
    Earlier,
}

/// What a data plane gives to pods, in words for `describe`, logs and `pontoon dev`'s greeting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// One word: `linux`, `host`, `unavailable`, `hollow`, `fake`.
    pub kind: &'static str,
    /// What pods have, a sentence each.
    pub gives: Vec<String>,
    /// What pods lack, a sentence each; empty when nothing is missing.
    pub lacks: Vec<String>,
}

/// Why a data plane could not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum DataplaneError {
    /// Each address of the node's pod network is taken.
    #[error("all {capacity} pod addresses of {network} are in use")]
    AddressesExhausted {
        /// The node's pod network.
        network: String,
        /// How many pods it can hold.
        capacity: usize,
    },
    /// More than one of the crate's limits allows.
    #[error("{what}: {count} is over the limit of {limit}")]
    TooMany {
        /// What there is too much of.
        what: &'static str,
        /// How many were given.
        count: usize,
        /// How many are allowed.
        limit: usize,
    },
    /// The kernel does not let this process change the network.
    #[error("not permitted to {operation}")]
    NotPermitted {
        /// What was tried.
        operation: String,
        /// The kernel's answer.
        #[source]
        source: std::io::Error,
    },
    /// The kernel, or the program that speaks to it, failed.
    #[error("could not {operation}: {detail}")]
    Kernel {
        /// What was tried.
        operation: String,
        /// The kernel's words.
        detail: String,
    },
    /// Another data plane on this machine serves some of the same addresses.
    #[error(
        "{range} is served by another Pontoon on this machine already (table {table} of nftables): end that one, or give this one \
         networks of its own (--pod-cidr, --service-cidr). If its data directory is gone or replaced, restart the machine: \
         its pods may still run, and would then run twice"
    )]
    RangeTaken {
        /// What both would serve.
        range: String,
        /// The other's table.
        table: String,
    },
    /// A program that the data plane needs is not installed.
    #[error("the program {program} is missing: install the package {package}")]
    ProgramMissing {
        /// The program's name.
        program: &'static str,
        /// Debian's package.
        package: &'static str,
    },
    /// The address ledger could not be read or written.
    #[error("address ledger {}", path.display())]
    Ledger {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// A value of the configuration cannot work.
    #[error("network configuration: {detail}")]
    Config {
        /// What is wrong, in words.
        detail: String,
    },
}

/// The network of one node.
#[async_trait]
pub trait Dataplane: Send + Sync + fmt::Debug + 'static {
    /// Gives the pod a network namespace and an address, or finds those it has. Idempotent per uid;
    /// the address is durable before the namespace exists.
    ///
    /// # Errors
    /// [`DataplaneError::AddressesExhausted`] when the node's pod network is full; otherwise what
    /// the kernel said.
    async fn attach(&self, pod: &PodAttachment) -> Result<Attached, DataplaneError>;

    /// Moves an attached pod into an empty network namespace that a runtime has made. The pod keeps
    /// its address and the path of its namespace. Idempotent.
    ///
    /// # Errors
    /// What the kernel said; [`DataplaneError::Config`] where pods have no namespaces.
    async fn move_into(&self, _uid: &PodUid, _namespace: PathBuf) -> Result<(), DataplaneError> {
        let detail = "pods have no network namespaces on this node".to_owned();
        Err(DataplaneError::Config { detail })
    }

    /// Limits the traffic of an attached pod until it is detached.
    ///
    /// # Errors
    /// When the pod has no link of its own, or the kernel cannot limit it.
    async fn limit(&self, _uid: &PodUid, _bandwidth: Bandwidth) -> Result<(), DataplaneError> {
        let detail = "pods of this node have no link of their own".to_owned();
        Err(DataplaneError::Config { detail })
    }

    /// Leads port 53 of 127.0.0.11 in an attached pod to [`Dataplane::dns_address`], and the node's
    /// queries on to the pod's own servers. The pod also gets link routes, as in Docker. Idempotent.
    ///
    /// # Errors
    /// What the kernel said; [`DataplaneError::Config`] where pods have no namespaces.
    #[doc(hidden)]
    async fn serve_loopback_dns(
        &self,
        _uid: &PodUid,
        _own_servers: &[IpAddr],
    ) -> Result<(), DataplaneError> {
        let detail = "this node cannot answer DNS at 127.0.0.11".to_owned();
        Err(DataplaneError::Config { detail })
    }

    /// The packets of pods' failed connections since the last call. The first call starts the count.
    ///
    /// # Errors
    /// What the kernel said. Traffic is not affected.
    #[doc(hidden)]
    async fn failed_flows(
        &self,
    ) -> Result<Vec<(crate::failed_flow::FailedFlow, u64)>, DataplaneError> {
        Ok(Vec::new())
    }

    /// Whether [`Dataplane::enforce`] works.
    fn enforces_policies(&self) -> bool {
        false
    }

    /// Changes the rules of network policies in one transaction.
    ///
    /// # Errors
    /// The rules are then as before. The change is remembered, and the next call tries it again.
    async fn enforce(&self, _delta: PolicyDelta) -> Result<Enforced, DataplaneError> {
        let detail = "this node cannot enforce network policies".to_owned();
        Err(DataplaneError::Config { detail })
    }

    /// Takes the pod's namespace and address away. A pod that is not attached is no error.
    ///
    /// # Errors
    /// What the kernel said; the address is then still taken, and the call may be repeated.
    async fn detach(&self, uid: &PodUid) -> Result<(), DataplaneError>;

    /// Every attached pod, in order of uid: what a restarted agent begins with.
    fn attached(&self) -> Vec<Attached>;

    /// Changes some services' rules in one transaction. After a start,
    /// [`Dataplane::replace_services`] comes first: until a data plane has been told everything, it
    /// takes what an earlier process left for unwanted.
    ///
    /// # Errors
    /// The rules are then as before.
    async fn apply_services(&self, delta: ServiceDelta) -> Result<(), DataplaneError>;

    /// Makes the rules those of exactly these services. Costs the difference, not the whole.
    ///
    /// # Errors
    /// The rules are then as before.
    async fn replace_services(&self, services: Vec<ServiceRule>) -> Result<(), DataplaneError>;

    /// As the two calls above, and with what the services mean for clients from outside.
    ///
    /// # Errors
    /// The rules are then as before.
    async fn change_services(&self, change: ServiceChange) -> Result<(), DataplaneError> {
        let upsert = change.upsert.into_iter().map(|(rule, _)| rule).collect();
        match change.remove {
            Some(remove) => self.apply_services(ServiceDelta { upsert, remove }).await,
            None => self.replace_services(upsert).await,
        }
    }

    /// What tests the paths to other nodes. `None` where pods have no network of their own.
    fn prober(&self) -> Option<std::io::Result<Box<dyn crate::probing::Prober>>> {
        None
    }

    /// Whether load balancers and node ports lead to pods here.
    fn serves_outside(&self) -> bool {
        false
    }

    /// The addresses of pools that the node holds, or is to take over from their holder.
    #[doc(hidden)]
    fn held_addresses(&self) -> Vec<IpAddr> {
        Vec::new()
    }

    /// The addresses of pools that the node may take, and has no interface for.
    #[doc(hidden)]
    fn unplaced_addresses(&self) -> Vec<IpAddr> {
        Vec::new()
    }

    /// Replaces the precedences of the node's claims. Call it before [`Dataplane::announce`].
    #[doc(hidden)]
    fn set_precedences(&self, _precedences: Precedences) {}

    /// Replaces the node's claims on addresses of pools.
    ///
    /// # Errors
    /// What the kernel said; the call may be repeated.
    fn announce(&self, _claims: Claims) -> Result<(), DataplaneError> {
        Ok(())
    }

    /// Leads ports on single addresses of the node to an attached pod, until it is detached. To be
    /// called again after [`Dataplane::move_into`].
    ///
    /// # Errors
    /// What the kernel said; the call may be repeated.
    async fn bind_ports(&self, _uid: &PodUid, _ports: &[BoundPort]) -> Result<(), DataplaneError> {
        Ok(())
    }

    /// Whether [`Dataplane::connect_nodes`] does anything.
    fn routes_to_nodes(&self) -> bool {
        false
    }

    /// Has the pods of exactly these nodes reached from here, and theirs answered. What is as it
    /// was is not touched, so nobody's connections break. A data plane that routes nothing itself
    /// does nothing.
    ///
    /// # Errors
    /// What the kernel said; the call may be repeated.
    async fn connect_nodes(&self, nodes: Vec<RemoteNode>) -> Result<(), DataplaneError> {
        drop(nodes);
        Ok(())
    }

    /// [`Dataplane::connect_nodes`] for nodes of both address families.
    ///
    /// # Errors
    /// What the kernel said; the call may be repeated.
    #[doc(hidden)]
    async fn connect_peers(&self, nodes: Vec<PeerNode>) -> Result<(), DataplaneError> {
        let nodes = nodes.iter().map(PeerNode::to_ipv4).collect();
        self.connect_nodes(nodes).await
    }

    /// The address of the node's tunnel, if that runs over IPv6.
    #[doc(hidden)]
    fn ipv6_address(&self) -> Option<std::net::Ipv6Addr> {
        None
    }

    /// Has all that pods exchange with other nodes encrypted, or with `None` ends that. It stays so
    /// for the next process. A node that cannot encrypt cuts its pods off from other nodes, attaches
    /// no new pod, and says so in [`Dataplane::faults`]. A data plane that routes nothing itself does
    /// nothing.
    ///
    /// # Errors
    /// What the kernel said. [`Dataplane::keep`] tries again.
    async fn encrypt(&self, _mesh: Option<Mesh>) -> Result<(), DataplaneError> {
        Ok(())
    }

    /// Closes the addresses of pods and services to machines that are not nodes, or opens them.
    /// `ranges` are those of ServiceCIDR objects. The cluster's own range always counts.
    ///
    /// # Errors
    /// What the kernel said. [`Dataplane::keep`] tries again.
    #[doc(hidden)]
    async fn close_pod_addresses(
        &self,
        _is_closed: bool,
        _ranges: &[Ipv4Net],
    ) -> Result<(), DataplaneError> {
        Ok(())
    }

    /// What the other nodes must know to encrypt for this one. `None` while it does not encrypt.
    fn announcement(&self) -> Option<Announcement> {
        None
    }

    /// The node's address as pods and services see it: `status.hostIP` and the endpoint of what
    /// listens on the node.
    fn node_address(&self) -> IpAddr;

    /// The address of the node's DNS server: it is local to this node, so that a server can be
    /// bound to it, and pods have it in their /etc/resolv.conf.
    fn dns_address(&self) -> IpAddr;

    /// What isolation pods have, in words.
    fn describe(&self) -> Description;

    /// Has queries for port 53 of [`Dataplane::dns_address`] arrive at another port there. A name
    /// server of the machine can then listen on port 53 of all addresses.
    ///
    /// # Errors
    /// Where that cannot be done. Queries then arrive where they did before.
    async fn lead_dns_to(&self, _port: u16) -> Result<(), DataplaneError> {
        let detail = "this node translates no ports".to_owned();
        Err(DataplaneError::Config { detail })
    }

    /// The range from which pods get addresses that other nodes must route here.
    fn pod_range(&self) -> Option<Ipv4Net> {
        None
    }

    /// Repairs what other programs have changed. It is cheap while they change nothing. To be called
    /// every [`crate::limits::KEEP_PERIOD`]. `None` from a data plane that has nothing to keep.
    async fn keep(&self) -> Option<Upkeep> {
        None
    }

    /// What cannot be repaired. `None` until that has been looked at.
    fn faults(&self) -> Option<Faults> {
        None
    }

    /// A thorough [`Dataplane::keep`], whose next call tells the result. Also tries the ways to other
    /// nodes. To be called every [`crate::limits::TEND_PERIOD`].
    async fn tend(&self) {}

    /// Removes everything: pods' namespaces, addresses, rules, and the ledger.
    ///
    /// # Errors
    /// What could not be removed; the call may be repeated.
    async fn teardown(&self) -> Result<(), DataplaneError>;
}

/// Checks a delta against the crate's limits, so that no implementation has to.
///
/// # Errors
/// [`DataplaneError::TooMany`].
pub(crate) fn check_limits<'a>(
    services: impl IntoIterator<Item = &'a ServiceRule>,
) -> Result<(), DataplaneError> {
    for service in services {
        within(
            "ports of a service",
            service.ports.len(),
            PORTS_PER_OBJECT_COUNT,
        )?;
        for port in &service.ports {
            within(
                "endpoints of a service port",
                port.endpoints.len(),
                ENDPOINTS_PER_PORT_COUNT,
            )?;
        }
    }
    Ok(())
}

/// Refuses a count over its limit.
///
/// # Errors
/// [`DataplaneError::TooMany`].
pub(crate) fn within(what: &'static str, count: usize, limit: usize) -> Result<(), DataplaneError> {
    if count > limit {
        Err(DataplaneError::TooMany { what, count, limit })
    } else {
        Ok(())
    }
}
