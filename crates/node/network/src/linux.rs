//! The data plane of a Linux node that may change its network namespace: as root, or as root of a
//! user namespace.
//!
//! - A pod has a network namespace of its own, named by a bind mount under the state directory, and
//!   a veth pair to the node. It is routed, not bridged: the pod has its address with 32 bits and a
//!   default route by way of 169.254.1.1, whose hardware address is a permanent neighbour. No ARP,
//!   no bridge tables, nothing that goes stale.
//! - A service address is an element of one verdict map, keyed by address, protocol and port. The
//!   whole service network is *local* to the node (a route of type local, as for AnyIP), so the
//!   node can connect without a default route, the DNS server can be bound to its service address,
//!   and what no rule translates arrives at the input hook, where it is refused at once.
//! - Chains of other programs that drop by default accept pods' packets by rules of ours
//!   (`openings.rs`). Their explicit denials still hold for other machines (`denials.rs`).
//! - A pod sends only from its own address, and VXLAN takes packets only from nodes (`guard.rs`).
//! - WireGuard takes the place of plain routes and VXLAN when the cluster wants it (`encryption.rs`).
//! - All of it is wanted state: `keeper.rs` repairs what other programs change.
//! - Names carry the instance. Two clusters on one machine need distinct pod and service networks.
//!
//! The process must stay in one network and one mount namespace: the socket, the programs it runs
//! and the files it mounts all belong to those of the thread that called [`LinuxDataplane::start`].

mod conntrack;
mod conntrack_limit;
mod denials;
mod encryption;
mod filter;
mod forwarding;
mod guard;
mod journal;
mod keeper;
mod mtu;
mod names;
pub(crate) mod netlink;
mod nfnetlink;
mod openings;
mod other_nodes;
pub(crate) mod plumbing;
mod predecessor;
mod prober;
mod programs;
mod remote;
mod rules;
mod sysctls;
mod table;
mod trial;
mod turns;
mod wireguard;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use parking_lot::Mutex;
use pontoon_policy::encryption::Announcement;
use pontoon_types::name::PodUid;

use self::encryption::{Encryption, Outcome};
use self::filter::Filter;
use self::guard::{Guard, Rules};
use self::journal::{Journal, Part};
use self::keeper::{Depth, Keeper};
pub(crate) use self::names::hash;
use self::names::{Names, TABLE_PREFIX};
use self::netlink::{Netlink, Notices};
use self::openings::{Firewall, Opened, Openings};
use self::plumbing::{LOOPBACK, Plan, failed, refused};
use self::programs::Nft;
pub(crate) use self::programs::find as find_program;
use self::remote::{Here, Remotes};
use self::rules::{Fragment, Layout, Owner, RANGES, Wanted};
use self::sysctls::Sysctl;
use self::table::Table;
use self::turns::{Turn, Turns};
use crate::dataplane::{
    Attached, Bandwidth, Dataplane, DataplaneError, Description, PodAttachment, RemoteNode,
    ServiceDelta, ServiceKey, ServiceRule, check_limits, within,
};
use crate::dataplane::{Enforced, PolicyDelta};
use crate::encryption::Mesh;
use crate::exposure::{BoundPort, ServiceChange};
use crate::floating::{Announcer, Claims, Tenure};
use crate::ledger::{Lease, Ledger};
use crate::limits::{ETHERNET_MTU_BYTES, NODES_COUNT, PORTS_PER_OBJECT_COUNT, SERVICES_COUNT};
use crate::metrics;
use crate::ranges::{first_host, overlap};
use crate::rootless::{Inside, ports::LocalPorts};
use crate::upkeep::{Faults, Upkeep};
use ipnet::Ipv4Net;

