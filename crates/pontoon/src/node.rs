//! A node of this machine, joined: network, DNS, runtime and agent.

use crate::config::{Config, ipv4_network};
use crate::limits::END_TIMEOUT;
use crate::runtimes::{self, Engine, Home};
use anyhow::Context as _;
use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_agent::{Agent, Dial, Memory, Names, Reserve};
use pontoon_api::NodeName;
use pontoon_dns::forward::Forwarder;
use pontoon_dns::handler::Dns;
use pontoon_dns::node::NodeResolver;
use pontoon_dns::resolv::ResolvConf;
use pontoon_dns::server::DnsServer;
use pontoon_dns::zone::{Origin, Zone};
use pontoon_network::dataplane::{Dataplane, DataplaneError};
use pontoon_network::host::HostDataplane;
use pontoon_network::linux::{self, LinuxDataplane};
use pontoon_network::rootless::{Inside, Outbound};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

/// Where pods see the token of their service account. An empty directory on the node lets them see
/// it there and share all else in `/run` with the node.
const ACCOUNT_FILES: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// What a node calls itself where it asks.
pub(crate) const USER_AGENT: &str = concat!("pontoon-agent/", env!("CARGO_PKG_VERSION"));

/// The resolver's place in the service range, as in kubeadm's clusters.
const DNS_OFFSET: u32 = 10;

/// Where a node's network lies.
#[derive(Debug, Clone)]
pub(crate) enum NetworkHome {
    /// On the machine itself: we are root there.
    Machine,
    /// In namespaces of our own, where we are root.
    Inside(Inside),
    /// On the machine, without any right to its network; why there is nothing better.
    Shared(String),
}

impl NetworkHome {
    /// What the machine forbids to a node without root, as conditions that `pontoon why` reads. All
    /// are named, because a condition of an earlier run stays until it is replaced.
    pub(crate) fn restrictions(&self) -> Vec<(&'static str, Option<String>)> {
        let (namespaces, ids, outbound) = match self {
            Self::Machine => return Vec::new(),
            Self::Shared(why) => (Some(why.clone()), None, None),
            Self::Inside(inside) => {
                let outbound = inside.entered.outbound.lacks();
                (None, inside.id_shortage.clone(), outbound)
            }
        };
        vec![
            ("UserNamespacesUnavailable", namespaces),
            ("SubordinateIDsUnavailable", ids),
            ("OutboundNetworkUnavailable", outbound),
        ]
    }
}

/// What a node is set to: in dev by flags, elsewhere by the cluster.
#[derive(Debug, Clone)]
pub(crate) struct Ground {
    /// The node's name.
    pub(crate) node: NodeName,
    /// The domain of services' names.
    pub(crate) cluster_domain: String,
    /// Addresses of services.
    pub(crate) service_cidr: String,
    /// Addresses of all pods.
    pub(crate) cluster_cidr: String,
    /// Addresses of this node's pods.
    pub(crate) pod_cidr: String,
    /// The machine's own address: where other nodes reach this one. Without it, nobody does, and
    /// the node has the first address of its pods' network.
    pub(crate) address: Option<Ipv4Addr>,
    /// Where pods are when they share the machine's network.
    pub(crate) shared: IpAddr,
    /// What is passed on to the agent.
    pub(crate) agent: pontoon_agent::Options,
}

impl Ground {
    /// The node of `pontoon dev`: the only one, so it has the first part of the pods' network, as a
    /// server gives it.
    pub(crate) fn of_dev(config: &Config) -> anyhow::Result<Self> {
        Ok(Self {
            node: NodeName::new(&config.node_name),
            cluster_domain: config.cluster_domain.clone(),
            service_cidr: config.service_cidr.clone(),
            cluster_cidr: config.pod_cidr.clone(),
            pod_cidr: format!("{}/24", in_range(&config.pod_cidr, 0)?),
            address: None,
            shared: config.listen.ip(),
            agent: pontoon_agent::Options::default(),
        })
    }

    /// The resolver's address.
    pub(crate) fn dns_address(&self) -> anyhow::Result<Ipv4Addr> {
        in_range(&self.service_cidr, DNS_OFFSET)
    }
}

/// The network of a node: what has to be there before the API is served to it.
pub(crate) struct Network {
    pub(crate) plane: Arc<dyn Dataplane>,
    place: NetworkHome,
    instance: String,
}

