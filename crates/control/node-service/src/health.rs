//! Whether nodes are alive, whom they reach, and whether two machines claim to be one.

mod clones;
mod compat;
mod heartbeat_relay;
pub(crate) mod liveness;
mod paths;
pub(crate) mod testimony;

use crate::connected::Connected;
use crate::others::Others;
use crate::reports::Reporter;
use crate::tunnels::Tunnels;
use liveness::NodeLiveness;
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Health {
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) world: World,
    pub(crate) others: Arc<dyn Others>,
    pub(crate) connected: Connected,
    pub(crate) tunnels: Arc<Tunnels>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) liveness: NodeLiveness,
    /// Whether the leader has not been reached for too long.
    pub(crate) cut_off: watch::Sender<bool>,
    pub(crate) stopping: tokio_util::sync::CancellationToken,
}