/// What a node's data plane is made from.
#[derive(Debug, Clone)]
pub struct Config {
    /// What tells this cluster from others on the machine: 1 to 32 of `a-z`, `0-9` and `_`.
    pub instance: String,
    /// Where the ledger and the pods' namespaces are kept. Made if it is not there.
    pub state_dir: PathBuf,
    /// This node's pod addresses. The first is the node's own.
    pub pods: Ipv4Net,
    /// All nodes' pod addresses: traffic to them is never masqueraded.
    pub cluster: Ipv4Net,
    /// Service addresses.
    pub services: Ipv4Net,
    /// The DNS server's address, one of the service network.
    pub dns_address: Ipv4Addr,
    /// The node's own address; `None` takes the first of `pods`.
    pub node_address: Option<Ipv4Addr>,
    /// The largest packet of a pod's link, in bytes; `None` takes that of the interface that has
    /// the node's address.
    pub mtu: Option<u32>,
    /// What the surroundings lack (no way out, say), a sentence each: passed on by `describe`.
    pub lacks: Vec<String>,
}

/// A [`Dataplane`] of veth pairs and nftables.
#[derive(Debug)]
pub struct LinuxDataplane {
    config: Config,
    names: Names,
    here: Here,
    announcer: Announcer,
    node: Arc<Mutex<Netlink>>,
    ledger: Mutex<Ledger>,
    turns: Turns,
    layout: Layout,
    table: tokio::sync::Mutex<Table>,
    filter: tokio::sync::Mutex<Filter>,
    guard: tokio::sync::Mutex<Guard>,
    journal: Arc<Mutex<Journal>>,
    nft: Nft,
    openings: Openings,
    remotes: Mutex<Remotes>,
    encryption: tokio::sync::Mutex<Encryption>,
    outcome: Mutex<Outcome>,
    mtu: u32,
    opened: Mutex<BTreeMap<Firewall, Opened>>,
    /// The pods whose network was complete and is still wanted. Only theirs is repaired.
    built: Arc<Mutex<BTreeSet<String>>>,
    /// The links of pods that must limit what they send.
    shaped: Mutex<BTreeSet<String>>,
    keeper: tokio::sync::Mutex<Keeper>,
    faults: Mutex<Option<Faults>>,
    local_ports: Option<LocalPorts>,
}

const LEDGER: &str = "addresses.json";
const IPV6: &str = "/proc/sys/net/ipv6";

impl LinuxDataplane {
    /// Takes hold of the namespace it is called in: finds what an earlier process left, sweeps what
    /// the ledger does not know, and prepares addresses, routes and the rules' table. A table that
    /// is there already goes on serving until the first change.
    ///
    /// # Errors
    /// [`DataplaneError::NotPermitted`] without the right to change the network,
    /// [`DataplaneError::ProgramMissing`] without `nft`, [`DataplaneError::Config`] for a
    /// configuration that cannot work, otherwise what the kernel said.
    pub async fn start(config: Config) -> Result<Self, DataplaneError> {
        let names = Names::new(&config.instance, &config.state_dir)?;
        check(&config)?;
        // Without `nft` a node still runs pods with `hostNetwork`.
        let nft = Nft::find()
            .or_else(|missing| predecessor::refuse(&config, &names, false).and(Err(missing)))?;
        let listen = |error| failed("listen for changes of the machine's network", error);
        let journal = Arc::new(Mutex::new(Journal::open(names.clone()).map_err(listen)?));
        let keeper = Keeper::new(Notices::open().map_err(listen)?);
        let ledger = Ledger::open(config.state_dir.join(LEDGER), config.pods)?;
        let node = Arc::new(Mutex::new(
            Netlink::open().map_err(|error| failed("open the routing socket", error))?,
        ));
        let layout = Layout {
            table: names.table(),
            pods: config.pods,
            cluster: config.cluster,
            services: config.services,
            dns_address: config.dns_address,
            dns_port: None,
            neighbours: BTreeSet::new(),
        };
        let here = Here {
            address: config.node_address,
            pods: config.pods,
            cluster: config.cluster,
            names: names.clone(),
        };
        let remotes = Mutex::new(Remotes::new(here.clone(), Arc::clone(&node)));
        let mtu = match config.mtu {
            Some(mtu) => mtu,
            None => uplink_mtu(&mut node.lock(), config.node_address)
                .map_err(|error| failed("find the largest packet of the node's link", error))?,
        };
        let openings = Openings::new(names.table(), config.cluster, config.dns_address);
        let wanted = ledger
            .iter()
            .filter_map(|(uid, lease)| host_ports(&names, uid, lease))
            .collect();
        let table = Table::new(layout.clone(), nft.writing(Part::Services, &journal));
        let policies = nft.writing(Part::Policies, &journal);
        let rules = Rules::new(here.clone(), std::path::Path::new(IPV6).exists());
        let plane = Self {
            guard: Guard::new(rules, nft.writing(Part::Guard, &journal)).into(),
            here,
            filter: Filter::new(config.clone(), names.clone(), policies).into(),
            announcer: Announcer::new(Tenure::Machine, config.node_address.map(IpAddr::V4)),
            config,
            names,
            layout,
            node,
            ledger: Mutex::new(ledger),
            turns: Turns::new(),
            table: table.into(),
            journal,
            nft,
            openings,
            remotes,
            encryption: tokio::sync::Mutex::default(),
            outcome: Mutex::default(),
            mtu,
            opened: Mutex::default(),
            built: Arc::default(),
            shaped: Mutex::default(),
            keeper: keeper.into(),
            faults: Mutex::default(),
            local_ports: None,
        };
        plane.take_over(wanted).await?;
        Ok(plane)
    }

