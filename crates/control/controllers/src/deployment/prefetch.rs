//! `Recreate` stops the old pods only when nodes have the images of the new ones.

use super::{Revisions, Rollout, Set};
use crate::controller::{Plan, PlanError};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::internal::rollout::{PREFETCH, PULL_FAILED};
use pontoon_api::volume::annotation;
use pontoon_objects::internal::prefetch::{self, Prefetch, State, Subject};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Object};

/// The Deployment that waits for this object, if it is a prefetch.
pub(super) fn requester(object: &Object) -> Option<Key> {
    if &*object.key.resource != Prefetch::RESOURCE {
        return None;
    }
    let record = Prefetch::read(object)?;
    match &record.subject {
        Subject::Rollout { deployment, .. } => {
            Some(Key::of::<Deployment>(&record.namespace, deployment))
        }
        Subject::Pod { .. } => None,
    }
}

impl Rollout<'_> {
    /// Requests the images. True while the old pods must stay.
    pub(super) fn await_images(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
    ) -> Result<bool, PlanError> {
        let record = self.prefetch(revisions);
        // A wait that has begun goes on while the old pods restart.
        let has_begun = record
            .as_ref()
            .is_some_and(|it| matches!(it.state, State::Pulling | State::Failed(_)));
        if !self.wants_images(revisions) || (!has_begun && !self.old_pods_serve(revisions)) {
            return Ok(false);
        }
        // The empty set makes the template a revision, which has a deadline and can be undone.
        let (true, Some(new)) = (self.ensure_new(plan, revisions, 0)?, revisions.new) else {
            return Ok(true);
        };
        let request = self.request(new);
        if let Some(record) = record.filter(|it| it.subject == request.subject) {
            return Ok(matches!(record.state, State::Pulling | State::Failed(_)));
        }
        plan.write_record(Some(request.edit(self.view, &new.object.meta.uid)));
        Ok(true)
    }

    /// The reason and the message of the condition, while the rollout waits.
    pub(super) fn missing_images(
        &self,
        revisions: &Revisions<'_>,
    ) -> Option<(&'static str, String)> {
        if self.is_paused() || !self.wants_images(revisions) {
            return None;
        }
        match self.prefetch(revisions)?.state {
            State::Pulling => Some((
                "Pulling",
                "The old pods run until the new images are pulled.".to_owned(),
            )),
            State::Failed(why) => Some((PULL_FAILED, why)),
            State::Done(_) | State::Waived => None,
        }
    }

    fn wants_images(&self, revisions: &Revisions<'_>) -> bool {
        self.is_recreate()
            && self.replicas() > 0
            && revisions.new.is_none_or(|set| set.desired() == 0)
            && revisions.old.iter().any(|set| set.desired() > 0)
            && self
                .spec
                .template
                .spec
                .as_ref()
                .is_some_and(prefetch::has_images)
            && annotation(&self.deployment.metadata, PREFETCH) != Some("false")
    }

    /// Whether one is ready, on a node that prefetches.
    fn old_pods_serve(&self, revisions: &Revisions<'_>) -> bool {
        let sets = revisions.old.iter();
        sets.flat_map(|set| self.view.of::<Pod>().owned_by(&set.object.meta.uid))
            .filter(|pod| pod.summary::<PodSummary>().is_ok_and(|it| it.is_ready))
            .filter_map(|pod| pod.meta().node.as_deref())
            .any(|node| prefetch::is_possible_on(self.view, node))
    }

    fn prefetch(&self, revisions: &Revisions<'_>) -> Option<Prefetch> {
        Prefetch::find(self.view, &revisions.new?.object.meta.uid).map(|it| it.0)
    }

    fn request(&self, new: &Set) -> Prefetch {
        let deployment = self.owner.object;
        Prefetch {
            namespace: deployment.key.namespace.to_string(),
            owner: new.object.meta.uid.to_string(),
            subject: Subject::Rollout {
                deployment: deployment.key.name.to_string(),
                generation: deployment.meta.generation,
                set: new.object.key.name.to_string(),
            },
            state: State::Pulling,
        }
    }
}
