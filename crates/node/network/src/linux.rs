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

mod api_relay;
mod conntrack;
mod conntrack_limit;
mod denials;
mod encryption;
mod failures;
mod filter;
mod forwarding;
mod guard;
mod journal;
mod keeper;
mod localhost;
mod loopback_dns;
mod mtu;
mod names;
pub(crate) mod netlink;
mod nfnetlink;
mod openings;
mod other_nodes;
pub(crate) mod plumbing;
mod pods;
mod predecessor;
mod prober;
mod programs;
mod remote;
mod rules;
mod startup;
mod sysctls;
mod table;
mod trial;
mod turns;
mod wireguard;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use parking_lot::Mutex;
use pontoon_policy::encryption::Announcement;
use pontoon_types::name::PodUid;

use self::api_relay::ApiRelay;
use self::encryption::{Encryption, Outcome};
use self::failures::Failures;
use self::filter::Filter;
use self::guard::Guard;
use self::journal::Journal;
use self::keeper::{Depth, Keeper};
use self::names::Names;
pub(crate) use self::names::hash;
use self::netlink::Netlink;
use self::openings::{Firewall, Opened, Openings};
use self::plumbing::{LOOPBACK, Plan, failed, refused};
pub(crate) use self::pods::attached_earlier;
use self::pods::{attached_of, host_ports};
use self::programs::Nft;
pub(crate) use self::programs::find as find_program;
use self::remote::{Here, Remotes};
use self::rules::{Fragment, Layout, Owner, Wanted};
use self::sysctls::Sysctl;
use self::table::Table;
use self::turns::Turns;
use crate::dataplane::{
    Attached, Bandwidth, Dataplane, DataplaneError, Description, PodAttachment, RemoteNode,
    ServiceDelta, ServiceKey, ServiceRule, check_limits, within,
};
use crate::dataplane::{Enforced, PolicyDelta};
use crate::encryption::Mesh;
use crate::exposure::{BoundPort, ServiceChange};
use crate::failed_flow::FailedFlow;
use crate::floating::precedence::Precedences;
use crate::floating::{Announcer, Claims};
use crate::ledger::Ledger;
use crate::limits::{NODES_COUNT, PORTS_PER_OBJECT_COUNT, SERVICES_COUNT};
use crate::metrics;
use crate::peer_node::PeerNode;
use crate::ranges::first_host;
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
    failures: tokio::sync::Mutex<Failures>,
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
    /// Unused without root, where `local_ports` has all ports.
    localhost: LocalPorts,
    api_relay: Mutex<ApiRelay>,
}

const LEDGER: &str = "addresses.json";

impl LinuxDataplane {
    /// For a node without root: has node ports, host ports and load balancers answer at 127.0.0.1 of the
    /// machine, for as long as this lives.
    pub fn open_local_ports(&mut self, inside: &Inside) {
        let machine = inside.machine_network.clone();
        self.local_ports = Some(LocalPorts::start(self.node_end(), machine, |_, _| None));
        self.follow_host_ports(&self.ledger.lock());
    }

    fn follow_host_ports(&self, ledger: &Ledger) {
        if let Some(ports) = &self.local_ports {
            ports.change_pods(ledger);
        }
    }

    fn change_network(&self, requests: Vec<netlink::Request>) -> Result<(), DataplaneError> {
        self.node.lock().change(requests).map_err(refused)
    }

    fn node_end(&self) -> Ipv4Addr {
        first_host(self.config.pods)
    }

    async fn change_rules(&self, wanted: Wanted) -> Result<(), DataplaneError> {
        let started = Instant::now();
        let mut table = self.table.lock().await;
        table.change(wanted).await?;
        metrics::rules(started.elapsed(), table.services().count());
        Ok(())
    }
}

#[async_trait]
impl Dataplane for LinuxDataplane {
    async fn attach(&self, pod: &PodAttachment) -> Result<Attached, DataplaneError> {
        self.attach_pod(pod).await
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

    async fn serve_loopback_dns(
        &self,
        uid: &PodUid,
        own_servers: &[IpAddr],
    ) -> Result<(), DataplaneError> {
        let _turn = self.turns.of(uid.as_str()).await;
        let pod = self.attached().into_iter().find(|it| it.uid == *uid);
        let Some(IpAddr::V4(ip)) = pod.map(|it| it.ip) else {
            let detail = "the pod has no address".to_owned();
            return Err(DataplaneError::Config { detail });
        };
        let script = loopback_dns::script(self.config.dns_address, self.node_end(), own_servers);
        loopback_dns::install(
            self.names.netns(uid.as_str()),
            ip,
            script,
            !own_servers.is_empty(),
        )
        .await
    }

    async fn failed_flows(&self) -> Result<Vec<(FailedFlow, u64)>, DataplaneError> {
        let policies = self.filter.lock().await.table();
        self.failures.lock().await.take(policies).await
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

    async fn change_services(&self, mut change: ServiceChange) -> Result<(), DataplaneError> {
        check_limits(change.upsert.iter().map(|(rule, _)| rule))?;
        for (rule, _) in &mut change.upsert {
            self.api_relay.lock().divert(rule, self.node_end());
        }
        if let Some(ports) = &self.local_ports {
            for (_, exposure) in &mut change.upsert {
                exposure.addresses.retain(|it| !it.is_loopback());
            }
            ports.change_services(&change);
        } else {
            self.localhost.change_targets(&change, localhost::targets);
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

    fn held_addresses(&self) -> Vec<IpAddr> {
        self.announcer.held()
    }

    fn unplaced_addresses(&self) -> Vec<IpAddr> {
        self.announcer.unplaced()
    }

    fn set_precedences(&self, precedences: Precedences) {
        self.announcer.set_precedences(precedences);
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
        self.here.underlay().is_some()
    }

    fn ipv6_address(&self) -> Option<Ipv6Addr> {
        self.here.ipv6
    }

    async fn connect_nodes(&self, nodes: Vec<RemoteNode>) -> Result<(), DataplaneError> {
        let nodes = nodes.into_iter().map(PeerNode::from).collect();
        self.connect_peers(nodes).await
    }

    async fn connect_peers(&self, nodes: Vec<PeerNode>) -> Result<(), DataplaneError> {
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
        // Another program's firewall must not keep our ranges taken, so its error comes last.
        let closed = self.openings.close(&self.nft).await;
        self.localhost.change_services(&ServiceChange::default());
        *self.api_relay.lock() = ApiRelay::default();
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
        self.failures.lock().await.delete().await?;
        self.guard.lock().await.delete().await?;
        let _ = std::fs::remove_dir(self.names.netns_dir());
        self.change_network(vec![
            netlink::delete_local_route(self.config.services, LOOPBACK, self.node_end()),
            netlink::delete_address(LOOPBACK, self.node_end()),
        ])?;
        self.ledger.lock().clear()?;
        self.restore_forwarding(&rules).await.and(closed)
    }
}