    /// For a node without root: has node ports, host ports and load balancers answer at 127.0.0.1 of the
    /// machine, for as long as this lives.
    pub fn open_local_ports(&mut self, inside: &Inside) {
        let machine = inside.machine_network.clone();
        self.local_ports = Some(LocalPorts::start(self.node_end(), machine));
        self.follow_host_ports(&self.ledger.lock());
    }

    fn follow_host_ports(&self, ledger: &Ledger) {
        if let Some(ports) = &self.local_ports {
            ports.change_pods(ledger);
        }
    }

    async fn take_over(&self, host_ports: Wanted) -> Result<(), DataplaneError> {
        self.meet_others().await?;
        std::fs::create_dir_all(self.names.netns_dir())
            .map_err(|error| failed("make the state directory", error))?;
        self.recall_encryption().await?;
        self.post_guard().await?;
        self.prepare_node()?;
        self.turn_forwarding_on()?;
        self.sweep()?;
        self.table.lock().await.prepare(host_ports).await?;
        // What fails from here on keeps nothing else from working. The keeper tries again and tells.
        let _ = keeper::keep_tracking();
        let _ = self.keep_encryption().await;
        self.open(Firewall::Nftables).await;
        self.open(Firewall::Legacy).await;
        let (ledger, links) = (self.ledger.lock(), self.own_links()?);
        for link in &links {
            let _ = Sysctl::no_arp(link).raise();
        }
        // After a restart of the machine there are leases and nothing else.
        let is_there = |uid: &&str| {
            links.contains(&self.names.link(uid)) || plumbing::is_namespace(&self.names.netns(uid))
        };
        let built = ledger.iter().map(|(uid, _)| uid).filter(is_there);
        self.built.lock().extend(built.map(str::to_owned));
        metrics::pods_count(ledger.iter().count());
        self.find_shaped()
    }

    /// Refuses to serve what another data plane on this machine serves. Both would answer for the
    /// same addresses, and the first to end would take them from the other. Networks that
    /// only our own earlier table has are given up.
    async fn meet_others(&self) -> Result<(), DataplaneError> {
        let own = self.names.table();
        let tables = self.nft.tables().await?;
        let has_table = tables.contains(&own);
        for table in tables {
            if !table.starts_with(TABLE_PREFIX) {
                continue;
            }
            let present = self.nft.present(&table).await?.unwrap_or_default();
            if !present.sets.contains(RANGES) {
                continue;
            }
            for range in self.nft.networks(&table, RANGES).await? {
                if table == own {
                    self.give_up(range)?;
                } else if overlap(range, self.config.pods) || overlap(range, self.config.services) {
                    let range = range.to_string();
                    return Err(DataplaneError::RangeTaken { range, table });
                }
            }
        }
        predecessor::refuse(&self.config, &self.names, has_table)
    }

