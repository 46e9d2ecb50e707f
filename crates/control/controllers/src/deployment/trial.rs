//! Revisions on trial: a canary, its promotion, and the return to the last good revision.
//!
//! One ReplicaSet is marked as good. Any other template is on trial until all its pods have stayed
//! ready, and then takes over the mark. The good template is never on trial, so a return to it has
//! no canary and cannot be rolled back itself. A set that lost the mark to a newer one gets it back
//! as soon as a person returns to it, so no rollback leads to the revision that they left.
//!
//! A rollback leaves the spec as its author wrote it, or a GitOps tool would apply it again. It marks
//! the ReplicaSet as failed, and [`Revisions`] then has the good set in its place.

use super::error_rate::{Traffic, Verdict};
use super::rollout::resolve;
use super::{Revisions, Rollout, Set};
use crate::clock;
use crate::controller::{Intent, Plan, PlanError};
use crate::limits::ERROR_RATE_WATCH_SECONDS;
use crate::pod;
use crate::workload::count;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::internal::rollout::{FAILED, GOOD};
use pontoon_api::rollout::{Policy, ROLLED_BACK, STANDING, TRIAL};
use pontoon_objects::internal::members::annotate;
use pontoon_state::Object;
use std::sync::Arc;

const PROMOTED: &str = "promoted";
const SUPERSEDED: &str = "superseded";

/// The reasons of the condition while all pods of a canary are available.
const HOLDING: [&str; 2] = ["CanaryWatched", "CanaryAwaitsPromotion"];

/// The reason while a canary fails most of its few requests. The progress deadline runs.
const FAILING: &str = "CanaryFailing";
/// The reason after those errors have left the gateways' window. The next request may still hang.
const RECHECKED: &str = "CanaryRechecked";

