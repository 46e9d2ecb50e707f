//! How far the rollout of a workload has come, by kubectl's rules.

pub(crate) mod config;

#[allow(deprecated)]
pub use crate::compat::rollout::{Progressed, gist, of, of_deployment, rolled_back};

use crate::{
    object::{Body, DaemonSet, Deployment, Head, Object, StatefulSet, Text as _},
    wording::Rollout,
};
use pontoon_api::{
    internal::rollout::{AWAITING_IMAGES, PULL_FAILED},
    rollout::{ROLLED_BACK, TRIAL},
    sleep,
};

impl Rollout {
    /// Of a Deployment, StatefulSet or DaemonSet.
    #[must_use]
    pub fn of(workload: &Object) -> Self {
        match &workload.0 {
            Body::Deployment(it) => deployment(it),
            Body::StatefulSet(it) => stateful_set(it),
            Body::DaemonSet(it) => daemon_set(it),
            _ => Self::unobserved(&workload.head().kind),
        }
    }

    /// Whether it has come to its end.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        matches!(
            self,
            Self::Complete { .. }
                | Self::CompleteAsleep { .. }
                | Self::PartitionComplete { .. }
                | Self::RevisionComplete { .. }
        )
    }

    /// Whether it is neither done nor has failed.
    #[must_use]
    pub const fn is_waiting(&self) -> bool {
        !self.is_done() && !matches!(self, Self::DeadlineExceeded { .. })
    }
}

impl Object {
    /// Whether a Deployment sleeps until the next request.
    pub fn is_asleep(&self) -> bool {
        self.head().holds(sleep::CONDITION).is_some()
    }

    /// Whether the rollout of a Deployment is paused.
    pub fn is_paused(&self) -> bool {
        matches!(&self.0, Body::Deployment(it) if it.spec.paused == Some(true))
    }

    /// Whether a Deployment has a canary, available or not.
    pub fn has_canary(&self) -> bool {
        self.head().reason(TRIAL).starts_with("Canary")
    }

    /// The ready and the desired pods of a Deployment or StatefulSet.
    pub fn replicas(&self) -> Option<(i32, i32)> {
        let (ready, desired) = match &self.0 {
            Body::Deployment(it) => (it.status.ready_replicas, it.spec.replicas),
            Body::StatefulSet(it) => (it.status.ready_replicas, it.spec.replicas),
            _ => return None,
        };
        Some((ready.unwrap_or(0), desired.unwrap_or(1)))
    }

    /// Why the last change of a Deployment was rolled back, if it was.
    #[must_use]
    pub fn rolled_back(&self) -> Option<&str> {
        self.head().annotation(ROLLED_BACK)
    }

    /// Whether a Deployment runs its last good revision in place of the template in its spec.
    #[doc(hidden)]
    #[must_use]
    pub fn has_failed_template(&self) -> bool {
        matches!(&self.0, Body::Deployment(it) if has_failed_template(it))
    }
}

pub(crate) fn has_failed_template(it: &Deployment) -> bool {
    it.annotation(ROLLED_BACK).is_some_and(|why| {
        let progressing = it.condition("Progressing");
        progressing.is_some_and(|it| it.message.text() == why)
            && !it.is_ahead_of(it.status.observed_generation)
    })
}

/// Whether a Deployment's canary is available, and waits for its time or for a person.
pub(crate) fn holds_canary(deployment: &Head) -> bool {
    ["CanaryWatched", "CanaryAwaitsPromotion"].contains(&deployment.reason(TRIAL))
}

/// Why a Deployment with `Recreate` does not get its new images.
pub(crate) fn pull_failure(deployment: &Head) -> Option<&str> {
    let awaiting = deployment.holds(AWAITING_IMAGES)?;
    (awaiting.reason.text() == PULL_FAILED).then(|| awaiting.explanation())
}

pub(crate) fn deployment(it: &Deployment) -> Rollout {
    let desired = it.spec.replicas.unwrap_or(1);
    let total = it.status.replicas.unwrap_or(0);
    let mut updated = it.status.updated_replicas.unwrap_or(0);
    let available = it.status.available_replicas.unwrap_or(0);
    let trial = it.condition(TRIAL);
    let mut returns =
        trial.is_some() && it.annotation("rollout.pontoon/auto-rollback") == Some("true");
    // What rolls out then is the good revision.
    if has_failed_template(it) {
        (updated, returns) = (total.saturating_sub(updated), true);
    }
    if it.generation.unwrap_or(0) > it.status.observed_generation.unwrap_or(0) {
        Rollout::unobserved(&it.kind)
    } else if it.holds(sleep::CONDITION).is_some() {
        Rollout::complete_asleep(&it.name)
    } else if it.reason("Progressing") == "ProgressDeadlineExceeded" && !returns {
        Rollout::deadline_exceeded(&it.name)
    } else if let Some(message) = pull_failure(it) {
        Rollout::images_missing(message)
    } else if it.holds(AWAITING_IMAGES).is_some() {
        Rollout::PullingImages
    } else if let Some(trial) = trial {
        Rollout::on_trial(updated, total, trial.message.text())
    } else if updated < desired {
        Rollout::updating(&it.kind, updated, desired)
    } else if total > updated {
        Rollout::old_terminating(total.saturating_sub(updated))
    } else if available < updated {
        Rollout::unavailable(&it.kind, available, updated)
    } else {
        Rollout::complete(&it.kind, &it.name)
    }
}

/// With OnDelete nothing rolls, so only readiness is waited for.
fn stateful_set(it: &StatefulSet) -> Rollout {
    let strategy = it.spec.update_strategy.clone().unwrap_or_default();
    let partition = strategy.rolling_update.and_then(|it| it.partition);
    let desired = it.spec.replicas.unwrap_or(1);
    let rolled = desired.saturating_sub(partition.unwrap_or(0));
    let ready = it.status.ready_replicas.unwrap_or(0);
    let updated = it.status.updated_replicas.unwrap_or(0);
    if it.generation.unwrap_or(1) > it.status.observed_generation.unwrap_or(0) {
        Rollout::unobserved(&it.kind)
    } else if ready < desired {
        Rollout::not_ready(desired.saturating_sub(ready))
    } else if it.status.replicas > desired {
        Rollout::scaling_down(it.status.replicas.saturating_sub(desired))
    } else if strategy.type_.text() != "OnDelete" && updated < rolled {
        Rollout::updating(&it.kind, updated, rolled)
    } else if updated < desired {
        Rollout::partition_complete(updated)
    } else {
        Rollout::revision_complete(updated, it.status.update_revision.text())
    }
}

fn daemon_set(it: &DaemonSet) -> Rollout {
    let strategy = it.spec.update_strategy.clone().unwrap_or_default();
    let desired = it.status.desired_number_scheduled;
    let updated = it.status.updated_number_scheduled.unwrap_or(0);
    let available = it.status.number_available.unwrap_or(0);
    if it.generation.unwrap_or(1) > it.status.observed_generation.unwrap_or(0) {
        Rollout::unobserved(&it.kind)
    } else if strategy.type_.text() != "OnDelete" && updated < desired {
        Rollout::updating(&it.kind, updated, desired)
    } else if available < desired {
        Rollout::unavailable(&it.kind, available, desired)
    } else {
        Rollout::complete(&it.kind, &it.name)
    }
}
