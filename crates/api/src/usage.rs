//! What a node and its pods use. Nodes measure it, and servers keep the last report in memory.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The use of processors and memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Billionths of a core, on average over the report's window.
    pub nanocores: u64,
    /// The working set in bytes.
    pub bytes: u64,
}

/// One measurement of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The end of the window, by the node's clock.
    pub at: Timestamp,
    /// The length of the window in milliseconds.
    pub window_millis: u32,
    /// The whole machine.
    pub node: Usage,
    /// The running containers by name, of each pod by uid.
    pub pods: BTreeMap<String, BTreeMap<String, Usage>>,
}

/// Where reports are read.
pub trait Reports: Send + Sync + 'static {
    /// The last report of a node, unless it is too old to go by.
    fn of(&self, node: &str) -> Option<Arc<Report>>;
}