    /// Takes away the node's addresses in a pod range that it had before. Another node may have it.
    fn give_up(&self, range: Ipv4Net) -> Result<(), DataplaneError> {
        if range == self.config.pods.trunc() || !self.config.cluster.contains(&range) {
            return Ok(());
        }
        let steps = vec![
            netlink::delete_link(&self.names.tunnel()),
            netlink::delete_link(&self.names.wireguard()),
            netlink::delete_address(LOOPBACK, first_host(range)),
            netlink::delete_address(LOOPBACK, range.network()),
        ];
        self.change_network(steps)
    }

    fn change_network(&self, requests: Vec<netlink::Request>) -> Result<(), DataplaneError> {
        self.node.lock().change(requests).map_err(refused)
    }

    fn node_end(&self) -> Ipv4Addr {
        first_host(self.config.pods)
    }

    /// The node's address for pods, and the service network's route.
    fn prepare_node(&self) -> Result<(), DataplaneError> {
        let mut node = self.node.lock();
        let links = node
            .links()
            .map_err(|error| failed("list interfaces", error))?;
        let mut steps = Vec::new();
        if links.iter().any(|link| link.index == LOOPBACK && !link.up) {
            steps.push(netlink::set_up(LOOPBACK));
        }
        steps.push(netlink::add_address(LOOPBACK, self.node_end()));
        steps.push(netlink::add_local_route(
            self.config.services,
            LOOPBACK,
            self.node_end(),
        ));
        node.change(steps).map_err(refused)
    }

    /// Removes links and namespaces of ours that no lease explains.
    fn sweep(&self) -> Result<(), DataplaneError> {
        let (links, files) = {
            let ledger = self.ledger.lock();
            let links: Vec<String> = ledger.iter().map(|(uid, _)| self.names.link(uid)).collect();
            let files: Vec<PathBuf> = ledger
                .iter()
                .map(|(uid, _)| self.names.netns(uid))
                .collect();
            (links, files)
        };
        for name in self
            .own_links()?
            .into_iter()
            .filter(|name| !links.contains(name))
        {
            tracing::info!(link = %name, "a pod link that no lease explains is removed");
            self.change_network(vec![netlink::delete_link(&name)])?;
        }
        for file in self
            .own_namespaces()?
            .into_iter()
            .filter(|file| !files.contains(file))
        {
            tracing::info!(namespace = %file.display(), "a pod namespace that no lease explains is removed");
            plumbing::unname(&file)?;
        }
        Ok(())
    }

    fn own_links(&self) -> Result<Vec<String>, DataplaneError> {
        let links = self
            .node
            .lock()
            .links()
            .map_err(|error| failed("list interfaces", error))?;
        let own = |name: &String| name.starts_with(self.names.link_prefix());
        Ok(links
            .into_iter()
            .map(|link| link.name)
            .filter(own)
            .collect())
    }

