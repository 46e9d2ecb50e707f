//! Signs of life that nodes give through the API.
//!
//! A Pontoon agent has a session, and [`Liveness`] knows of it. Other nodes (a kubelet,
//! virtual-kubelet, KWOK, a person who writes the status) renew a Lease and write their Ready
//! condition. Both carry times of the node's own clock, so those are only compared with each other:
//! what counts is when this leader saw them change, as in Kubernetes.
//!
//! Soft state of one leadership. At its start every node gets its whole grace again.

use jiff::{SignedDuration, Timestamp};
use pontoon_api::Resource as _;
use pontoon_controllers::Liveness;
use pontoon_controllers::node_health::{Reach, Timing};
use pontoon_controllers::node_leases;
use pontoon_controllers::pods::QUARANTINE;
use pontoon_state::{Change, Object};
use pontoon_world::World;
use pontoon_world::internal::StepDetector;
use serde::Deserialize;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const NODES: &str = k8s_openapi::api::core::v1::Node::RESOURCE;
const LEASES: &str = k8s_openapi::api::coordination::v1::Lease::RESOURCE;

/// When nodes were last heard of, in a session or through the API.
pub(crate) struct Heartbeats {
    sessions: Arc<dyn Liveness>,
    world: World,
    began: Duration,
    clock: StepDetector,
    /// By node, in the world's monotonic time.
    heard: HashMap<Arc<str>, Duration>,
    /// When nodes went, for as long as somebody asks.
    gone: HashMap<Arc<str>, Duration>,
}

impl Heartbeats {
    /// Begins with every node as if it had just been heard of.
    pub(crate) fn new(sessions: Arc<dyn Liveness>, world: World) -> Self {
        let began = world.clock().monotonic();
        Self {
            sessions,
            clock: StepDetector::new(world.clone()),
            world,
            began,
            heard: HashMap::new(),
            gone: HashMap::new(),
        }
    }

    /// Takes in a change, which may be a sign of life.
    pub(crate) fn observe(&mut self, change: &Change) {
        let key = &change.object().key;
        let now = self.world.clock().monotonic();
        let Some(after) = &change.after else {
            if &*key.resource == NODES {
                self.heard.remove(&key.name);
                self.gone
                    .retain(|_, at| now.saturating_sub(*at) <= QUARANTINE);
                self.gone.insert(key.name.clone(), now);
            }
            return;
        };
        let is_sign = match &*key.resource {
            NODES => is_heartbeat(change.before.as_deref(), after),
            LEASES if &*key.namespace == node_leases::NAMESPACE => {
                is_renewal(change.before.as_deref(), after)
            }
            _ => false,
        };
        if is_sign {
            self.heard.insert(key.name.clone(), now);
        }
    }

    /// The time of day at a monotonic time.
    fn time_of(&self, monotonic: Duration) -> Option<Timestamp> {
        let ago = self.world.clock().monotonic().saturating_sub(monotonic);
        let ago = SignedDuration::try_from(ago).ok()?;
        self.world.now().checked_sub(ago).ok()
    }
}

impl Liveness for Heartbeats {
    fn last_heard(&self, node: &str) -> Option<Timestamp> {
        let heard = self.heard.get(node).and_then(|at| self.time_of(*at));
        // `None` is less than any time.
        self.sessions.last_heard(node).max(heard)
    }

    fn last_in_session(&self, node: &str) -> Option<Timestamp> {
        self.sessions.last_heard(node)
    }

    fn leading_since(&self) -> Timestamp {
        let since = self.sessions.leading_since();
        self.time_of(self.began)
            .map_or(since, |began| began.max(since))
    }

    fn clock_steady_since(&self) -> Timestamp {
        let now = self.world.now();
        now.checked_sub(self.clock.steady_for()).unwrap_or(now)
    }

    fn gone_since(&self, node: &str) -> Option<Timestamp> {
        self.gone.get(node).and_then(|at| self.time_of(*at))
    }

    fn testimony(&self, node: &str) -> Vec<(String, Reach)> {
        self.sessions.testimony(node)
    }

    fn timing(&self) -> Timing {
        self.sessions.timing()
    }
}

/// What a Lease says of its last renewal.
#[derive(Deserialize)]
struct Lease {
    #[serde(default)]
    metadata: serde_json::Value,
    #[serde(default)]
    spec: LeaseSpec,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct LeaseSpec {
    renew_time: Option<String>,
}

fn is_renewal(before: Option<&Object>, after: &Object) -> bool {
    let Ok(Lease { metadata, spec }) = after.decode() else {
        return false;
    };
    // The cluster renews the Lease of an agent for a sign of life that has counted already.
    let of_cluster = metadata["annotations"][node_leases::RENEWED].as_str();
    if of_cluster.is_some() && of_cluster == spec.renew_time.as_deref() {
        return false;
    }
    let renewed = |lease: &Object| lease.decode::<Lease>().ok()?.spec.renew_time;
    before.is_none_or(|before| renewed(before) != spec.renew_time)
}

/// The conditions of a node, without the rest of it.
#[derive(Deserialize)]
struct Node {
    #[serde(default)]
    status: NodeStatus,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct NodeStatus {
    conditions: Option<Vec<Condition>>,
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    last_heartbeat_time: Option<String>,
}

fn ready(node: &Object) -> Option<Condition> {
    let conditions = node.decode::<Node>().ok()?.status.conditions?;
    conditions
        .into_iter()
        .find(|condition| condition.kind == "Ready")
}

/// Whether somebody wrote the node's Ready condition anew. The node controller writes it too, but
/// only as Unknown and with the heartbeat that it had.
fn is_heartbeat(before: Option<&Object>, after: &Object) -> bool {
    let Some(before) = before else {
        return true;
    };
    let (before, after) = (ready(before), ready(after));
    let beat = |it: &Option<Condition>| it.as_ref()?.last_heartbeat_time.clone();
    let is_unknown = after
        .as_ref()
        .is_none_or(|condition| condition.status == "Unknown");
    before != after && (!is_unknown || beat(&before) != beat(&after))
}

#[cfg(test)]
mod tests;
