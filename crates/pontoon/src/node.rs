//! A node of this machine, joined: network, DNS, runtime and agent.

pub(crate) mod leftovers;
mod name_server;

use self::name_server::{Listener, NameServer, Repairs};
use crate::config::{Config, ipv4_network};
use crate::limits::{END_TIMEOUT, NETWORK_RETRY_PERIOD};
use crate::runtimes::{self, Engine, Home};
use anyhow::Context as _;
use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_agent::services::Listening;
use pontoon_agent::{Agent, Dial, Memory, Names, Reserve};
use pontoon_api::NodeName;
use pontoon_dns::node::NodeResolver;
use pontoon_dns::process::Feed;
use pontoon_dns::resolv::ResolvConf;
use pontoon_dns::zone::Origin;
use pontoon_network::dataplane::{Dataplane, DataplaneError};
use pontoon_network::host::HostDataplane;
use pontoon_network::linux::{self, LinuxDataplane};
use pontoon_network::rootless::{Inside, Outbound};
use pontoon_network::unavailable::UnavailableDataplane;
use pontoon_types::internal::suggest;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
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
    /// Nowhere, so that the node runs only pods with `hostNetwork`; why, and what to do.
    Unavailable(String),
}

impl NetworkHome {
    /// What the machine forbids to a node without root, as conditions that `pontoon why` reads. All
    /// are named, because a condition of an earlier run stays until it is replaced.
    pub(crate) fn restrictions(&self) -> Vec<(&'static str, Option<String>)> {
        let (namespaces, ids, outbound) = match self {
            Self::Machine | Self::Unavailable(_) => return Vec::new(),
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
    pub(crate) address: Option<IpAddr>,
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
            agent: config.node.agent.clone(),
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
    /// What could not be set up, and may be later.
    missing: Option<(linux::Config, Option<Ipv6Addr>)>,
}

impl Network {
    /// Takes hold of the node's network. On the machine itself, a network that cannot be had makes a
    /// node that is not Ready.
    pub(crate) async fn start(
        ground: &Ground,
        data_dir: &Path,
        place: NetworkHome,
    ) -> anyhow::Result<Self> {
        let instance = instance(data_dir);
        let directory = data_dir.join("network");
        let dns_address = ground.dns_address()?;
        let mut lacks = Vec::new();
        if let NetworkHome::Inside(inside) = &place {
            lacks.extend(inside.id_shortage.clone());
            lacks.extend(inside.entered.outbound.lacks());
        }
        let (node_address, ipv6) = match ground.address {
            Some(IpAddr::V4(it)) => (Some(it), None),
            Some(IpAddr::V6(it)) => (None, Some(it)),
            None => (None, None),
        };
        let linux = linux::Config {
            instance: instance.clone(),
            state_dir: directory.clone(),
            pods: network_of(&ground.pod_cidr)?,
            cluster: network_of(&ground.cluster_cidr)?,
            services: network_of(&ground.service_cidr)?,
            dns_address,
            node_address,
            mtu: None,
            lacks,
        };
        let failed = "the node's network cannot be set up";
        let (mut place, mut missing) = (place, None);
        let plane: Arc<dyn Dataplane> = match &place {
            NetworkHome::Shared(why) => shared(ground, directory, why.clone())?,
            NetworkHome::Unavailable(why) => {
                Arc::new(UnavailableDataplane::new(linux, why.clone()).context(failed)?)
            }
            NetworkHome::Machine | NetworkHome::Inside(_) => {
                match LinuxDataplane::start_over(linux.clone(), ipv6).await {
                    Ok(mut plane) => {
                        if let NetworkHome::Inside(inside) = &place {
                            plane.open_local_ports(inside);
                        }
                        Arc::new(plane)
                    }
                    Err(error) => match (lacking(&error), &place) {
                        (None, _) => return Err(error).context(failed),
                        (Some(why), NetworkHome::Machine) => {
                            missing = Some((linux.clone(), ipv6));
                            Arc::new(UnavailableDataplane::new(linux, why).context(failed)?)
                        }
                        // These pods share our namespace, not the machine's.
                        (Some(_), _) => {
                            place = NetworkHome::Shared(format!("{error}."));
                            shared(ground, directory, format!("{error}."))?
                        }
                    },
                }
            }
        };
        Ok(Self {
            plane,
            place,
            instance,
            missing,
        })
    }

    /// Returns when a network that could not be set up can be. The node must then start again.
    pub(crate) fn mended(&self) -> impl Future<Output = ()> + use<> {
        let missing = self.missing.clone();
        async move {
            let Some((config, ipv6)) = missing else {
                return std::future::pending().await;
            };
            loop {
                tokio::time::sleep(NETWORK_RETRY_PERIOD).await;
                let started = LinuxDataplane::start_over(config.clone(), ipv6).await;
                if started.err().as_ref().and_then(lacking).is_none() {
                    return tracing::info!("the node has what it lacked; the agent starts again");
                }
            }
        }
    }

    /// Takes the network down if no pod is in it, for a node that could not start. Whether it did.
    pub(crate) async fn abandon(plane: &dyn Dataplane, data_dir: &Path) -> bool {
        if !plane.attached().is_empty() {
            return false;
        }
        if let Err(error) = name_server::home(data_dir).stop(None) {
            tracing::warn!(%error, "the DNS server cannot be ended");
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

    /// Who is asked for names of the outside world. `None` stands for the machine's name servers.
    fn upstreams(&self) -> Option<Vec<SocketAddr>> {
        let resolver = self.resolver_inside().map(|ip| (ip, 53).into());
        matches!(self.place, NetworkHome::Inside(_)).then(|| Vec::from_iter(resolver))
    }

    /// Where the machine's programs are reached from namespaces of our own.
    async fn machine_address(&self) -> Option<IpAddr> {
        let NetworkHome::Inside(inside) = &self.place else {
            return None;
        };
        let read = async { pontoon_network::interfaces::Interfaces::read() };
        let interfaces = inside.machine_network.spawn(read).await.ok()?.ok()?;
        interfaces.addresses().find(IpAddr::is_ipv4)
    }

    /// The one resolver that is reached from namespaces of our own. It asks the machine's.
    fn resolver_inside(&self) -> Option<IpAddr> {
        match &self.place {
            NetworkHome::Inside(inside) => match &inside.entered.outbound {
                Outbound::Slirp { resolver } => Some((*resolver).into()),
                Outbound::None { .. } => None,
            },
            NetworkHome::Machine | NetworkHome::Shared(_) | NetworkHome::Unavailable(_) => None,
        }
    }
}

fn shared(ground: &Ground, directory: PathBuf, why: String) -> anyhow::Result<Arc<dyn Dataplane>> {
    let resolver = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let plane = HostDataplane::start(directory, ground.shared, resolver, why);
    Ok(Arc::new(
        plane.context("the node's network cannot be set up")?,
    ))
}

/// What the machine lacks and how to get it, if that is what an error means.
fn lacking(error: &DataplaneError) -> Option<String> {
    match error {
        DataplaneError::ProgramMissing { program, package } => Some(format!(
            "Pods get no network, because the program {program} is missing. Next: {command}",
            command = suggest!("apt-get install {}", package)
        )),
        DataplaneError::NotPermitted { operation, .. } => Some(format!(
            "Pods get no network, because Pontoon is not permitted to {operation}. Next: run it with the capabilities NET_ADMIN and SYS_ADMIN."
        )),
        _ => None,
    }
}

/// A running node.
pub(crate) struct Node {
    agent: Agent,
    dns: NameServer,
    network: Network,
    /// What its pods have and lack, a sentence each.
    words: Vec<String>,
}

/// The zone, told of services by the agent, and the machine's own resolver configuration.
#[derive(Debug)]
struct ClusterNames {
    dns: Arc<Feed>,
    repairs: Repairs,
    restored: Arc<tokio::sync::Notify>,
    listening: Listening,
    machine: Arc<NodeResolver>,
    /// The only resolver that the node and its pods reach, where they are in namespaces of our own.
    inside: Option<IpAddr>,
    machine_address: Option<IpAddr>,
}

impl Names for ClusterNames {
    fn restored(&self) {
        self.restored.notify_one();
    }

    fn synced(&self) {
        self.dns.complete();
    }

    fn repairs(&self) -> Vec<String> {
        Vec::from_iter(std::mem::take(&mut *self.repairs.lock()))
    }

    fn listening(&self) -> Option<Listening> {
        Some(self.listening.clone())
    }

    fn upsert(&self, service: &Service, slices: &[EndpointSlice]) {
        self.dns.observe(service, slices);
    }

    fn remove(&self, namespace: &str, name: &str) {
        self.dns.remove(namespace, name);
    }

    fn pod_joined(&self, ip: IpAddr, searches: &[String]) {
        self.dns.set_client(ip, Some(searches));
    }

    fn pod_left(&self, ip: IpAddr) {
        self.dns.set_client(ip, None);
    }

    fn confine(&self, uid: &str, pod: Option<pontoon_dns::internal::ConfinedPod>) {
        self.dns.confine(uid, pod);
    }

    fn set_container(&self, uid: &str, pod: Option<pontoon_dns::internal::NetworkPod>) -> bool {
        self.dns.set_container(uid, pod);
        true
    }

    fn machine_address(&self) -> Option<IpAddr> {
        self.machine_address
    }

    fn watch_lookups(&self, uid: &str, pod: Option<pontoon_dns::internal::WatchedPod>) {
        self.dns.watch_lookups(uid, pod);
    }

    fn failed_lookups(&self) -> pontoon_dns::internal::LookupReport {
        self.dns.failed_lookups()
    }

    fn confirmed(&self) -> futures::future::BoxFuture<'_, ()> {
        Box::pin(self.dns.confirmed())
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
        let origin = Origin {
            domain: ground.cluster_domain.clone(),
            server: network.plane.dns_address(),
            networks: [
                network_of(&ground.service_cidr)?,
                network_of(&ground.cluster_cidr)?,
            ]
            .map(|network| (network.network(), network.prefix_len()))
            .into(),
        };
        let machine = Arc::new(NodeResolver::of_machine(network.plane.dns_address()));
        let mut words = network.plane.describe().gives;
        words.extend(network.plane.describe().lacks);
        let restored = Arc::new(tokio::sync::Notify::new());
        let plane = network.plane.clone();
        let listener = Listener::prepare(data_dir, origin, network.upstreams(), plane).await?;
        let home = Home {
            data_dir,
            instance: &network.instance,
            limits: matches!(network.place, NetworkHome::Machine),
        };
        runtimes::check_complete(engines, data_dir)?;
        let runtimes = runtimes::open(engines, home).await?;
        let missing = runtimes.iter().flat_map(|r| r.capabilities().missing());
        words.extend(missing.map(str::to_owned));
        // Where it cannot be made, each pod gets a view of the directory above it in which it can.
        let _ = std::fs::create_dir_all(ACCOUNT_FILES);
        let machine_address = network.machine_address().await;
        let config = pontoon_agent::Config {
            node: ground.node.clone(),
            directory: data_dir.join("agent"),
            memory: Memory::Kept,
            dial,
            runtimes,
            dataplane: network.plane.clone(),
            names: Arc::new(ClusterNames {
                dns: listener.feed.clone(),
                repairs: listener.repairs.clone(),
                listening: listener.outcome(),
                restored: restored.clone(),
                machine,
                inside: network.resolver_inside(),
                machine_address,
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
            Ok(listener.start().await)
        };
        let starting = Agent::start_with(config, ground.agent.clone());
        let (agent, (names, unanswered)) =
            tokio::try_join!(starting, answering).context("the agent cannot be started")?;
        words.extend(unanswered);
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

    /// The node's own address.
    pub(crate) fn address(&self) -> IpAddr {
        self.network.plane.node_address()
    }

    /// Where its network lies.
    pub(crate) fn home(&self) -> &NetworkHome {
        &self.network.place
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

    /// Ends the node and nothing else: its pods, their network and their name server go on.
    pub(crate) async fn leave(self) {
        let has_pods = self.agent.has_pods();
        self.agent.leave().await;
        match has_pods {
            true => self.dns.leave().await,
            false => self.dns.stop().await,
        }
    }

    /// Ends the node with its pods and their network. Once `hurry` is true, pods have no more time.
    pub(crate) async fn clear(self, hurry: &watch::Receiver<bool>) -> anyhow::Result<()> {
        self.agent.clear(END_TIMEOUT, hurry).await;
        self.dns.stop().await;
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
