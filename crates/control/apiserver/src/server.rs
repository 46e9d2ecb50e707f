//! The API server put together: one verb layer, its fronts, the nodes' sessions.

use crate::admit::Plugin;
use crate::audit::AuditLog;
use crate::authenticate::oidc::Oidc;
use crate::authorize::Authorizer;
use crate::gates::{Gates, Memory};
use crate::local_server::LocalServer;
use crate::outbound::WebhookClient;
use crate::planner::Planner;
use crate::rest::{Discovery, OpenApi};
use crate::services::{RangeError, ServiceAddresses};
use crate::sessions::Sessions;
use crate::verbs::Verbs;
use futures::future::BoxFuture;
use pontoon_administration::accounts::Accounts;
use pontoon_administration::{LocalAuthorities, Registrar, Settings, authorities};
use pontoon_identity::{Authorities, Revocations};
use pontoon_node_service::{NodeLiveness, NodeService, Others};
use pontoon_state::{Keys, Membership, Replica};
use pontoon_telemetry::{Health, Metrics};
use pontoon_world::World;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio_util::sync::CancellationToken;

/// What an API server is made of.
pub struct Parts {
    /// The store.
    pub replica: Arc<dyn Replica>,
    /// Clock and entropy.
    pub world: World,
    /// Who may do what; [`crate::authorize::BuiltIn`] for the cluster's roles.
    pub authorizer: Arc<dyn Authorizer>,
    /// Admission plug-ins, in order.
    pub plugins: Vec<Arc<dyn Plugin>>,
    /// What foretells the effects of a plan.
    pub planner: Arc<dyn Planner>,
    /// Where services get their addresses, such as `10.96.0.0/16`.
    pub service_cidr: String,
    /// Where nodes get their pod ranges, such as `10.244.0.0/16`: a /24 each.
    pub pod_cidr: String,
    /// Such as `cluster.local`.
    pub cluster_domain: String,
    /// Where pods reach this API server: the endpoint of the `kubernetes` service. `None` leaves it without.
    pub advertise: Option<SocketAddr>,
    /// The other servers; [`pontoon_node_service::Alone`] where there are none.
    pub others: Arc<dyn Others>,
    /// What `/livez` and `/readyz` answer.
    pub health: Health,
    /// What `/metrics` answers.
    pub metrics: Metrics,
    /// The cluster's id, for `Cluster.Status`.
    pub cluster_id: String,
    /// What only the leader knows or can do.
    pub membership: Arc<dyn Membership>,
    /// What stored data is sealed with.
    pub keys: Arc<dyn Keys>,
    /// What certificates for those who join are signed with; without them nobody joins.
    pub authorities: Option<Arc<Authorities>>,
    /// Pontoon's version.
    pub version: String,
}

/// The API server. Cheap to share.
pub struct ApiServer {
    pub(crate) verbs: Arc<Verbs>,
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) oidc: OnceLock<Arc<Oidc>>,
    pub(crate) audit: OnceLock<AuditLog>,
    pub(crate) local: OnceLock<Arc<dyn LocalServer>>,
    pub(crate) nodes: NodeService,
    pub(crate) node_runtime: OnceLock<tokio::runtime::Handle>,
    pub(crate) beside: OnceLock<tonic::service::Routes>,
    /// Whether its background tasks run.
    pub(crate) started: std::sync::Once,
    pub(crate) gates: Arc<Gates>,
    pub(crate) health: Health,
    pub(crate) metrics: Metrics,
    pub(crate) discovery: Discovery,
    pub(crate) openapi: OpenApi,
    pub(crate) cluster_id: String,
    pub(crate) registrar: Registrar,
    pub(crate) version: String,
    pub(crate) advertise: Option<SocketAddr>,
    pub(crate) sessions: Sessions,
    /// Cancelled when the server stops: watches and sessions end.
    pub(crate) stopping: CancellationToken,
    /// What ends the watches that are open now. The first watch sets it.
    pub(crate) watch_end: OnceLock<tokio::sync::watch::Receiver<CancellationToken>>,
}

impl std::fmt::Debug for ApiServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ApiServer")
            .field("cluster", &self.cluster_id)
            .finish_non_exhaustive()
    }
}