/// How far a trial has come.
pub(crate) struct Stage {
    /// The size of the canary, until it is promoted.
    pub(super) canary: Option<i32>,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl Stage {
    /// Whether the rollout stands still on purpose.
    pub(super) fn is_holding(&self) -> bool {
        HOLDING.contains(&self.reason)
    }
}

pub(super) type Pods = [(Arc<Object>, Pod)];

impl Rollout<'_> {
    /// Judges the present template. Gives its stage if it is on trial. If the plan has writes
    /// afterwards, they are all that this step does.
    pub(super) fn try_revision(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
        traffic: &Traffic,
    ) -> Result<Option<Stage>, PlanError> {
        if let Some(retried) = revisions.new.filter(|it| it.has_failed()) {
            plan.edit(&retried.object, |set| {
                annotate(set, STANDING, None);
                annotate(set, ROLLED_BACK, None);
            })?;
            return Ok(None);
        }
        let policy = self.trial_policy();
        let good = self
            .good(revisions)
            .filter(|_| policy.rolls_back || policy.canary.is_some());
        let is_old = |good: &&Set| {
            revisions
                .new
                .is_none_or(|new| new.object.key != good.object.key)
        };
        let Some(good) = good.filter(is_old) else {
            self.mark(plan, good, None)?;
            return Ok(None);
        };
        // `kubectl rollout undo` would take the last of these for the way back.
        let between = good.revision()..revisions.new.map_or(0, Set::revision);
        for set in revisions.old.iter().filter(|it| it.has_failed()) {
            let is_idle = set.actual() == 0 && set.desired() == 0 && !set.object.meta.deleting;
            if is_idle && between.contains(&set.revision()) {
                plan.writes.push(Intent::delete(&set.object));
                return Ok(None);
            }
        }
        let is_superseded = |new: &&Set| new.annotation(STANDING) == Some(SUPERSEDED);
        if let Some(new) = revisions.new.filter(is_superseded) {
            self.mark(plan, Some(new), None)?;
            return Ok(None);
        }
        let revision = self
            .next_revision(revisions)
            .max(revisions.new.map_or(0, Set::revision));
        let pods = revisions
            .new
            .map(|new| self.active_pods(new))
            .transpose()?
            .unwrap_or_default();
        let verdict = self.judge_errors(plan, &policy, traffic, good, revision, &pods)?;
        if !plan.writes.is_empty() {
            return Ok(None);
        }
        let mut promoted = revisions
            .new
            .filter(|new| new.annotation(STANDING) == Some(PROMOTED));
        let has_old = revisions.old.iter().any(|set| set.desired() > 0);
        let asked = policy
            .canary
            .as_ref()
            .filter(|_| has_old && promoted.is_none());
        let canary =
            asked.map(|asked| resolve(Some(asked), self.replicas(), true).min(self.replicas()));
        let size = canary.unwrap_or(self.replicas()).max(1);
        let suspicion = self.suspicion(plan, &verdict).filter(|_| canary.is_some());
        let is_healthy =
            self.ready_for(plan, &pods, policy.healthy_seconds) >= size && suspicion.is_none();
        if let Some(new) = revisions.new.filter(|_| !self.is_paused()) {
            // An old set that returns is judged once it has its new revision.
            if policy.rolls_back
                && new.revision() == revision
                && let Some(why) = self.fault(plan, &policy, new, &pods).or(verdict.failure())
            {
                let back = good.revision();
                let message =
                    format!("revision {revision} was rolled back to revision {back}: {why}");
                plan.edit(&new.object, |set| {
                    annotate(set, STANDING, Some(FAILED));
                    annotate(set, ROLLED_BACK, Some(&message));
                })?;
                plan.warn(self.owner.object, "RolledBack", message);
                return Ok(None);
            }
            if canary.is_none() && is_healthy && self.is_complete(revisions) {
                plan.tell(
                    self.owner.object,
                    "RevisionGood",
                    format!("Revision {revision} stayed healthy"),
                );
                self.mark(plan, Some(new), None)?;
                return Ok(None);
            }
            if canary.is_some()
                && (policy.promoted == Some(revision) || (is_healthy && !policy.is_manual))
            {
                plan.tell(
                    self.owner.object,
                    "CanaryPromoted",
                    format!("Revision {revision} goes to all pods"),
                );
                promoted = Some(new);
            }
        }
        self.mark(plan, Some(good), promoted)?;
        let (available, seconds) = (self.ready_for(plan, &pods, 0), policy.healthy_seconds);
        let limit = policy.max_error_percent;
        let limit = limit.map_or_else(String::new, |it| {
            format!(" and fail at most {it}% of requests")
        });
        let (reason, message) = match canary {
            None if self.replicas() == 0 => return Ok(None),
            None => (
                "Watched",
                format!("all pods must stay ready for {seconds}s{limit}"),
            ),
            Some(_) if available < size => (
                "CanaryStarting",
                format!("{available} of {size} canary pods are available"),
            ),
            Some(_) if policy.is_manual => (
                HOLDING[1],
                "the canary waits for `pontoon rollout promote`".to_owned(),
            ),
            Some(_) if suspicion == Some(FAILING) => (
                FAILING,
                "the canary fails most of its few requests".to_owned(),
            ),
            Some(_) if suspicion.is_some() => (
                RECHECKED,
                format!(
                    "the canary failed requests, and is watched for another {ERROR_RATE_WATCH_SECONDS}s"
                ),
            ),
            Some(_) => (
                HOLDING[0],
                format!("the canary must stay ready for {seconds}s{limit}"),
            ),
        };
        Ok(Some(Stage {
            canary,
            reason,
            message: format!("revision {revision}: {message}"),
        }))
    }