impl Network {
    /// Takes hold of the node's network.
    pub(crate) async fn start(
        ground: &Ground,
        data_dir: &Path,
        place: NetworkHome,
    ) -> anyhow::Result<Self> {
        let instance = instance(data_dir);
        let directory = data_dir.join("network");
        let dns_address = ground.dns_address()?;
        let lacks = match &place {
            NetworkHome::Inside(inside) => {
                let ids = inside.id_shortage.clone();
                ids.into_iter().chain(inside.entered.lacks()).collect()
            }
            NetworkHome::Machine | NetworkHome::Shared(_) => Vec::new(),
        };
        let linux = linux::Config {
            instance: instance.clone(),
            state_dir: directory.clone(),
            pods: network_of(&ground.pod_cidr)?,
            cluster: network_of(&ground.cluster_cidr)?,
            services: network_of(&ground.service_cidr)?,
            dns_address,
            node_address: ground.address,
            mtu: None,
            lacks,
        };
        if let NetworkHome::Shared(why) = &place {
            return Self::shared(ground, directory, why.clone(), place.clone(), instance);
        }
        match LinuxDataplane::start(linux).await {
            Ok(plane) => Ok(Self {
                plane: Arc::new(plane),
                place,
                instance,
            }),
            Err(
                error @ (DataplaneError::NotPermitted { .. }
                | DataplaneError::ProgramMissing { .. }),
            ) => {
                let why = format!("{error}.");
                Self::shared(
                    ground,
                    directory,
                    why.clone(),
                    NetworkHome::Shared(why),
                    instance,
                )
            }
            Err(error) => Err(error).context("the node's network cannot be set up"),
        }
    }

    fn shared(
        ground: &Ground,
        directory: PathBuf,
        why: String,
        place: NetworkHome,
        instance: String,
    ) -> anyhow::Result<Self> {
        let resolver = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let plane = HostDataplane::start(directory, ground.shared, resolver, why)
            .context("the node's network cannot be set up")?;
        Ok(Self {
            plane: Arc::new(plane),
            place,
            instance,
        })
    }

    /// Takes the network down if no pod is in it, for a node that could not start. Whether it did.
    pub(crate) async fn abandon(plane: &dyn Dataplane) -> bool {
        if !plane.attached().is_empty() {
            return false;
        }
        let gone = plane.teardown().await;
        if let Err(error) = &gone {
            tracing::warn!(%error, "the node's network cannot be taken down whole");
        }
        gone.is_ok()
    }

    /// Where the node and its pods reach an API served at `port`; `None` when that is where
    /// everybody does.
    pub(crate) fn api_address(&self, port: u16) -> Option<SocketAddr> {
        let own = !matches!(self.place, NetworkHome::Shared(_));
        own.then(|| (self.plane.node_address(), port).into())
    }

    /// The way to names of the outside world.
    fn forwarder(&self, machine: &Arc<NodeResolver>) -> Forwarder {
        match &self.place {
            NetworkHome::Inside(_) => {
                let resolver = self.resolver_inside();
                Forwarder::new(resolver.map(|ip| (ip, 53).into()).into_iter().collect())
            }
            NetworkHome::Machine | NetworkHome::Shared(_) => Forwarder::following(machine.clone()),
        }
    }

    /// The one resolver that is reached from namespaces of our own. It asks the machine's.
    fn resolver_inside(&self) -> Option<IpAddr> {
        match &self.place {
            NetworkHome::Inside(inside) => match &inside.entered.outbound {
                Outbound::Slirp { resolver } => Some((*resolver).into()),
                Outbound::None { .. } => None,
            },
            NetworkHome::Machine | NetworkHome::Shared(_) => None,
        }
    }
}

/// A running node.
pub(crate) struct Node {
    agent: Agent,
    dns: Option<DnsServer>,
    network: Network,
    /// What its pods have and lack, a sentence each.
    words: Vec<String>,
}

/// The zone, told of services by the agent, and the machine's own resolver configuration.
#[derive(Debug)]
struct ClusterNames {
    dns: Arc<Dns>,
    restored: Arc<tokio::sync::Notify>,
    machine: Arc<NodeResolver>,
    /// The only resolver that the node and its pods reach, where they are in namespaces of our own.
    inside: Option<IpAddr>,
}

impl Names for ClusterNames {
    fn restored(&self) {
        self.restored.notify_one();
    }

    fn upsert(&self, service: &Service, slices: &[EndpointSlice]) {
        self.dns.observe(service, slices);
    }

    fn remove(&self, namespace: &str, name: &str) {
        self.dns.remove(namespace, name);
    }

    fn pod_joined(&self, ip: IpAddr, searches: &[String]) {
        self.dns.set_client(ip, searches);
    }

    fn pod_left(&self, ip: IpAddr) {
        self.dns.remove_client(ip);
    }

    fn node_resolv_conf(&self) -> Option<Arc<ResolvConf>> {
        let conf = self.machine.conf();
        Some(match self.inside {
            None => conf,
            Some(resolver) => Arc::new(ResolvConf {
                nameservers: vec![resolver],
                ..(*conf).clone()
            }),
        })
    }
}

