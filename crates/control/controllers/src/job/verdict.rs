//! Whether a Job has succeeded or failed. The verdict is first an interim condition, which never
//! changes. It becomes `Complete` or `Failed` when no pod runs any more.

use super::Run;
use crate::pod;
use crate::workload::Step;
use k8s_openapi::api::batch::v1::JobStatus;
use pontoon_api::batch::{Indexes, holds};
use pontoon_types::internal::conditions::time;

const SUCCEEDS: &str = "SuccessCriteriaMet";
const FAILS: &str = "FailureTarget";

pub(super) struct Verdict {
    pub(super) is_success: bool,
    reason: String,
    message: String,
}

impl Verdict {
    pub(super) fn stored(status: &JobStatus) -> Option<Self> {
        let condition = holds(status, SUCCEEDS)
            .or_else(|| holds(status, FAILS))?
            .clone();
        Some(Self {
            is_success: condition.type_ == SUCCEEDS,
            reason: condition.reason.unwrap_or_default(),
            message: condition.message.unwrap_or_default(),
        })
    }

    pub(super) fn failure(reason: &str, message: &str) -> Self {
        Self {
            is_success: false,
            reason: reason.into(),
            message: message.into(),
        }
    }

    fn success(reason: &str, message: &str) -> Self {
        Self {
            is_success: true,
            ..Self::failure(reason, message)
        }
    }
}

impl Run<'_> {
    pub(super) fn judge(&mut self, step: &mut Step<'_>) {
        if self.verdict.is_none() {
            self.verdict = self.failure(step).or_else(|| self.success());
        }
    }

    /// Writes the verdict into the status. `is_quiet` says that all pods have ended and are counted.
    pub(super) fn pronounce(&mut self, step: &mut Step<'_>, is_quiet: bool) {
        let Some(Verdict {
            is_success,
            reason,
            message,
        }) = self.verdict.take()
        else {
            return;
        };
        let (interim, last) = if is_success {
            (SUCCEEDS, "Complete")
        } else {
            (FAILS, "Failed")
        };
        if holds(&self.status, interim).is_none() {
            self.set_condition(step, (interim, "True"), &reason, &message);
        }
        if !is_quiet {
            return;
        }
        self.set_condition(step, (last, "True"), &reason, &message);
        // A Job can finish while it is suspended, and then has no time of its start.
        if self.spec.completions != Some(0) || self.spec.suspend != Some(true) {
            self.status.start_time.get_or_insert(time(step.now));
        }
        if is_success {
            // The clock may have gone back since the start.
            self.status.completion_time = self.status.start_time.clone().max(Some(time(step.now)));
            step.tell("Completed", "Job completed");
        } else {
            step.warn(&reason, message);
        }
    }

    fn failure(&self, step: &mut Step<'_>) -> Option<Verdict> {
        let limit = self.spec.backoff_limit.unwrap_or(6);
        let failures = self.status.failed.unwrap_or(0).saturating_add(self.held);
        let deadline = self
            .status
            .start_time
            .as_ref()
            .zip(self.spec.active_deadline_seconds);
        let lost = self.failed.count();
        let (reason, message) = if failures > limit || self.restarts() >= limit.max(1) {
            (
                "BackoffLimitExceeded",
                "Job has reached the specified backoff limit",
            )
        } else if deadline
            .is_some_and(|(start, seconds)| step.plan.has_waited(start.0, seconds, step.now))
        {
            (
                "DeadlineExceeded",
                "Job was active longer than specified deadline",
            )
        } else if self.spec.max_failed_indexes.is_some_and(|most| lost > most) {
            (
                "MaxFailedIndexesExceeded",
                "Job has exceeded the specified maximal number of failed indexes",
            )
        } else if lost > 0 && Some(lost + self.completed.count()) >= self.spec.completions {
            ("FailedIndexes", "Job has failed indexes")
        } else {
            return None;
        };
        Some(Verdict::failure(reason, message))
    }

    /// Failures that nodes have answered with a restart in the same pod.
    fn restarts(&self) -> i32 {
        let policy = self
            .spec
            .template
            .spec
            .as_ref()
            .and_then(|pod| pod.restart_policy.as_deref());
        let pods = self.active().filter(|_| policy == Some("OnFailure"));
        pods.map(|pod| pod::restarts(&pod.member.pod))
            .fold(0, i32::saturating_add)
    }

    fn success(&self) -> Option<Verdict> {
        let completions = self.spec.completions.unwrap_or(1);
        let succeeded = self.status.succeeded.unwrap_or(0);
        let mut rules = self
            .spec
            .success_policy
            .iter()
            .flat_map(|policy| &policy.rules);
        let met = rules.position(|rule| {
            let named = rule
                .succeeded_indexes
                .as_deref()
                .map(|text| Indexes::stored(Some(text), completions));
            let (done, all) = named.map_or((succeeded, completions), |named| {
                (named.shared(&self.completed), named.count())
            });
            done > 0 && done >= rule.succeeded_count.unwrap_or(all)
        });
        match met {
            Some(at) => Some(Verdict::success(
                "SuccessPolicy",
                &format!("Matched rules at index {at}"),
            )),
            None => (succeeded >= completions && self.active().next().is_none()).then(|| {
                Verdict::success(
                    "CompletionsReached",
                    "Reached expected number of succeeded pods",
                )
            }),
        }
    }
}
