//! The condition `Suspected` of a node, as other controllers read it.
//!
//! Pods of a suspected node are not changed. Whoever reads them looks at their node, so the end of
//! a suspicion is one write and needs no report of the agent.

use crate::glance::mentions;
use crate::limits::{FLAP_WINDOW, SPARES_KEPT};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{NodeCondition, Pod};
use pontoon_state::{Change, DecodeError, Object, Summary, View};
use serde::Deserialize;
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

#[derive(Deserialize)]
struct Outline {
    status: Conditions,
}

#[derive(Deserialize)]
struct Conditions {
    conditions: Vec<NodeCondition>,
}

struct Stored(Option<Suspicion>);

impl Summary for Stored {
    fn of(node: &Object) -> Result<Self, DecodeError> {
        Ok(Self(Suspicion::of(node)))
    }
}

impl Suspicion {
    /// `None` for a node that was never suspected. That answer costs no parsing.
    pub(crate) fn of(node: &Object) -> Option<Self> {
        if !mentions(node, SUSPECTED) {
            return None;
        }
        let conditions = node.decode::<Outline>().ok()?.status.conditions;
        let found = conditions.into_iter().find(|it| it.type_ == SUSPECTED)?;
        Some(Self {
            holds: found.status == "True",
            since: found
                .last_transition_time
                .map_or(Timestamp::UNIX_EPOCH, |time| time.0),
            flaps: found.reason.as_deref() == Some(FLAPPING),
            answers_since: found.last_heartbeat_time.map(|time| time.0),
            message: found.message.unwrap_or_default(),
        })
    }

    /// That of a pod's node.
    pub(crate) fn of_pod(view: &View, pod: &Object) -> Option<Self> {
        let name = pod.meta.node.as_ref()?;
        let node = view.find(super::RESOURCE, "", name)?;
        view.summary::<Stored>(node).ok()?.0.clone()
    }

    /// How long after its end the spare pods stay.
    pub(crate) const fn spares_kept(&self) -> Duration {
        if self.flaps { FLAP_WINDOW } else { SPARES_KEPT }
    }
}

/// Whether a change of a node begins or ends a suspicion, or removes a node that had one.
pub(crate) fn turns(change: &Change) -> bool {
    let [before, after] = [&change.before, &change.after]
        .map(|node| Suspicion::of(node.as_ref()?).map(|it| (it.holds, it.since)));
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
