//! Whether a change does its work, and what it waits for until then.

pub(crate) mod progress;
pub(crate) mod trial;

#[allow(deprecated)]
pub use crate::compat::Progress;
pub use trial::Trial;

use crate::{
    lookup::Pass,
    object::{Kind as _, Object, Pod},
    pod::{self, Status},
    snapshot::Snapshot,
    wording::{Wait, text::Printable},
};
use jiff::Timestamp;
use serde_json::Value;

/// What holds a pod up.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Obstacle {
    /// A sentence that stays the same while the obstacle does.
    pub summary: String,
    /// Whether something failed. Otherwise time may be all that is needed.
    pub is_fault: bool,
}

/// What holds a pod up, as far as its own status tells.
pub fn obstacle(pod: &Value, now: Timestamp) -> Option<Obstacle> {
    let object = Object::decode_value(Pod::NAME, pod);
    let pod = Pod::of(&object)
        .filter(|it| !it.is_deleted() && !it.has_ended() && !it.is_ready() && !it.is_at_rest())?;
    let pull = pod.statuses().find_map(|it| match it.pull() {
        Some((image, progress)) => Some(Wait::pulling(&pod.name, image, progress)),
        None => Some(Wait::pull_failed(&pod.name, it.pull_error()?)),
    });
    let (wait, is_fault) = match pull {
        Some(pull) => (pull, pod.statuses().any(|it| it.pull_error().is_some())),
        None => {
            let (own, _) = Pass::run(&Snapshot::default(), now, None, |it| pod::state(it, pod));
            let has_crashed = pod.crashed().is_some() || pod.outcome().is_some();
            // The evidence of a crash tells its age.
            let reason = own.evidence.into_iter().next().filter(|_| !has_crashed);
            let scheduled = pod.condition("PodScheduled");
            let is_refused =
                scheduled.is_some_and(|it| it.status == "False") && !pod::awaits_only_time(pod);
            let is_fault = has_crashed || is_refused || pod.statuses().any(Status::cannot_start);
            (Wait::pod_state(&pod.name, own.state, reason), is_fault)
        }
    };
    let summary = Printable(&wait.to_string()).to_string();
    Some(Obstacle { summary, is_fault })
}
