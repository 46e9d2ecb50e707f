//! The nodes that have a session with this server.

use parking_lot::Mutex;
use pontoon_wire::internal::node::v1 as wire;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// By the node's name. Only a session adds or removes its entry.
pub(crate) type Connected = Arc<Mutex<HashMap<String, Handle>>>;

/// A node's session, as others reach it.
#[derive(Clone)]
pub(crate) struct Handle {
    pub(crate) down: mpsc::Sender<Result<Box<wire::Down>, tonic::Status>>,
    pub(crate) ended: CancellationToken,
    pub(crate) boot_id: String,
    /// The date of the node's last join or revocation when the session began.
    pub(crate) joined: Option<String>,
    pub(crate) capabilities: wire::Capabilities,
}
