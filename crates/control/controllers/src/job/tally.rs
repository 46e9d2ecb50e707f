//! Counting the pods that have ended.

use super::attempt::{Action, Attempt, Outcome};
use super::{Run, TRACKING, Verdict};
use crate::controller::PlanError;
use crate::garbage_collector::{has_finalizer, without_finalizer};
use crate::workload::{Step, nonzero};
use pontoon_api::batch;
use std::collections::BTreeSet;

impl Run<'_> {
    /// Counts ended pods and removes their finalizers. False when some are left to the next plan.
    pub(super) fn tally(&mut self, step: &mut Step<'_>) -> Result<bool, PlanError> {
        let retried: BTreeSet<i32> = self.active().filter_map(|pod| pod.index).collect();
        let pods = self.pods.iter();
        let ended = pods.filter(|pod| {
            pod.outcome != Outcome::Open && has_finalizer(&pod.member.object, TRACKING)
        });
        ended.clone().for_each(|pod| self.take_outcome(pod));
        let is_indexed = batch::is_indexed(self.spec);
        let mut succeeded = self.status.succeeded.unwrap_or(0);
        let mut failed = self.status.failed.unwrap_or(0);
        let mut is_counted = true;
        for pod in ended {
            let fails = matches!(&pod.outcome, Outcome::Failed(action) if *action != Action::Ignore)
                && (pod.index.is_some() || !is_indexed);
            // Only pods know how often their index failed, so one stays until it has a successor.
            let is_held = matches!(pod.outcome, Outcome::Failed(_))
                && self.spec.backoff_limit_per_index.is_some()
                && self.verdict.is_none()
                && pod
                    .index
                    .is_some_and(|index| self.is_open(index) && !retried.contains(&index));
            if is_held {
                self.held += i32::from(fails);
            } else if step.has_room_for(&pod.member.object) {
                step.plan
                    .writes
                    .push(without_finalizer(&pod.member.object, TRACKING)?);
                succeeded = succeeded.saturating_add((pod.outcome == Outcome::Succeeded).into());
                failed = failed.saturating_add(fails.into());
            } else {
                is_counted = false;
            }
        }
        self.status.succeeded = nonzero(if is_indexed {
            self.completed.count()
        } else {
            succeeded
        });
        self.status.failed = nonzero(failed);
        self.status.completed_indexes =
            Some(self.completed.to_string()).filter(|text| !text.is_empty());
        self.status.failed_indexes = self
            .spec
            .backoff_limit_per_index
            .map(|_| self.failed.to_string());
        Ok(is_counted)
    }

    /// What a pod's end decides about its index or the Job. It may be taken more than once.
    fn take_outcome(&mut self, pod: &Attempt) {
        let is_spent = self
            .spec
            .backoff_limit_per_index
            .is_some_and(|limit| pod.failures().0 > limit);
        match (&pod.outcome, pod.index.filter(|index| self.is_open(*index))) {
            (Outcome::Failed(Action::FailJob(why)), _) => {
                self.verdict
                    .get_or_insert_with(|| Verdict::failure("PodFailurePolicy", why));
            }
            (Outcome::Succeeded, Some(index)) => self.completed.insert(index),
            (Outcome::Failed(action), Some(index)) if is_spent || *action == Action::FailIndex => {
                self.failed.insert(index)
            }
            _ => {}
        }
    }
}