    /// The reason of the condition, if errors keep a canary from its promotion.
    fn suspicion(&self, plan: &mut Plan, verdict: &Verdict) -> Option<&'static str> {
        match verdict {
            Verdict::Acceptable => None,
            Verdict::Suspect | Verdict::Failed(_) => Some(FAILING),
            Verdict::Unknown => {
                let trial = self.condition(TRIAL)?;
                let reason = trial.reason.as_deref()?;
                let since = trial.last_update_time.as_ref()?.0;
                let seconds = i64::from(ERROR_RATE_WATCH_SECONDS);
                let waits = reason == FAILING
                    || (reason == RECHECKED && !plan.has_waited(since, seconds, self.context.now));
                waits.then_some(RECHECKED)
            }
        }
    }

    /// The annotations as they take effect.
    pub(super) fn trial_policy(&self) -> Policy {
        let mut policy = Policy::read(&self.deployment.metadata, &mut Vec::new());
        if !policy.rolls_back {
            policy.max_error_percent = None;
        } else if policy.max_error_percent.is_some() {
            policy.healthy_seconds = policy.healthy_seconds.max(ERROR_RATE_WATCH_SECONDS);
        }
        policy
    }

    /// The marked set. A Deployment that has just asked for trials has none, and trusts what serves.
    fn good<'r>(&self, revisions: &Revisions<'r>) -> Option<&'r Set> {
        let serving = revisions
            .old
            .iter()
            .copied()
            .filter(|set| set.desired() > 0 && set.available() > 0 && !set.has_failed());
        revisions
            .all()
            .find(|set| set.is_good())
            .or_else(|| serving.min_by_key(|set| set.revision()))
            .or(revisions
                .new
                .filter(|_| self.replicas() > 0 && self.is_complete(revisions)))
    }

    /// Gives these two sets their marks, and takes them from all others.
    fn mark(
        &self,
        plan: &mut Plan,
        good: Option<&Set>,
        promoted: Option<&Set>,
    ) -> Result<(), PlanError> {
        for set in &self.sets {
            let is =
                |other: Option<&Set>| other.is_some_and(|other| other.object.key == set.object.key);
            // A set that was left for an older one was undone, and needs a canary again.
            let is_superseded = set.annotation(STANDING) == Some(SUPERSEDED)
                || (set.is_good() && good.is_some_and(|it| it.created() >= set.created()));
            let mark = is(good)
                .then_some(GOOD)
                .or(is(promoted).then_some(PROMOTED))
                .or(is_superseded.then_some(SUPERSEDED))
                .or(set.has_failed().then_some(FAILED));
            if set.annotation(STANDING) != mark {
                plan.edit(&set.object, |set| annotate(set, STANDING, mark))?;
            }
        }
        Ok(())
    }

    /// How many pods are available and have been ready for so long.
    fn ready_for(&self, plan: &mut Plan, pods: &Pods, seconds: i32) -> i32 {
        let (watched, now) = (i64::from(seconds), self.context.now);
        let seconds = seconds.max(self.spec.min_ready_seconds.unwrap_or(0));
        let stage_began = self
            .condition(TRIAL)
            .and_then(|trial| trial.last_update_time.as_ref());
        count(pods.iter().filter(|(_, pod)| {
            let since = pod::readiness_changed(pod);
            // A time in the future must not spare a pod its trial, so the stage's time stands in.
            if watched > 0
                && since.is_some_and(|since| clock::is_ahead(since.0, now))
                && !stage_began.is_some_and(|began| plan.has_waited(began.0, watched, now))
            {
                return false;
            }
            let availability = pod::availability(pod, seconds, now);
            if let pod::Availability::In(wait) = availability {
                plan.look_again(wait);
            }
            availability == pod::Availability::Available
        }))
    }

    /// Why the revision has failed, if it has.
    fn fault(&self, plan: &mut Plan, policy: &Policy, new: &Set, pods: &Pods) -> Option<String> {
        let held_since = self
            .condition(TRIAL)
            .filter(|trial| HOLDING.contains(&trial.reason.as_deref().unwrap_or_default()))
            .and_then(|trial| trial.last_update_time.as_ref())
            // Every new pod would seem older than a time in the future.
            .filter(|held| !clock::is_ahead(held.0, self.context.now))
            .filter(|_| new.annotation(STANDING).is_none());
        for (object, pod) in pods {
            let (name, restarts) = (&object.key.name, pod::restarts(pod));
            if restarts > policy.max_restarts {
                return Some(format!(
                    "pod {name} restarted (restarts: {restarts}, allowed: {})",
                    policy.max_restarts
                ));
            }
            let Some(created) = pod
                .metadata
                .creation_timestamp
                .as_ref()
                .filter(|_| !pod::is_ready(pod))
            else {
                continue;
            };
            let since = pod::readiness_changed(pod);
            if held_since
                .is_some_and(|held| created < held || (created == held && since > Some(held)))
            {
                return Some(format!("canary pod {name} stopped being ready"));
            }
            if let Some(seconds) = policy.ready_seconds
                && plan.has_waited(since.unwrap_or(created).0, seconds.into(), self.context.now)
            {
                return Some(format!("pod {name} was not ready within {seconds}s"));
            }
        }
        self.has_timed_out(new)
            .then(|| "it made no progress within progressDeadlineSeconds".to_owned())
    }
}
