//! What controllers ask of a Node at every change, or of all nodes at once.

use super::silence::AGENT_SILENT;
use super::suspicion::{SUSPECTED, Suspicion};
use k8s_openapi::api::core::v1::{NodeCondition, Taint};
use pontoon_state::{DecodeError, Object, Summary, View};
use pontoon_types::internal::conditions::Conditions as _;
use serde::Deserialize;
use std::sync::Arc;

/// The taint by which a person says that nothing runs on a node any more (KEP-2268).
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

/// The message of the condition Ready while a machine shuts down, from agents as from kubelet. That
/// state has no reason of its own.
const SHUTTING_DOWN: &str = "node is shutting down";

/// The taints of a node, and what its conditions say.
#[derive(Debug, Default)]
pub(crate) struct NodeHealth {
    pub(crate) taints: Vec<Taint>,
    /// The status of the condition Ready. `None` for a node that has never reported.
    pub(crate) ready: Option<String>,
    pub(super) suspicion: Option<Suspicion>,
    /// The condition `DiskUnwritable`, while it is true.
    pub(super) unwritable: Option<Suspicion>,
    /// Whether it has the condition `AgentSilent`.
    pub(super) is_marked_silent: bool,
    /// Whether its agent probes other nodes, if there are any.
    pub(super) probes: bool,
    /// Whether there are. Only then does the agent send signs of life so often that seconds of
    /// silence mean something.
    pub(super) is_watched: bool,
    /// From an orderly shutdown until the node is back, or Unknown.
    pub(super) shutdown: Option<Suspicion>,
}

#[derive(Deserialize)]
struct Node {
    spec: Option<Spec>,
    status: Option<Status>,
}

#[derive(Deserialize)]
struct Spec {
    taints: Option<Vec<Taint>>,
}

#[derive(Deserialize)]
struct Status {
    conditions: Option<Vec<NodeCondition>>,
}

impl Summary for NodeHealth {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let Node { spec, status } = object.decode()?;
        let conditions = status.and_then(|it| it.conditions);
        let condition = |name: &str| conditions.condition(name);
        let probes = condition("PodsUnreachable");
        Ok(Self {
            taints: spec.and_then(|it| it.taints).unwrap_or_default(),
            ready: condition("Ready").map(|it| it.status.clone()),
            suspicion: condition(SUSPECTED).map(Suspicion::read),
            unwritable: condition("DiskUnwritable")
                .map(Suspicion::read)
                .filter(|it| it.holds),
            is_marked_silent: condition(AGENT_SILENT).is_some(),
            probes: probes.is_some(),
            is_watched: probes.is_some_and(|it| it.reason.as_deref() != Some("NoOtherNodes")),
            shutdown: condition("Ready")
                .filter(|it| it.status == "False" && it.message.as_deref() == Some(SHUTTING_DOWN))
                .map(Suspicion::certain),
        })
    }
}

impl NodeHealth {
    /// For questions about other objects than this node. One that cannot be read counts as one that
    /// has never reported. The node controller reports its error.
    pub(crate) fn or_unreported(view: &View, node: &Arc<Object>) -> Arc<Self> {
        view.summary(node).unwrap_or_default()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.ready.as_deref() == Some("True")
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.ready.as_deref() == Some("Unknown")
    }

    pub(super) fn evicts(&self) -> bool {
        self.taints.iter().any(|taint| taint.effect == "NoExecute")
    }

    pub(crate) fn is_out_of_service(&self) -> bool {
        self.taints.iter().any(|taint| taint.key == OUT_OF_SERVICE)
    }
}
