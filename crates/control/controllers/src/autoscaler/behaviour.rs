//! How soon and how fast replicas follow a recommendation (KEP-853).

use super::metrics::millis;
use super::ratio::{Tolerance, count};
use jiff::Timestamp;
use k8s_openapi::api::autoscaling::v2::{HPAScalingRules, HorizontalPodAutoscalerSpec as Spec};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Kubernetes' default window for scaling down, in seconds.
const DOWN_WINDOW: i32 = 300;

/// The longest period that a policy may have, in seconds.
const LONGEST_PERIOD: i64 = 1800;

/// Kubernetes' default tolerance, in thousandths.
const TOLERANCE: i128 = 100;

/// The recent past of an autoscaler. Times are Unix seconds, the oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct History {
    /// Each recommendation, with the time from which it held until the next.
    recommended: Vec<(i64, i32)>,
    /// When how many replicas were added; negative for removed ones.
    changes: Vec<(i64, i32)>,
    #[serde(skip)]
    now: i64,
}

/// The rules for scaling up and for scaling down.
fn rules(spec: &Spec) -> [Option<&HPAScalingRules>; 2] {
    spec.behavior.as_ref().map_or([None, None], |it| {
        [it.scale_up.as_ref(), it.scale_down.as_ref()]
    })
}

pub(super) fn tolerance(spec: &Spec) -> Tolerance {
    let given = rules(spec).map(|rules| rules?.tolerance.as_ref().map(millis));
    let [up, down] = given.map(|given| given.unwrap_or(TOLERANCE));
    Tolerance { up, down }
}

impl History {
    pub(super) fn read(text: Option<&str>, now: Timestamp) -> Self {
        let mut history: Self = text
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default();
        let now = now.as_second();
        history.now = now;
        // The clock of another leader may have been ahead.
        for (at, _) in history.recommended.iter_mut().chain(&mut history.changes) {
            *at = now.min(*at);
        }
        history.changes.retain(|(at, _)| *at > now - LONGEST_PERIOD);
        history
    }

    pub(super) fn changed(&mut self, by: i32) {
        self.changes.push((self.now, by));
    }

    /// What is left of a pause after the last change.
    pub(super) fn rest(&self, pause: Duration) -> Option<Duration> {
        let passed = Duration::from_secs(self.now.abs_diff(self.changes.last()?.0));
        pause.checked_sub(passed).filter(|rest| !rest.is_zero())
    }

    /// Notes a recommendation. Gives the replicas that all recommendations in the window agree on.
    pub(super) fn stabilize(&mut self, spec: &Spec, current: i32, wanted: i32) -> i32 {
        if self.recommended.is_empty() {
            self.recommended.push((self.now, current));
        }
        if self
            .recommended
            .last()
            .is_some_and(|(_, last)| *last != wanted)
        {
            self.recommended.push((self.now, wanted));
        }
        let [up, down] = rules(spec).map(|rules| rules?.stabilization_window_seconds);
        let [up, down] = [up.unwrap_or(0), down.unwrap_or(DOWN_WINDOW)].map(|window| {
            let start = self.now - i64::from(window);
            self.recommended
                .iter()
                .rposition(|(since, _)| *since <= start)
                .unwrap_or(0)
        });
        let from = |first: usize| {
            self.recommended[first..]
                .iter()
                .map(|(_, replicas)| *replicas)
        };
        let stable = current
            .max(from(up).fold(wanted, i32::min))
            .min(from(down).fold(wanted, i32::max));
        self.recommended.drain(..up.min(down));
        stable
    }

    /// The replicas that bounds and policies allow, and the reason and message if that is less of a
    /// change.
    pub(super) fn limit(
        &self,
        spec: &Spec,
        current: i32,
        wanted: i32,
    ) -> (i32, Option<(&'static str, &'static str)>) {
        let [up, down] = rules(spec);
        let highest = up.map_or(current.saturating_mul(2).max(4), |up| {
            self.farthest(up, current, 1)
        });
        let lowest = down.map_or(0, |down| self.farthest(down, current, -1));
        let (least, most) = (spec.min_replicas.unwrap_or(1), spec.max_replicas);
        if wanted > highest && highest < most {
            (
                highest,
                Some((
                    "ScaleUpLimit",
                    "the policies for scaling up allow no more at present",
                )),
            )
        } else if wanted > most {
            (
                most,
                Some((
                    "TooManyReplicas",
                    "the metrics ask for more than maxReplicas",
                )),
            )
        } else if wanted < lowest && lowest > least {
            (
                lowest,
                Some((
                    "ScaleDownLimit",
                    "the policies for scaling down allow no more at present",
                )),
            )
        } else if wanted < least {
            (
                least,
                Some((
                    "TooFewReplicas",
                    "the metrics ask for fewer than minReplicas",
                )),
            )
        } else {
            (wanted, None)
        }
    }

    /// How far the policies let the replicas go in a direction, which is 1 or -1.
    fn farthest(&self, rules: &HPAScalingRules, current: i32, direction: i128) -> i32 {
        let steps = rules.policies.iter().flatten().map(|policy| {
            let start = self.now - i64::from(policy.period_seconds);
            let recent = self.changes.iter().filter(|(at, _)| *at > start);
            let moved: i128 = recent.map(|(_, by)| i128::from(*by)).sum();
            let allowed = match policy.type_.as_str() {
                "Pods" => i128::from(policy.value),
                // A share of no replicas would keep a target at zero for ever.
                _ => ((i128::from(current) - moved).max(1) * i128::from(policy.value) + 99) / 100,
            };
            allowed - moved * direction
        });
        let step = match rules.select_policy.as_deref() {
            Some("Disabled") => None,
            Some("Min") => steps.min(),
            _ => steps.max(),
        };
        count(i128::from(current) + step.unwrap_or(0).max(0) * direction)
    }
}
