//! What a Deployment says of itself: counts, and the conditions Available and Progressing.

use super::trial::Stage;
use super::{REVISION, Revisions, Rollout, Set};
use crate::clock;
use crate::controller::{Intent, Plan, PlanError};
use crate::replica_set::REPLICA_FAILURE;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::{DeploymentCondition, DeploymentStatus};
use pontoon_api::internal::rollout::AWAITING_IMAGES;
use pontoon_api::rollout::{ROLLED_BACK, TRIAL};
use pontoon_api::volume::annotation;
use pontoon_objects::internal::members::annotate;
use pontoon_types::internal::conditions::{self, Conditions as _, time};

const PROGRESSING: &str = "Progressing";
const AVAILABLE: &str = "Available";
const CREATED: &str = "NewReplicaSetCreated";
const HELD: &str = "CanaryAvailable";
const TIMED_OUT: &str = "ProgressDeadlineExceeded";

impl Rollout<'_> {
    /// Writes the status if it is not as it should be. The revision's annotation goes with it: written with the object, it
    /// would count as a change of what is asked for, and raise the generation.
    pub(crate) fn write_status(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
        stage: Option<&Stage>,
    ) -> Result<(), PlanError> {
        let before = self.deployment.status.clone().unwrap_or_default();
        let mut status = self.counts(revisions, &before);
        let all = before.conditions.clone().unwrap_or_default();
        let now = self.context.now;
        let mut conditions = Conditions { all, now };
        conditions.restart_future_waits();
        if let Some(new) = revisions.new.filter(|_| conditions.all.is_empty()) {
            let message = format!("Created new replica set \"{}\"", new.object.key.name);
            conditions.set((PROGRESSING, "True", CREATED), message, true);
        }
        self.set_available(&mut conditions, &status);
        let rollback = revisions
            .failed
            .map(|it| it.annotation(ROLLED_BACK).unwrap_or_default());
        if let Some(message) = rollback {
            // This is the one reason that kubectl, Helm, Argo CD and Flux take for a failure.
            conditions.report((PROGRESSING, "False", TIMED_OUT), message.to_owned());
        } else if stage.is_some_and(Stage::is_holding) && !self.is_paused() {
            let message = "The deadline does not run while the canary is available.".to_owned();
            conditions.set((PROGRESSING, "True", HELD), message, false);
        } else {
            self.set_progressing(plan, &mut conditions, &status, &before, revisions);
        }
        match stage {
            None => conditions.remove(TRIAL),
            Some(Stage {
                reason, message, ..
            }) => {
                let told = self
                    .condition(TRIAL)
                    .and_then(|trial| trial.message.as_ref());
                conditions.set(
                    (TRIAL, "True", reason),
                    message.clone(),
                    told != Some(message),
                );
            }
        }
        self.set_failure(&mut conditions, revisions);
        self.set_awaiting_images(&mut conditions, revisions);
        let is_settled = stage.is_none() && self.is_complete(revisions);
        self.set_sleeping(plan, &mut conditions.all, revisions, is_settled)?;
        status.conditions = Some(conditions.all);
        let revision = self.unwritten_revision(revisions);
        // A released server has put the good template into the spec, and left its note.
        let told = annotation(&self.deployment.metadata, ROLLED_BACK);
        let note = rollback
            .or(told.filter(|_| revision.is_none() && revisions.new.is_some_and(Set::is_good)));
        if status != before || revision.is_some() || note != told {
            let mut value: serde_json::Value = self.owner.object.content()?;
            value["status"] = serde_json::to_value(status)?;
            if let Some(revision) = revision {
                value["metadata"]["annotations"][REVISION] = revision.into();
            }
            annotate(&mut value, ROLLED_BACK, note);
            plan.writes
                .push(Intent::update_status(self.owner.object, value));
        }
        Ok(())
    }

    /// A condition as it is stored.
    pub(super) fn condition(&self, kind: &str) -> Option<&DeploymentCondition> {
        self.deployment.condition(kind)
    }

    /// Whether the rollout to this set has passed its deadline.
    pub(super) fn has_timed_out(&self, new: &Set) -> bool {
        let reason = self
            .condition(PROGRESSING)
            .and_then(|it| it.reason.as_deref());
        // A leader of 0.2.0 starts a revision first, and its deadline only with the next status.
        let reported = annotation(&self.deployment.metadata, REVISION);
        reason == Some(TIMED_OUT) && reported.is_none_or(|it| new.annotation(REVISION) == Some(it))
    }

    /// Starts the deadline anew, in the plan that makes a set the newest revision. So the condition
    /// Progressing is always about that revision.
    pub(super) fn restart_deadline(&self, plan: &mut Plan, name: &str) -> Result<(), PlanError> {
        if let Some(before) = self.condition(PROGRESSING).filter(|_| !self.is_paused()) {
            let (all, now) = (vec![before.clone()], self.context.now);
            let mut conditions = Conditions { all, now };
            set_updated(&mut conditions, name);
            plan.set_condition(self.owner.object, serde_json::to_value(&conditions.all[0])?);
        }
        Ok(())
    }

    fn counts(&self, revisions: &Revisions<'_>, before: &DeploymentStatus) -> DeploymentStatus {
        let sum = |count: fn(&Set) -> i32| revisions.all().map(count).sum::<i32>();
        let some = |count: i32| (count > 0).then_some(count);
        let updated = revisions.present().map_or(0, Set::actual);
        let actual = [
            sum(Set::actual),
            updated,
            sum(Set::ready),
            sum(Set::available),
        ];
        // Deployment tools wait until the counts reach `spec.replicas`. So sleep leaves them as they
        // were when it began, with all pods available.
        let [replicas, updated, ready, available] = match self.spec.replicas.unwrap_or(1) {
            all if self.is_asleep() && revisions.failed.is_some() => [all, 0, all, all],
            all if self.is_asleep() => [all; 4],
            _ => actual,
        };
        DeploymentStatus {
            observed_generation: self.deployment.metadata.generation,
            replicas: some(replicas),
            updated_replicas: some(updated),
            ready_replicas: some(ready),
            available_replicas: some(available),
            unavailable_replicas: some(sum(Set::desired) - available),
            collision_count: before.collision_count,
            terminating_replicas: Some(sum(Set::terminating)),
            conditions: None,
        }
    }

    fn set_available(&self, conditions: &mut Conditions, status: &DeploymentStatus) {
        let enough =
            status.available_replicas.unwrap_or(0) >= self.replicas() - self.max_unavailable();
        let (truth, reason, message) = if enough {
            (
                "True",
                "MinimumReplicasAvailable",
                "Deployment has minimum availability.",
            )
        } else {
            (
                "False",
                "MinimumReplicasUnavailable",
                "Deployment does not have minimum availability.",
            )
        };
        conditions.set((AVAILABLE, truth, reason), message.to_owned(), false);
    }

    fn set_awaiting_images(&self, conditions: &mut Conditions, revisions: &Revisions<'_>) {
        let Some((reason, message)) = self.missing_images(revisions) else {
            return conditions.remove(AWAITING_IMAGES);
        };
        conditions.report((AWAITING_IMAGES, "True", reason), message);
    }

    /// Hands on why a ReplicaSet can make no pods: the new one's reason first.
    fn set_failure(&self, conditions: &mut Conditions, revisions: &Revisions<'_>) {
        let sets = revisions
            .new
            .into_iter()
            .chain(revisions.old.iter().copied());
        let failure = sets
            .filter_map(|set| set.set.status.as_ref()?.conditions.as_ref())
            .flatten()
            .find(|condition| condition.type_ == REPLICA_FAILURE);
        let Some(failure) = failure else {
            conditions.remove(REPLICA_FAILURE);
            return;
        };
        let message = failure.message.clone().unwrap_or_default();
        let reason = failure.reason.as_deref().unwrap_or_default();
        conditions.report((REPLICA_FAILURE, &failure.status, reason), message);
    }

    fn set_progressing(
        &self,
        plan: &mut Plan,
        conditions: &mut Conditions,
        status: &DeploymentStatus,
        before: &DeploymentStatus,
        revisions: &Revisions<'_>,
    ) {
        let found = conditions.all.condition(PROGRESSING).cloned();
        let was = found.as_ref().and_then(|it| it.reason.as_deref());
        let was = was.unwrap_or_default();
        if self.is_paused() {
            if was != "DeploymentPaused" {
                conditions.set(
                    (PROGRESSING, "Unknown", "DeploymentPaused"),
                    "Deployment is paused".into(),
                    true,
                );
            }
            return;
        }
        let Some(deadline) = self
            .spec
            .progress_deadline_seconds
            .filter(|deadline| *deadline < i32::MAX)
        else {
            conditions.remove(PROGRESSING);
            return;
        };
        let name = revisions.new.map_or_else(
            || self.owner.object.key.name.to_string(),
            |set| set.object.key.name.to_string(),
        );
        if self.is_complete(revisions) {
            if was != "NewReplicaSetAvailable" || self.unwritten_revision(revisions).is_some() {
                let message = format!("ReplicaSet \"{name}\" has successfully progressed.");
                conditions.set(
                    (PROGRESSING, "True", "NewReplicaSetAvailable"),
                    message,
                    true,
                );
            }
            return;
        }
        let progressed = has_progressed(status, before)
            || was.is_empty()
            || matches!(was, "DeploymentPaused" | HELD)
            || (was == TIMED_OUT && revisions.new.is_some_and(|it| !self.has_timed_out(it)));
        if progressed || (was == "NewReplicaSetAvailable" && updated(status) < self.replicas()) {
            set_updated(conditions, &name);
            plan.look_again(SignedDuration::from_secs(i64::from(deadline)).unsigned_abs());
            return;
        }
        self.judge_deadline(plan, conditions, found.as_ref(), &name, deadline);
    }

    fn judge_deadline(
        &self,
        plan: &mut Plan,
        conditions: &mut Conditions,
        found: Option<&DeploymentCondition>,
        name: &str,
        deadline: i32,
    ) {
        let now = self.context.now;
        let reason = found
            .and_then(|condition| condition.reason.as_deref())
            .unwrap_or_default();
        if matches!(reason, TIMED_OUT | "NewReplicaSetAvailable") {
            return;
        }
        let since = found
            .and_then(|condition| condition.last_update_time.as_ref())
            .map_or(now, |time| time.0);
        let left = SignedDuration::from_secs(i64::from(deadline)) - now.duration_since(since);
        if left > SignedDuration::ZERO {
            plan.look_again(left.unsigned_abs());
            return;
        }
        let message = format!("ReplicaSet \"{name}\" has timed out progressing.");
        plan.warn(self.owner.object, TIMED_OUT, message.clone());
        conditions.set((PROGRESSING, "False", TIMED_OUT), message, true);
    }
}