    fn own_namespaces(&self) -> Result<Vec<PathBuf>, DataplaneError> {
        let listed: std::io::Result<_> = match std::fs::read_dir(self.names.netns_dir()) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.and_then(|all| all.map(|entry| Ok(entry?.path())).collect()),
        };
        listed.map_err(|error| failed("list pods' namespaces", error))
    }

    async fn change_rules(&self, wanted: Wanted) -> Result<(), DataplaneError> {
        let started = Instant::now();
        let mut table = self.table.lock().await;
        table.change(wanted).await?;
        metrics::rules(started.elapsed(), table.services().count());
        Ok(())
    }

    fn plan_of(&self, uid: &str, ip: Ipv4Addr) -> Plan {
        Plan {
            netns: self.names.netns(uid),
            given: None,
            link: self.names.link(uid),
            group: self.names.link_group(),
            ip,
            node_end: self.node_end(),
            mtu: self.mtu,
        }
    }

    /// Runs the plumbing in a thread of its own, which the new namespace keeps until it ends.
    async fn build(
        &self,
        uid: &str,
        plan: Plan,
        turn: Turn,
    ) -> (Result<(), DataplaneError>, Option<Turn>) {
        let (answer, done) = tokio::sync::oneshot::channel();
        let no_arp = Sysctl::no_arp(&plan.link);
        let (node, built, uid) = (
            Arc::clone(&self.node),
            Arc::clone(&self.built),
            uid.to_owned(),
        );
        let started = std::thread::Builder::new()
            .name("pod-network".to_owned())
            .spawn(move || {
                let result = if plumbing::is_built(&plan) {
                    Ok(())
                } else {
                    plumbing::build(&plan, &node)
                };
                match result {
                    Ok(()) => built.lock().insert(uid),
                    Err(_) => built.lock().remove(&uid),
                };
                // A caller that stopped waiting finds the pod attached when it asks again.
                let _ = answer.send((result, turn));
            });
        if let Err(error) = started {
            return (Err(failed("start a thread", error)), None);
        }
        match done.await {
            Ok((result, turn)) => (result.and_then(|()| no_arp.raise().map(drop)), Some(turn)),
            Err(_) => {
                let ended = std::io::Error::other("the thread ended early");
                (Err(failed("plumb a pod", ended)), None)
            }
        }
    }

    /// Takes a pod's link and namespace away without holding up the runtime's threads or other
    /// pods.
    async fn demolish(
        &self,
        netns: PathBuf,
        link: String,
        turn: Turn,
    ) -> Result<Turn, DataplaneError> {
        let work = move || {
            // A socket of its own: the kernel answers only when no packet holds on to the link,
            // some 30 ms later.
            let node = Netlink::open().map_err(|error| failed("open the routing socket", error))?;
            plumbing::demolish(&netns, &link, &Mutex::new(node)).map(|()| turn)
        };
        tokio::task::spawn_blocking(work)
            .await
            .map_err(|error| DataplaneError::Kernel {
                operation: "take a pod's network away".to_owned(),
                detail: error.to_string(),
            })?
    }

    /// [`Dataplane::detach`], by one who has the pod's turn.
    async fn release(&self, uid: &str, turn: Turn) -> Result<(), DataplaneError> {
        let Some(lease) = self.ledger.lock().get(uid).cloned() else {
            return Ok(());
        };
        self.built.lock().remove(uid);
        self.shaped.lock().remove(&self.names.link(uid));
        if host_ports(&self.names, uid, &lease).is_some() {
            self.change_rules(Wanted::from([(Owner::Pod(uid.to_owned()), None)]))
                .await?;
        }
        let _turn = self
            .demolish(self.names.netns(uid), self.names.link(uid), turn)
            .await?;
        let mut ledger = self.ledger.lock();
        ledger.release(uid)?;
        self.follow_host_ports(&ledger);
        metrics::pods_count(ledger.iter().count());
        Ok(())
    }
}

fn attached_of(names: &Names, uid: &str, lease: &Lease) -> Attached {
    Attached {
        uid: PodUid::new(uid),
        namespace: lease.namespace.clone(),
        name: lease.name.clone(),
        ip: IpAddr::V4(lease.ip),
        netns_path: Some(names.netns(uid)),
    }
}

/// The pods that an earlier process has attached. The kernel is not asked.
pub(crate) fn attached_earlier(config: &Config) -> Result<Vec<Attached>, DataplaneError> {
    let names = Names::new(&config.instance, &config.state_dir)?;
    let ledger = Ledger::open(config.state_dir.join(LEDGER), config.pods)?;
    let pods = ledger
        .iter()
        .map(|(uid, lease)| attached_of(&names, uid, lease));
    Ok(pods.collect())
}

