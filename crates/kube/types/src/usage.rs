//! What a node and its pods use. Nodes measure it, and servers keep the last report in memory.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub mod kept;

/// The group in which an adapter serves metrics of objects.
pub const CUSTOM: &str = "custom.metrics.k8s.io";
/// The group in which an adapter serves metrics from outside the cluster.
pub const EXTERNAL: &str = "external.metrics.k8s.io";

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

impl Report {
    /// The NodeMetrics with this metadata.
    #[must_use]
    pub fn node_metrics(&self, metadata: Value) -> Value {
        self.object("NodeMetrics", metadata, "usage", resources(self.node))
    }

    /// The PodMetrics with this metadata, if the pod with this uid was measured.
    #[must_use]
    pub fn pod_metrics(&self, uid: &str, metadata: Value) -> Option<Value> {
        let containers = self.pods.get(uid)?.iter();
        let containers =
            containers.map(|(name, usage)| json!({"name": name, "usage": resources(*usage)}));
        Some(self.object("PodMetrics", metadata, "containers", containers.collect()))
    }

    fn object(&self, kind: &str, mut metadata: Value, field: &str, usage: Value) -> Value {
        let at = format!("{:.0}", self.at);
        metadata["creationTimestamp"] = at.as_str().into();
        let window = format!(
            "{}.{:03}s",
            self.window_millis / 1000,
            self.window_millis % 1000
        );
        json!({
            "kind": kind, "apiVersion": "metrics.k8s.io/v1beta1", "metadata": metadata,
            "timestamp": at, "window": window, field: usage,
        })
    }
}

fn resources(usage: Usage) -> Value {
    json!({"cpu": format!("{}n", usage.nanocores), "memory": format!("{}Ki", usage.bytes >> 10)})
}

/// A question to the adapter of a group.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Query {
    /// [`CUSTOM`] or [`EXTERNAL`].
    pub group: &'static str,
    /// The segments of the path after the version.
    pub path: Vec<String>,
    /// The parameters, with their values.
    pub selectors: Vec<(&'static str, String)>,
}

/// An adapter's values in thousandths, by the name of their object. External ones have no object,
/// and their sum is under the empty name.
pub type Values = Arc<BTreeMap<String, i64>>;

/// Where reports are read.
pub trait Reports: Send + Sync + 'static {
    /// The last report of a node, unless it is too old to go by.
    fn of(&self, node: &str) -> Option<Arc<Report>>;

    /// An adapter's recent answer, or why it gave none. It never waits: without a recent answer it
    /// sends the question and gives `None`.
    fn ask(&self, query: &Query) -> Option<Result<Values, String>>;
}
