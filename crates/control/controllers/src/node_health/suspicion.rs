//! The condition `Suspected` of a node, as other controllers read it.
//!
//! Pods of a suspected node are not changed. Whoever reads them looks at their node, so the end of
//! a suspicion is one write and needs no report of the agent.

use super::NodeHealth;
use crate::limits::{FLAP_WINDOW, SPARES_KEPT};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{NodeCondition, Pod};
use pontoon_state::{Change, Object, View};
use std::sync::Arc;
use std::time::Duration;

/// The type of the condition.
pub(super) const SUSPECTED: &str = "Suspected";

/// Its reason, true or false, when the node failed again soon after it had returned.
pub(super) const FLAPPING: &str = "Flapping";

/// A node's condition `Suspected`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suspicion {
    pub(crate) holds: bool,
    /// When it began or ended.
    pub(crate) since: Timestamp,
    pub(super) flaps: bool,
    /// Since when a suspected node gives signs of life again.
    pub(super) answers_since: Option<Timestamp>,
    pub(super) message: String,
}

impl Suspicion {
    pub(super) fn read(condition: &NodeCondition) -> Self {
        let since = condition.last_transition_time.as_ref();
        Self {
            holds: condition.status == "True",
            since: since.map_or(Timestamp::UNIX_EPOCH, |time| time.0),
            flaps: condition.reason.as_deref() == Some(FLAPPING),
            answers_since: condition.last_heartbeat_time.as_ref().map(|time| time.0),
            message: condition.message.clone().unwrap_or_default(),
        }
    }

    /// One whose spares are due at once.
    pub(super) fn certain(condition: &NodeCondition) -> Self {
        Self {
            holds: true,
            since: Timestamp::UNIX_EPOCH,
            ..Self::read(condition)
        }
    }

    /// `None` for a node that was never suspected.
    pub(crate) fn of(view: &View, node: &Arc<Object>) -> Option<Self> {
        NodeHealth::or_unreported(view, node).suspicion.clone()
    }

    /// What gives the pods of a node spares. A shutdown and a disk that cannot be written do so too,
    /// but the pods stay in their Services while they are Ready.
    pub(crate) fn for_spares(view: &View, node: &Arc<Object>) -> Option<Self> {
        let health = NodeHealth::or_unreported(view, node);
        health
            .shutdown
            .as_ref()
            .or(health.unwritable.as_ref())
            .or(health.suspicion.as_ref())
            .cloned()
    }

    /// That of a pod's node.
    fn of_pod(view: &View, pod: &Object) -> Option<Self> {
        let name = pod.meta.node.as_ref()?;
        Self::of(view, view.find(super::RESOURCE, "", name)?)
    }

    /// How long after its end the spare pods stay.
    pub(crate) const fn spares_kept(&self) -> Duration {
        if self.flaps { FLAP_WINDOW } else { SPARES_KEPT }
    }
}

/// Whether a change of a node begins or ends a suspicion, or removes a node that had one.
pub(crate) fn turns(change: &Change, view: &View) -> bool {
    let [before, after] = [&change.before, &change.after].map(|node| {
        [Suspicion::of, Suspicion::for_spares]
            .map(|read| read(view, node.as_ref()?).map(|it| (it.holds, it.since)))
    });
    before != after
}

/// Makes the copy of a pod not Ready if its node is suspected.
pub(crate) fn discount(view: &View, object: &Object, pod: &mut Pod) {
    if Suspicion::of_pod(view, object).is_some_and(|suspicion| suspicion.holds)
        && let Some(conditions) = pod.status.as_mut().and_then(|it| it.conditions.as_mut())
    {
        conditions.retain(|condition| condition.type_ != "Ready");
    }
}

/// What is left of a wait. A beginning in the future means that a clock was set, and ends the wait.
pub(crate) fn left(since: Timestamp, wait: Duration, now: Timestamp) -> Option<Duration> {
    let passed = Duration::try_from(now.duration_since(since)).ok()?;
    wait.checked_sub(passed).filter(|left| !left.is_zero())
}