impl ApiServer {
    /// Puts the parts together.
    ///
    /// # Errors
    /// [`RangeError`] when a range cannot be used.
    pub fn new(parts: Parts) -> Result<Arc<Self>, RangeError> {
        crate::metrics::describe();
        let addresses = ServiceAddresses::parse(&parts.service_cidr)?;
        let sessions = Sessions::new(&parts.replica.view());
        let stopping = CancellationToken::new();
        let gates = Gates::new(parts.world.clone());
        let registrar = Registrar::new(
            parts.replica.clone(),
            parts.membership,
            parts.keys,
            parts.authorities,
            parts.world.clone(),
            parts.cluster_id.clone(),
            Settings {
                service_cidr: parts.service_cidr,
                pod_cidr: parts.pod_cidr.clone(),
                cluster_domain: parts.cluster_domain.clone(),
            },
        );
        let accounts = Arc::new(Accounts::new(
            parts.replica.clone(),
            parts.world.clone(),
            &parts.cluster_domain,
        ));
        let mut verbs = Verbs::new(
            parts.replica,
            parts.world,
            parts.authorizer,
            parts.plugins,
            addresses,
            parts.planner,
        );
        verbs.pod_network = parts.pod_cidr.parse().ok();
        let verbs = Arc::new(verbs);
        let nodes = NodeService::new(
            verbs.clone(),
            accounts.clone(),
            parts.cluster_domain,
            &parts.pod_cidr,
            parts.others,
            stopping.clone(),
        )?;
        let server = Arc::new(Self {
            verbs,
            accounts,
            oidc: OnceLock::new(),
            audit: OnceLock::new(),
            local: OnceLock::new(),
            nodes,
            node_runtime: OnceLock::new(),
            beside: OnceLock::new(),
            started: std::sync::Once::new(),
            gates,
            health: parts.health,
            metrics: parts.metrics,
            discovery: Discovery::new(),
            openapi: OpenApi::new(),
            cluster_id: parts.cluster_id,
            registrar,
            version: parts.version,
            advertise: parts.advertise,
            sessions,
            stopping,
            watch_end: OnceLock::new(),
        });
        let webhooks = WebhookClient::new(Arc::downgrade(&server));
        server.verbs.webhooks.get_or_init(|| Arc::new(webhooks));
        Ok(server)
    }

    /// Accepts the ID tokens of a provider. Only the first call counts.
    pub fn sign_in_with(&self, oidc: Oidc) {
        self.oidc.get_or_init(|| Arc::new(oidc));
    }

    /// Records the requests that it serves. Only the first call counts.
    pub fn audit_to(&self, log: AuditLog) {
        self.audit.get_or_init(|| log);
    }

    /// Serves the connections of nodes on this runtime, so that other requests do not queue behind
    /// them. Only the first call counts.
    pub fn serve_nodes_on(&self, runtime: tokio::runtime::Handle) {
        self.node_runtime.get_or_init(|| runtime);
    }

    /// Keeps large requests within a part of this much memory. Only the first call counts.
    #[doc(hidden)]
    pub fn limit_memory(&self, bytes: usize) {
        let memory = (self.verbs.memory).get_or_init(|| Arc::new(Memory::new(bytes)));
        self.gates.limit_memory(memory.clone());
    }

    /// Serves `pontoon.v1.Recovery` from this process and disk. Only the first call counts.
    pub fn recover_with(&self, local: Arc<dyn LocalServer>) {
        self.local.get_or_init(|| local);
    }

    /// Takes the authorities from this process and disk, so that they can be replaced. The future
    /// follows replacements until the server ends. Only the first call counts.
    pub fn keep_authorities(
        self: &Arc<Self>,
        local: Arc<dyn LocalAuthorities>,
    ) -> BoxFuture<'static, ()> {
        match self.registrar.local.set(local) {
            Ok(()) => {
                let server = self.clone();
                Box::pin(
                    async move { authorities::keep(&server.registrar, &server.stopping).await },
                )
            }
            Err(_) => Box::pin(async {}),
        }
    }

    /// The verb layer, for what runs in the same process.
    #[must_use]
    pub const fn verbs(&self) -> &Arc<Verbs> {
        &self.verbs
    }

    /// The agents' side of the server: what tells the leader of nodes, and answers other servers.
    #[must_use]
    pub const fn nodes(&self) -> &NodeService {
        &self.nodes
    }

    /// Ends watches, sessions and what the server does by itself, also when it never served a listener.
    pub fn end(&self) {
        self.stopping.cancel();
    }

    /// What is revoked, kept as the records say while a listener is served.
    #[must_use]
    pub fn revocations(&self) -> Revocations {
        self.sessions.revocations()
    }

    /// The cluster's own administration.
    #[must_use]
    pub const fn registrar(&self) -> &Registrar {
        &self.registrar
    }

    /// When each node was last heard of by this server: soft state, for the node-health controller.
    #[must_use]
    pub fn liveness(&self) -> NodeLiveness {
        self.nodes.liveness()
    }
}