/// The largest packet of the interface with the node's address, or Ethernet's.
fn uplink_mtu(netlink: &mut Netlink, address: Option<Ipv4Addr>) -> std::io::Result<u32> {
    let index = match address {
        Some(address) => netlink.index_of(address)?,
        None => None,
    };
    let links = netlink.links()?;
    let uplink = links.iter().find(|link| Some(link.index) == index);
    Ok(uplink.map_or(ETHERNET_MTU_BYTES, |link| link.mtu))
}

fn check(config: &Config) -> Result<(), DataplaneError> {
    let refuse = |detail: String| Err(DataplaneError::Config { detail });
    if config.pods.prefix_len() > 30 {
        return refuse(format!("the pod network {} is too small", config.pods));
    }
    if !config.services.contains(&config.dns_address) {
        return refuse(format!(
            "the DNS address {} is not in {}",
            config.dns_address, config.services
        ));
    }
    if overlap(config.services, config.pods) {
        return refuse(format!(
            "pods ({}) and services ({}) overlap",
            config.pods, config.services
        ));
    }
    // The least that IPv4 asks of a link is 68 bytes (RFC 791); loopback's 65,536 is the most.
    if let Some(mtu) = config.mtu
        && !(68..=65_536).contains(&mtu)
    {
        return refuse(format!("an MTU of {mtu} bytes cannot work"));
    }
    Ok(())
}

fn host_ports(names: &Names, uid: &str, lease: &Lease) -> Option<(Owner, Option<Fragment>)> {
    if lease.host_ports.is_empty() && lease.bound_ports.is_empty() {
        return None;
    }
    let fragment = Fragment::of_host_ports(lease.ip, &lease.host_ports).with_bound_ports(
        lease.ip,
        &names.link(uid),
        &lease.bound_ports,
    );
    Some((Owner::Pod(uid.to_owned()), Some(fragment)))
}

#[async_trait]
impl Dataplane for LinuxDataplane {
    async fn attach(&self, pod: &PodAttachment) -> Result<Attached, DataplaneError> {
        pod.check_limits()?;
        let started = Instant::now();
        let uid = pod.uid.as_str();
        let turn = self.turns.of(uid).await;
        let (lease, fresh, pods) = {
            let mut ledger = self.ledger.lock();
            let fresh = ledger.get(uid).is_none();
            if let Some(detail) = self.outcome.lock().refusal().filter(|_| fresh) {
                let operation = "attach the pod".to_owned();
                return Err(DataplaneError::Kernel { operation, detail });
            }
            ledger.lease(uid, &pod.namespace, &pod.name, &pod.host_ports)?;
            (
                ledger.get(uid).cloned().expect("the lease was made above"),
                fresh,
                ledger.iter().count(),
            )
        };
        let (mut result, turn) = self.build(uid, self.plan_of(uid, lease.ip), turn).await;
        if result.is_ok()
            && let Some(wanted) = host_ports(&self.names, uid, &lease)
        {
            result = self.change_rules(Wanted::from([wanted])).await;
        }
        if let Err(error) = result {
            if let (true, Some(turn)) = (fresh, turn) {
                self.release(uid, turn).await?;
            }
            return Err(error);
        }
        self.follow_host_ports(&self.ledger.lock());
        metrics::attached(started.elapsed(), pods);
        Ok(attached_of(&self.names, uid, &lease))
    }

    async fn move_into(&self, uid: &PodUid, namespace: PathBuf) -> Result<(), DataplaneError> {
        let uid = uid.as_str();
        let turn = self.turns.of(uid).await;
        let ip = self.ledger.lock().get(uid).map(|lease| lease.ip);
        let ip = ip.ok_or_else(|| DataplaneError::Config {
            detail: format!("pod {uid} is not attached"),
        })?;
        let plan = Plan {
            given: Some(namespace),
            ..self.plan_of(uid, ip)
        };
        self.shaped.lock().remove(&plan.link);
        self.build(uid, plan, turn).await.0
    }

