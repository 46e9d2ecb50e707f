//! Keeps the data plane, the name server and the gateway as the cluster wants them, and tests them.

mod address_hook;
mod container_dns;
mod encryption;
pub(crate) mod gateway;
mod nodes;
mod other_nodes;
pub(crate) mod overlap;
pub(crate) mod paths;
mod pod_addresses;
pub(crate) mod policies;
pub mod services;
pub(crate) mod traffic;
pub(crate) mod upkeep;

use crate::cluster::Cluster;
use crate::host::options::Options;
use crate::ledger::Contents;
use encryption::Encryption;
use other_nodes::OtherNodes;
use policies::Policies;
use pontoon_dns::resolv::ResolvConf;
use pontoon_network::dataplane::Dataplane;
use services::{Names, Services};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::task::JoinSet;

pub(crate) struct Network {
    pub(crate) dataplane: Arc<dyn Dataplane>,
    pub(crate) names: Arc<dyn Names>,
    pub(crate) services: Arc<Services>,
    pub(crate) nodes: Arc<nodes::Nodes>,
    pub(crate) others: OtherNodes,
    /// `None` where the data plane cannot enforce them.
    pub(crate) policies: Option<Arc<Policies>>,
    pub(crate) encryption: Encryption,
    cluster: Arc<Cluster>,
    gateway: Option<Arc<parking_lot::Mutex<pontoon_gateway::Supervisor>>>,
    traffic: parking_lot::Mutex<traffic::RouteWindows>,
    local_ingresses: Option<String>,
    address_hook: Option<PathBuf>,
    /// The node's own resolver configuration, as it was when the agent started.
    resolv_conf: Arc<ResolvConf>,
}

impl Network {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        dataplane: Arc<dyn Dataplane>,
        names: Arc<dyn Names>,
        resolv_conf: &str,
        options: &Options,
    ) -> Arc<Self> {
        let services = Services::new(cluster.node.clone(), names.clone()).served_by(&*dataplane);
        Arc::new(Self {
            services: Arc::new(services.hollow(options.hollow_tables.is_some())),
            nodes: Arc::default(),
            others: OtherNodes::default(),
            policies: (dataplane.enforces_policies()).then(|| Policies::follow(&cluster.topics)),
            encryption: Encryption::follow(&cluster.topics),
            gateway: options.gateway.clone(),
            traffic: parking_lot::Mutex::default(),
            local_ingresses: options.local_ingresses.clone(),
            address_hook: options.address_hook.clone(),
            resolv_conf: Arc::new(ResolvConf::parse(resolv_conf)),
            cluster,
            dataplane,
            names,
        })
    }

    /// Starts what pods need, beginning with the ledger's services and nodes.
    pub(crate) fn start(self: &Arc<Self>, kept: &Contents, tasks: &mut JoinSet<()>) {
        container_dns::restore(self, &kept.pods);
        self.services.restore(&kept.services);
        self.nodes.restore(kept.nodes.clone(), &self.cluster.ledger);
        self.services.follow_zone(&self.cluster.topics, tasks);
        self.services
            .follow_external_ips(&self.cluster.topics, tasks);
        services::outside::start(self, tasks);
        pod_addresses::start(self, tasks);
        let (dataplane, world) = (Arc::clone(&self.dataplane), self.cluster.world.clone());
        if let Some(policies) = &self.policies {
            tasks.spawn(Arc::clone(policies).run(Arc::clone(&dataplane)));
        }
        tasks.spawn(Arc::clone(&self.nodes).run(Arc::clone(&dataplane)));
        tasks.spawn(Arc::clone(&self.services).run(dataplane, world));
        tasks.spawn(encryption::run(Arc::clone(self)));
    }

    /// The node's addresses, the first is the `hostIP`.
    pub(crate) fn host_ips(&self) -> Vec<IpAddr> {
        vec![self.dataplane.node_address()]
    }

    /// The same, and the address of an IPv6 node, which pods cannot use.
    pub(crate) fn internal_ips(&self) -> Vec<IpAddr> {
        let mut all = self.host_ips();
        all.extend(self.dataplane.ipv6_address().map(IpAddr::V6));
        all
    }

    /// The node's own resolver configuration at this moment.
    pub(crate) fn node_resolv_conf(&self) -> Arc<ResolvConf> {
        let present = self.names.node_resolv_conf();
        present.unwrap_or_else(|| Arc::clone(&self.resolv_conf))
    }
}