fn updated(status: &DeploymentStatus) -> i32 {
    status.updated_replicas.unwrap_or(0)
}

fn set_updated(conditions: &mut Conditions, name: &str) {
    let (reason, message) = (
        "ReplicaSetUpdated",
        format!("ReplicaSet \"{name}\" is progressing."),
    );
    conditions.set((PROGRESSING, "True", reason), message, true);
}

/// Whether more replicas are updated, ready or available than before, or fewer old ones are left.
fn has_progressed(status: &DeploymentStatus, before: &DeploymentStatus) -> bool {
    let old = |status: &DeploymentStatus| status.replicas.unwrap_or(0) - updated(status);
    updated(status) > updated(before)
        || old(status) < old(before)
        || status.ready_replicas.unwrap_or(0) > before.ready_replicas.unwrap_or(0)
        || status.available_replicas.unwrap_or(0) > before.available_replicas.unwrap_or(0)
}

/// The conditions of a Deployment, and the time that changes to them get.
struct Conditions {
    all: Vec<DeploymentCondition>,
    now: Timestamp,
}

impl Conditions {
    fn remove(&mut self, kind: &str) {
        conditions::remove(&mut self.all, kind);
    }

    /// The deadline and the trial count from the update time of their conditions.
    fn restart_future_waits(&mut self) {
        for condition in &mut self.all {
            if [PROGRESSING, TRIAL].contains(&condition.type_.as_str())
                && let Some(since) = &mut condition.last_update_time
                && clock::begins_anew(since.0.as_second(), self.now)
            {
                *since = time(self.now);
            }
        }
    }

    /// Sets a condition, unless it has this message already.
    fn report(&mut self, (kind, truth, reason): (&str, &str, &str), message: String) {
        if self.all.condition(kind).and_then(|it| it.message.as_ref()) != Some(&message) {
            self.set((kind, truth, reason), message, true);
        }
    }

    /// Sets a condition. `touch` renews the update time though truth and reason stay.
    fn set(&mut self, (kind, truth, reason): (&str, &str, &str), message: String, touch: bool) {
        let before = self.all.condition(kind);
        let was = before.and_then(|it| it.reason.as_deref());
        if !touch && was == Some(reason) && before.is_some_and(|it| it.status == truth) {
            return;
        }
        let mut condition = DeploymentCondition {
            last_update_time: Some(time(self.now)),
            ..conditions::new(kind, truth, reason, &message, self.now)
        };
        // Kubernetes lists Progressing first only until it first changes.
        if was == Some(CREATED) {
            conditions::keep_transition_time(&mut condition, &self.all);
            self.remove(kind);
        }
        conditions::set(&mut self.all, condition);
    }
}
