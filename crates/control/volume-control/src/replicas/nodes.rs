//! What decisions about replicas read of a Node.

use k8s_openapi::api::core::v1::{Node, Taint};
use pontoon_administration::internal::is_of_join;
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_objects::internal::readable;
use pontoon_objects::internal::replication::is_capable;
use pontoon_state::records::{Record as _, Revocation};
use pontoon_state::{DecodeError, Object, Summary, View};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Default, PartialEq)]
pub(super) struct NodeState {
    /// It is Ready and not suspected.
    pub(super) is_healthy: bool,
    /// Its agent is not heard. One that shuts its node down still follows orders.
    pub(super) is_silent: bool,
    pub(super) is_capable: bool,
    pub(super) is_cordoned: bool,
    pub(super) labels: BTreeMap<Arc<str>, Arc<str>>,
    pub(super) taints: Vec<Taint>,
}

impl Summary for NodeState {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let node: Node = object.content()?;
        let is_healthy = node.is_true("Ready") && !node.is_true("Suspected");
        let is_silent = node.has_status("Ready", "Unknown") || node.is_true("AgentSilent");
        let spec = node.spec.unwrap_or_default();
        Ok(Self {
            is_healthy,
            is_silent,
            is_capable: is_capable(object),
            is_cordoned: spec.unschedulable == Some(true),
            labels: object.meta.labels.clone(),
            taints: spec.taints.unwrap_or_default(),
        })
    }
}

impl NodeState {
    /// A missing node is unhealthy.
    pub(super) fn get(view: &View, name: &str) -> Arc<Self> {
        let node = view.of::<Node>().find("", name);
        node.and_then(|it| readable(it.summary()))
            .unwrap_or_default()
    }

    pub(super) const fn is_open(&self) -> bool {
        self.is_healthy && self.is_capable && !self.is_cordoned
    }

    pub(super) fn zone(&self) -> Option<Arc<str>> {
        self.labels.get("topology.kubernetes.io/zone").cloned()
    }
}

/// Whether an administrator has deleted or revoked the node.
pub(super) fn is_gone(view: &View, name: &str) -> bool {
    let is_revoked =
        || Revocation::find(view, &format!("node/{name}")).is_some_and(|it| !is_of_join(&it.0));
    view.of::<Node>().find("", name).is_none()
        || (!NodeState::get(view, name).is_healthy && is_revoked())
}