    async fn limit(&self, uid: &PodUid, bandwidth: Bandwidth) -> Result<(), DataplaneError> {
        let uid = uid.as_str();
        let _turn = self.turns.of(uid).await;
        let (netns, link, mtu) = (self.names.netns(uid), self.names.link(uid), self.mtu);
        tokio::task::spawn_blocking(move || plumbing::limit(&netns, &link, mtu, bandwidth))
            .await
            .map_err(|error| failed("limit a pod's link", error.into()))??;
        let link = bandwidth.ingress.map(|_| self.names.link(uid));
        self.shaped.lock().extend(link);
        Ok(())
    }

    fn enforces_policies(&self) -> bool {
        true
    }

    async fn enforce(&self, delta: PolicyDelta) -> Result<Enforced, DataplaneError> {
        let mut filter = self.filter.lock().await;
        let attached = self
            .ledger
            .lock()
            .iter()
            .map(|(uid, _)| uid.to_owned())
            .collect();
        filter.change(delta, attached).await
    }

    async fn detach(&self, uid: &PodUid) -> Result<(), DataplaneError> {
        let turn = self.turns.of(uid.as_str()).await;
        self.release(uid.as_str(), turn).await
    }

    fn attached(&self) -> Vec<Attached> {
        self.ledger
            .lock()
            .iter()
            .map(|(uid, lease)| attached_of(&self.names, uid, lease))
            .collect()
    }

    async fn apply_services(&self, delta: ServiceDelta) -> Result<(), DataplaneError> {
        self.change_services(ServiceChange::plain(delta.upsert, Some(delta.remove)))
            .await
    }

    async fn replace_services(&self, services: Vec<ServiceRule>) -> Result<(), DataplaneError> {
        self.change_services(ServiceChange::plain(services, None))
            .await
    }

    async fn change_services(&self, change: ServiceChange) -> Result<(), DataplaneError> {
        check_limits(change.upsert.iter().map(|(rule, _)| rule))?;
        if let Some(ports) = &self.local_ports {
            ports.change_services(&change);
        }
        let (kept, gone): (usize, Vec<ServiceKey>) = match change.remove {
            Some(gone) => (self.table.lock().await.services().count(), gone),
            None => (0, self.table.lock().await.services().cloned().collect()),
        };
        within("services", kept + change.upsert.len(), SERVICES_COUNT)?;
        let mut wanted: Wanted = gone
            .into_iter()
            .map(|key| (Owner::Service(key), None))
            .collect();
        for (rule, exposure) in change.upsert {
            let fragment = Fragment::of_service(&self.layout, &rule, &exposure);
            wanted.insert(Owner::Service(rule.key), Some(fragment));
        }
        self.change_rules(wanted).await
    }

    fn serves_outside(&self) -> bool {
        true
    }

    fn announce(&self, claims: Claims) -> Result<(), DataplaneError> {
        self.announcer
            .claim(claims)
            .map_err(|error| failed("announce addresses", error))
    }

    async fn bind_ports(&self, uid: &PodUid, ports: &[BoundPort]) -> Result<(), DataplaneError> {
        if ports.is_empty() {
            return Ok(());
        }
        within("host ports of a pod", ports.len(), PORTS_PER_OBJECT_COUNT)?;
        let uid = uid.as_str();
        let _turn = self.turns.of(uid).await;
        let lease = self.ledger.lock().bind(uid, ports)?;
        self.change_rules(Wanted::from_iter(host_ports(&self.names, uid, &lease)))
            .await?;
        self.follow_host_ports(&self.ledger.lock());
        // The rules come first: they keep the pod from the node's loopback addresses.
        if ports.iter().any(|port| port.address.is_loopback()) {
            Sysctl::localnet(&self.names.link(uid)).raise()?;
        }
        Ok(())
    }

    fn node_address(&self) -> IpAddr {
        IpAddr::V4(self.config.node_address.unwrap_or(self.node_end()))
    }

    fn dns_address(&self) -> IpAddr {
        IpAddr::V4(self.config.dns_address)
    }

