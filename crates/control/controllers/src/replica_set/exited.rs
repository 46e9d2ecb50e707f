//! The replicas that have exited for good or are held, for a template with [`RESTART`].
//!
//! The set records them, because a pod may be gone before its replacement is made. The replacement
//! gets a [`HOLD`], and so does not run. A replica is known by its number, or else by its pod's name.

use super::numbered;
use crate::controller::{Plan, PlanError};
use crate::limits::EXITED_REPLICAS_COUNT;
use crate::pod::{self, Summarized};
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::internal::members::annotate;
use pontoon_state::Object;
use pontoon_types::internal::restart::{
    EXITED_REPLICAS, HOLD, Hold, Outcome, RESTART, exited_replicas,
};
use pontoon_types::volume::annotation;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct ExitedReplicas {
    recorded: String,
    /// Those with an active pod.
    present: BTreeMap<String, Outcome>,
    /// Those that wait for a replacement.
    missing: BTreeMap<String, Outcome>,
}

impl ExitedReplicas {
    pub(super) fn of(
        object: &Object,
        set: &ReplicaSet,
        pods: &[Summarized<'_>],
        wanted: usize,
    ) -> Result<Self, PlanError> {
        let restart = set
            .spec
            .as_ref()
            .and_then(|it| annotation(it.template.as_ref()?.metadata.as_ref()?, RESTART));
        if restart.is_none() || object.meta.deleting || &*object.key.resource != super::RESOURCE {
            return Ok(Self::default());
        }
        let recorded = annotation(&set.metadata, EXITED_REPLICAS).unwrap_or_default();
        let mut missing = BTreeMap::from_iter(exited_replicas(recorded));
        let (mut present, mut vacant) = (BTreeMap::new(), wanted);
        for pod in pods.iter().filter(|it| it.is_active()) {
            let replica = match numbered::number(&pod.stored.object()) {
                Some(number) => number.to_string(),
                None => pod.stored.key().name.to_string(),
            };
            vacant = vacant.saturating_sub(1);
            missing.remove(&replica);
            present.extend(outcome(pod)?.map(|it| (replica, it)));
        }
        Ok(Self {
            recorded: recorded.to_owned(),
            present,
            missing: missing.into_iter().take(vacant).collect(),
        })
    }

    /// Holds a new pod, if it replaces one of them.
    pub(super) fn hand_over(&mut self, pod: &mut Pod, number: Option<u32>) {
        let outcome = match number {
            Some(number) => self.missing.get(&number.to_string()).copied(),
            None => self.missing.pop_first().map(|it| it.1),
        };
        if let Some(outcome) = outcome {
            let annotations = pod.metadata.annotations.get_or_insert_default();
            annotations.insert(HOLD.to_owned(), outcome.hold().to_owned());
        }
    }

    /// Updates the set if its record is out of date, and says whether it was.
    pub(super) fn record(&self, plan: &mut Plan, set: &Arc<Object>) -> Result<bool, PlanError> {
        let all = BTreeMap::from_iter(self.missing.iter().chain(&self.present));
        let entries = all
            .into_iter()
            .take(EXITED_REPLICAS_COUNT)
            .map(|(replica, outcome)| format!("{replica}={}", outcome.hold()));
        let text = Vec::from_iter(entries).join(",");
        if text == self.recorded {
            return Ok(false);
        }
        let text = (!text.is_empty()).then_some(text.as_str());
        plan.edit(set, |it| annotate(it, EXITED_REPLICAS, text))?;
        Ok(true)
    }
}

/// Why a pod is not to run. A hold and its end count at once, because the node may be down.
pub(super) fn outcome(pod: &Summarized<'_>) -> Result<Option<Outcome>, PlanError> {
    let metadata = pod::outline(&pod.stored.object())?.metadata;
    let hold = annotation(&metadata, RESTART).and(annotation(&metadata, HOLD));
    Ok(match hold.and_then(Hold::parse) {
        Some(hold) => Some(hold.outcome),
        None => pod.summary.outcome.filter(|it| *it != Outcome::Stopped),
    })
}
