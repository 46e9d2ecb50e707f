//! Joins the subjects of this crate, serves them over gRPC, and implements the ports of the crates
//! that reach nodes.

mod compat;
pub(crate) mod front;
pub(crate) mod images;
mod past;
pub(crate) mod prefetch;
mod relay;
pub(crate) mod streams;
mod transfer;
pub(crate) mod volumes;

use crate::connected::Connected;
use crate::dispatcher::Dispatcher;
use crate::health::{Health, liveness::NodeLiveness};
use crate::host::Host;
use crate::others::Others;
use crate::past::Past;
use crate::reports::{Reporter, ipam::PodRanges};
use crate::session::{Incoming, Receiver, Sessions};
use crate::tunnels::Tunnels;
use crate::usage::UsageRelay;
use crate::{limits, metrics};
use futures::future::BoxFuture;
use pontoon_administration::accounts::Accounts;
use pontoon_identity::places::{Holder, Places};
use pontoon_objects::services::RangeError;
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status};

/// The agents' side of the server. A clone shares it.
#[derive(Clone)]
pub struct NodeService {
    inner: Arc<Inner>,
    /// Whom the tunnels count for that this copy opens.
    holder: Holder,
}

struct Inner {
    replica: Arc<dyn Replica>,
    world: World,
    connected: Connected,
    tunnels: Arc<Tunnels>,
    reporter: Arc<Reporter>,
    health: Arc<Health>,
    usage: Arc<UsageRelay>,
    sessions: Arc<Sessions>,
    past: Past,
    stopping: CancellationToken,
}

impl std::fmt::Debug for NodeService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeService")
            .field("sessions", &self.inner.connected.lock().len())
            .finish_non_exhaustive()
    }
}

impl NodeService {
    /// It starts no task.
    ///
    /// # Errors
    /// [`RangeError`] when the pods' network holds no node.
    pub fn new(
        host: Arc<dyn Host>,
        accounts: Arc<Accounts>,
        cluster_domain: String,
        pod_cidr: &str,
        others: Arc<dyn Others>,
        stopping: CancellationToken,
    ) -> Result<Self, RangeError> {
        metrics::describe();
        let ranges = PodRanges::parse(pod_cidr)?;
        let (replica, world, holder) = (host.replica(), host.world(), Holder::system(""));
        let connected = Connected::default();
        let tunnels = Tunnels::new(
            host.clone(),
            others.clone(),
            connected.clone(),
            stopping.clone(),
        );
        let reporter = Reporter::new(
            host.clone(),
            others.clone(),
            connected.clone(),
            accounts,
            ranges,
        );
        let (tunnels, reporter) = (Arc::new(tunnels), Arc::new(reporter));
        let health = Arc::new(Health {
            replica: replica.clone(),
            world: world.clone(),
            others: others.clone(),
            connected: connected.clone(),
            tunnels: tunnels.clone(),
            reporter: reporter.clone(),
            liveness: NodeLiveness::default(),
            cut_off: watch::Sender::new(false),
            stopping: stopping.clone(),
        });
        let usage = Arc::new(UsageRelay {
            usage: host.usage(),
            replica: replica.clone(),
            world: world.clone(),
            others: others.clone(),
        });
        let sessions = Arc::new(Sessions {
            replica: replica.clone(),
            world: world.clone(),
            others,
            addresses: host.addresses(),
            cluster_domain,
            connected: connected.clone(),
            reporter: reporter.clone(),
            health: health.clone(),
            usage: usage.clone(),
            dispatcher: Dispatcher::new(replica.clone(), stopping.clone()),
            settled: Arc::default(),
            starting_sessions: Semaphore::new(limits::STARTING_SESSIONS),
            sending_sessions: Semaphore::new(limits::SENDING_SESSIONS),
            stopping: stopping.clone(),
        });
        let past = Past {
            usage: host.usage(),
            host,
            replica: replica.clone(),
            world: world.clone(),
            tunnels: tunnels.clone(),
            questions: Arc::new(Places::new("searches", limits::PAST_QUESTIONS)),
            holder,
        };
        let inner = Arc::new(Inner {
            replica,
            world,
            connected,
            tunnels,
            reporter,
            health,
            usage,
            sessions,
            past,
            stopping,
        });
        Ok(Self { inner, holder })
    }

    /// The same, with tunnels that count for `holder`.
    pub fn held_by(&self, holder: Holder) -> Self {
        Self {
            inner: self.inner.clone(),
            holder,
        }
    }

    /// The same, with tunnels that count for a user.
    pub fn used_by(&self, identity: &pontoon_identity::Identity) -> Self {
        self.held_by(Holder::of(identity))
    }

    /// When each node was last heard of.
    pub fn liveness(&self) -> NodeLiveness {
        self.inner.health.liveness.clone()
    }

    /// How long the acknowledgement of a status may wait for another message to its node. It grows with
    /// the number of sessions, as the pause between rounds does.
    #[must_use]
    pub fn ack_delay(&self) -> std::time::Duration {
        let sessions = u32::try_from(self.inner.connected.lock().len()).unwrap_or(u32::MAX);
        let many = sessions.saturating_sub(limits::SESSIONS_ACKED_AT_ONCE);
        limits::ACK_DELAY.min(limits::ROUND_PAUSE_PER_SESSION * many)
    }

    /// Tells the leader which nodes are heard of, for as long as the server runs.
    pub async fn tell_leader(self) {
        self.inner.health.tell_leader().await;
    }

    /// Passes reports of usage on to the other servers, for as long as this one runs.
    pub async fn share_usage(self) {
        let Inner {
            usage, stopping, ..
        } = &*self.inner;
        stopping.run_until_cancelled(usage.run()).await;
    }

    /// Gives a silent node's Ready condition this cause. The agent's next report replaces it.
    #[doc(hidden)]
    pub async fn report_refused_renewal(&self, node: &str, why: &str) {
        self.inner.reporter.report_refused_renewal(node, why).await;
    }
}

/// Begins a session. Its messages are boxed: a channel keeps room for some dozens, in each session.
///
/// # Errors
/// When the caller is no node, its Hello is wrong, or its Node cannot be written.
pub fn open_session(
    service: &NodeService,
    request: Request<Incoming>,
) -> BoxFuture<'_, Result<Receiver, Status>> {
    Box::pin(service.inner.sessions.greet(request))
}