    fn describe(&self) -> Description {
        let mut lacks = self.config.lacks.clone();
        let opened = self.opened.lock().clone();
        lacks.extend(opened.values().filter_map(|it| it.failure.clone()));
        Description {
            kind: "linux",
            gives: vec![
                format!(
                    "Each pod has a network namespace and an address of {} of its own.",
                    self.config.pods
                ),
                format!(
                    "Service addresses of {} are reached from pods and from the node.",
                    self.config.services
                ),
            ]
            .into_iter()
            .chain(opened.values().flat_map(|it| &it.chains).map(|chain| {
                format!("A firewall drops packets by default; rules of Pontoon in its chain {chain} accept those of pods.")
            }))
            .collect(),
            lacks,
        }
    }

    fn prober(&self) -> Option<std::io::Result<Box<dyn crate::probing::Prober>>> {
        Some(prober::open(self))
    }

    fn routes_to_nodes(&self) -> bool {
        self.config.node_address.is_some()
    }

    async fn connect_nodes(&self, nodes: Vec<RemoteNode>) -> Result<(), DataplaneError> {
        within("other nodes", nodes.len(), NODES_COUNT)?;
        self.connect(nodes).await
    }

    async fn encrypt(&self, mesh: Option<Mesh>) -> Result<(), DataplaneError> {
        self.want_encryption(mesh).await
    }

    async fn close_pod_addresses(
        &self,
        is_closed: bool,
        ranges: &[Ipv4Net],
    ) -> Result<(), DataplaneError> {
        let closed = is_closed.then(|| {
            ranges
                .iter()
                .copied()
                .chain([self.config.services])
                .collect()
        });
        let mut guard = self.guard.lock().await;
        guard.change(|rules| rules.closed = closed).await
    }

    fn announcement(&self) -> Option<Announcement> {
        self.own_announcement()
    }

    async fn lead_dns_to(&self, port: u16) -> Result<(), DataplaneError> {
        self.table.lock().await.lead_dns_to(port).await
    }

    fn pod_range(&self) -> Option<Ipv4Net> {
        Some(self.config.pods)
    }

    async fn keep(&self) -> Option<Upkeep> {
        let mut keeper = self.keeper.lock().await;
        self.round(&mut keeper, Depth::Announced).await;
        Some(keeper.take())
    }

    fn faults(&self) -> Option<Faults> {
        let (faults, outcome) = (self.faults.lock().clone(), self.outcome.lock().clone());
        match outcome {
            // Unlike a failed repair, this is certain at once.
            Outcome::NoWireGuard => Some(Faults {
                unavailable: outcome.refusal(),
                ..faults.unwrap_or_default()
            }),
            _ => faults.map(|faults| Faults {
                local_ports: self.local_ports.as_ref().map(LocalPorts::outcome),
                ..faults
            }),
        }
    }

    async fn tend(&self) {
        self.round(&mut *self.keeper.lock().await, Depth::Full)
            .await;
        if let Err(error) = self.try_plain_routes().await {
            tracing::warn!(%error, "the plain way to other nodes could not be tried");
        }
        if let Err(error) = self.measure_routes().await {
            tracing::warn!(%error, "the MTU on the way to other nodes could not be measured");
        }
    }

    async fn teardown(&self) -> Result<(), DataplaneError> {
        let _turns = self.turns.all().await;
        self.openings.close(&self.nft).await?;
        self.remotes.lock().clear()?;
        self.announce(Claims::new())?;
        let mut rules = self.table.lock().await;
        rules.delete().await?;
        self.change_network(vec![netlink::delete_group(self.names.link_group())])?;
        self.forget_encryption().await?;
        for file in self.own_namespaces()? {
            plumbing::unname(&file)?;
        }
        self.filter.lock().await.delete().await?;
        self.guard.lock().await.delete().await?;
        let _ = std::fs::remove_dir(self.names.netns_dir());
        self.change_network(vec![
            netlink::delete_local_route(self.config.services, LOOPBACK, self.node_end()),
            netlink::delete_address(LOOPBACK, self.node_end()),
        ])?;
        self.ledger.lock().clear()?;
        self.restore_forwarding(&rules).await
    }
}
