//! The annotation by which an idle Deployment sleeps, and the condition that holds its state (ADR 40).

mod compat;
mod conditions;
#[doc(hidden)]
pub mod internal {
    pub use super::conditions::{read_state, write_state};
}

use crate::duration;
use crate::limits::SLEEP_AFTER_SECONDS;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DeploymentCondition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// On a Deployment: after how long without a request it has no pods, such as `10m`.
pub const SLEEP_AFTER: &str = "pontoon/sleep-after";

/// The type of the Deployment's condition. It is true during sleep.
pub const CONDITION: &str = "Sleeping";

/// In a Node's `declaredFeatures`: its gateway holds requests and wakes Deployments.
pub const NODE_WAKES: &str = "WakeOnRequest";

/// In a Node's `declaredFeatures`: it never runs a gateway.
pub const NODE_WITHOUT_GATEWAY: &str = "WithoutGateway";

/// Where a Deployment is between running and sleeping.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// A rollout is under way, or pods are missing.
    Progressing,
    /// It runs, and was in use at [`State::since`] or later.
    Awake,
    /// It must not sleep, for the reason in this sentence.
    CannotSleep(String),
    /// These nodes have not confirmed yet that it is idle.
    Asking(Vec<String>),
    /// It is asked for no pods.
    Asleep,
    /// No pod is ready yet after sleep.
    Waking,
}

/// What the condition says.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct State {
    /// Its reason and message.
    pub stage: Stage,
    /// Unix time in seconds. It also tells one round of [`Stage::Asking`] from the next.
    pub since: i64,
}

/// Reads the value of [`SLEEP_AFTER`] as seconds.
///
/// # Errors
/// What is wrong, for the author.
pub fn seconds(text: &str) -> Result<u32, &'static str> {
    duration::parse(text)
        .and_then(|it| u32::try_from(it.as_secs()).ok())
        .filter(|it| (1..=SLEEP_AFTER_SECONDS).contains(it))
        .ok_or("must be a duration from 1s to 720h, such as 10m")
}

impl State {
    /// `since` is Unix time in seconds.
    #[must_use]
    pub const fn new(stage: Stage, since: i64) -> Self {
        Self { stage, since }
    }

    /// `None` for a condition of another type, or with an unknown reason.
    #[must_use]
    pub fn read(condition: &DeploymentCondition) -> Option<Self> {
        let message = condition.message.as_deref().unwrap_or_default();
        let reason = condition.reason.as_deref();
        let stage = match reason.filter(|_| condition.type_ == CONDITION)? {
            "Progressing" => Stage::Progressing,
            "Awake" => Stage::Awake,
            "CannotSleep" => Stage::CannotSleep(message.to_owned()),
            "Asking" => Stage::Asking(compat::nodes_in_message(message)?),
            "Asleep" => Stage::Asleep,
            "Waking" => Stage::Waking,
            _ => return None,
        };
        Some(Self::new(
            stage,
            condition.last_update_time.as_ref()?.0.as_second(),
        ))
    }

    /// The form in which it is stored.
    #[must_use]
    pub fn condition(&self) -> DeploymentCondition {
        let (reason, message) = match &self.stage {
            Stage::Progressing => (
                "Progressing",
                "It stays awake until it is rolled out.".to_owned(),
            ),
            Stage::Awake => (
                "Awake",
                "It sleeps when no request comes for a while.".to_owned(),
            ),
            Stage::CannotSleep(why) => ("CannotSleep", why.clone()),
            Stage::Asking(nodes) => ("Asking", compat::asking_message(nodes)),
            Stage::Asleep => ("Asleep", "The next request wakes it.".to_owned()),
            Stage::Waking => (
                "Waking",
                "Requests are held until a pod is ready.".to_owned(),
            ),
        };
        let since = Timestamp::from_second(self.since).ok().map(Time);
        let status = if self.stage == Stage::Asleep {
            "True"
        } else {
            "False"
        };
        DeploymentCondition {
            type_: CONDITION.to_owned(),
            status: status.to_owned(),
            reason: Some(reason.to_owned()),
            message: Some(message),
            last_transition_time: since.clone(),
            last_update_time: since,
        }
    }

    /// The state after a node has confirmed in `round` that the Deployment is idle, if it changes.
    #[must_use]
    pub fn confirmed(&self, node: &str, round: i64) -> Option<Self> {
        let Stage::Asking(nodes) = &self.stage else {
            return None;
        };
        let left: Vec<String> = nodes.iter().filter(|it| *it != node).cloned().collect();
        let counts = round == self.since && left.len() < nodes.len();
        counts.then(|| Self::new(Stage::Asking(left), round))
    }

    /// The state after a node has told of a request at the time `at`, if it changes.
    #[must_use]
    pub fn used(&self, at: i64, after_seconds: u32) -> Option<Self> {
        match self.stage {
            Stage::Asking(_) => {
                // The next round must get another time, also if clocks differ.
                let earliest = self.since - i64::from(after_seconds) + 1;
                Some(Self::new(Stage::Awake, at.max(earliest)))
            }
            Stage::Asleep => Some(Self::new(Stage::Waking, at)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_counts_only_for_its_node_and_round() {
        let asking = State::new(Stage::Asking(vec!["a".into()]), 100);
        assert_eq!(asking.confirmed("a", 99), None);
        assert_eq!(asking.confirmed("b", 100), None);
        let done = State::new(Stage::Asking(Vec::new()), 100);
        assert_eq!(asking.confirmed("a", 100), Some(done.clone()));
        assert_eq!(State::read(&done.condition()), Some(done));
        assert_eq!(asking.used(0, 10), Some(State::new(Stage::Awake, 91)));
    }

    #[test]
    fn a_duration_needs_a_unit_and_has_bounds() {
        assert_eq!(seconds("1h30m"), Ok(5400));
        for text in ["", "10", "0s", "500ms", "-1m", "721h", "true"] {
            assert!(seconds(text).is_err(), "{text}");
        }
    }
}