impl Node {
    /// Starts everything of a node that reaches servers by `dial`.
    pub(crate) async fn start(
        ground: &Ground,
        data_dir: &Path,
        network: Network,
        engines: &[Engine],
        dial: Arc<dyn Dial>,
        world: &World,
    ) -> anyhow::Result<Self> {
        let zone = Zone::new(&Origin {
            domain: ground.cluster_domain.clone(),
            server: network.plane.dns_address(),
            networks: [
                network_of(&ground.service_cidr)?,
                network_of(&ground.cluster_cidr)?,
            ]
            .map(|network| (network.network(), network.prefix_len()))
            .into(),
        })?;
        let machine = Arc::new(NodeResolver::of_machine(network.plane.dns_address()));
        let dns = Arc::new(Dns::new(zone, network.forwarder(&machine)));
        let mut words = network.plane.describe().gives;
        words.extend(network.plane.describe().lacks);
        let restored = Arc::new(tokio::sync::Notify::new());
        let home = Home {
            data_dir,
            instance: &network.instance,
            limits: matches!(network.place, NetworkHome::Machine),
        };
        let runtimes = runtimes::open(engines, home).await?;
        let missing = runtimes.iter().flat_map(|r| r.capabilities().missing());
        words.extend(missing.map(str::to_owned));
        // Where it cannot be made, each pod gets a view of the directory above it in which it can.
        let _ = std::fs::create_dir_all(ACCOUNT_FILES);
        let config = pontoon_agent::Config {
            node: ground.node.clone(),
            directory: data_dir.join("agent"),
            memory: Memory::Kept,
            dial,
            runtimes,
            dataplane: network.plane.clone(),
            names: Arc::new(ClusterNames {
                dns: dns.clone(),
                restored: restored.clone(),
                machine,
                inside: network.resolver_inside(),
            }),
            world: world.clone(),
            labels: BTreeMap::new(),
            reserve: Reserve {
                cpu_millis: 0,
                memory_bytes: 0,
            },
            pods: None,
            // The names know it at each moment.
            resolv_conf: String::new(),
        };
        // An empty zone would deny the names of services to the pods that run. The start of the
        // agent is not awaited, because it waits for runtimes.
        let answering = async {
            restored.notified().await;
            Ok(DnsServer::start(dns, (network.plane.dns_address(), 53).into()).await)
        };
        let starting = Agent::start_with(config, ground.agent.clone());
        let (agent, names) =
            tokio::try_join!(starting, answering).context("the agent cannot be started")?;
        let unanswered =
            |error| words.push(format!("Names of services are not answered: {error}."));
        let names = names.map_err(unanswered).ok();
        Ok(Self {
            agent,
            dns: names,
            network,
            words,
        })
    }

    /// What pods of this node have and lack, a sentence each.
    pub(crate) fn words(&self) -> &[String] {
        &self.words
    }

    /// What the node has too little of to be given pods, in words.
    pub(crate) async fn shortages(&self) -> Vec<&'static str> {
        self.agent.shortages().await
    }

    /// Whether a server knows the node and has told it everything.
    pub(crate) fn synced(&self) -> watch::Receiver<bool> {
        self.agent.synced()
    }

    /// See [`Agent::end_pods`].
    pub(crate) async fn end_pods(&self, grace: std::time::Duration) {
        self.agent.end_pods(grace).await;
    }

    /// Waits until that is so.
    pub(crate) async fn joined(&self) {
        // The sender lives as long as the agent: a closed channel is an agent that ended, and no
        // reason to wait.
        let _ = self.synced().wait_for(|synced| *synced).await;
    }

    /// Ends the node and nothing else: its pods and their network go on.
    pub(crate) async fn leave(self) {
        self.agent.leave().await;
        if let Some(dns) = self.dns {
            dns.shutdown().await;
        }
    }

    /// Ends the node with its pods and their network. Once `hurry` is true, pods have no more time.
    pub(crate) async fn clear(self, hurry: &watch::Receiver<bool>) -> anyhow::Result<()> {
        self.agent.clear(END_TIMEOUT, hurry).await;
        if let Some(dns) = self.dns {
            dns.shutdown().await;
        }
        let cleared = self.network.plane.teardown().await;
        cleared.context("the node's network cannot be taken down whole")
    }
}

/// What tells this cluster's names in the kernel from another's: eight letters of the data
/// directory's hash (FNV-1a).
fn instance(data_dir: &Path) -> String {
    use std::os::unix::ffi::OsStrExt as _;
    let bytes = data_dir.as_os_str().as_bytes();
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    format!("{:08x}", hash >> 32)
}

fn network_of(cidr: &str) -> anyhow::Result<Ipv4Net> {
    ipv4_network(cidr).with_context(|| format!("{cidr} is not an IPv4 network"))
}

/// The address `offset` behind the start of a network.
fn in_range(cidr: &str, offset: u32) -> anyhow::Result<Ipv4Addr> {
    let start = network_of(cidr)?.network();
    Ok(Ipv4Addr::from_bits(start.to_bits() + offset))
}
