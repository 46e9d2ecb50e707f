//! What follows from scaling a workload, and from replacing its pods.

use super::{REVISION, Review, some_of};
use crate::{action::Operation, references};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use pontoon_api::{
    decode::typed,
    rollout::{Policy, ROLLED_BACK, TRIAL},
};
use pontoon_client::{Selection, target};
use pontoon_diagnosis::{fields, internal::Object};
use serde_json::Value;

const DOWNTIME: &str = "Its pods end before new ones start, so it is down meanwhile.";
const ON_DELETE: &str = "Its strategy is OnDelete, so a pod changes only when you delete it.";

impl Review<'_> {
    /// Gives the workload as it would be.
    pub(super) async fn scale(&mut self, count: u32) -> Value {
        if count == 0 {
            self.plan.warn("All its pods end, and it stops answering.");
        }
        if fields::integer(self.object, "/spec/replicas") > Some(count.into()) {
            self.warn_of_lost_files();
            let set = typed::<StatefulSet>(self.object).ok();
            let policy = set.and_then(|it| {
                it.spec?
                    .persistent_volume_claim_retention_policy?
                    .when_scaled
            });
            if policy.as_deref() == Some("Delete") {
                self.plan.warn("The PVCs of the pods that end are deleted.");
            }
        }
        if let Some(owner) = self.controller() {
            self.plan
                .warn(format!("{owner} controls it, and may set the number back."));
        }
        let all = target::collection::<HorizontalPodAutoscaler>(&self.address.namespace);
        let own = [
            fields::built_in_kind(self.object),
            fields::name(self.object),
        ];
        for scaler in self
            .page::<HorizontalPodAutoscaler>(all, &Selection::default())
            .await
        {
            let scaled = scaler.spec.scale_target_ref;
            // An autoscaler leaves a workload at zero alone.
            if [scaled.kind, scaled.name] == own && count > 0 {
                let name = scaler.metadata.name.unwrap_or_default();
                self.plan.warn(format!(
                    "The autoscaler {name} will change this number again."
                ));
            }
        }
        let mut after = self.object.clone();
        if let Some(replicas) = after.pointer_mut("/spec/replicas") {
            *replicas = count.into();
        }
        after
    }

    pub(super) fn rollout(&mut self, operation: &Operation) {
        let (strategy, is_single) = if let Ok(deployment) = typed::<Deployment>(self.object) {
            self.trial(&deployment, operation);
            (deployment.spec.and_then(|it| it.strategy?.type_), false)
        } else if let Ok(StatefulSet {
            spec: Some(spec), ..
        }) = typed(self.object)
        {
            (
                spec.update_strategy.and_then(|it| it.type_),
                spec.replicas == Some(1),
            )
        } else {
            let set = typed::<DaemonSet>(self.object).ok();
            (set.and_then(|it| it.spec?.update_strategy?.type_), false)
        };
        match (strategy.as_deref(), is_single) {
            (Some("OnDelete"), _) => self.plan.warn(ON_DELETE),
            (Some("Recreate"), _) | (_, true) => self.plan.warn(DOWNTIME),
            _ => {}
        }
        self.warn_of_lost_files();
    }

    fn trial(&mut self, deployment: &Deployment, operation: &Operation) {
        let policy = Policy::read(&deployment.metadata, &mut Vec::new());
        let is_rolled_back = Object::from(self.object).has_failed_template();
        match operation {
            Operation::Restart if is_rolled_back => {
                self.plan
                    .warn("It tries the template again that was rolled back.");
            }
            Operation::Restart if policy.canary.is_some() && policy.is_manual => {
                self.plan
                    .warn("Only a canary starts. The other pods wait until you promote it.");
            }
            Operation::Promote => {
                let pod = references::template(self.object).spec.unwrap_or_default();
                let images = some_of(pod.containers.into_iter().filter_map(|it| it.image))
                    .unwrap_or_default();
                let revision = fields::text(self.object, REVISION);
                self.plan
                    .tell(format!("Revision {revision} goes to all pods: {images}"));
                let conditions = deployment.status.iter().flat_map(|it| &it.conditions);
                let trial = conditions.flatten().find(|it| it.type_ == TRIAL);
                if trial.and_then(|it| it.reason.as_deref()) == Some("CanaryStarting") {
                    self.plan.warn("Not all pods of the canary are ready.");
                }
            }
            Operation::RollBack(_) if !is_rolled_back => {
                let annotations = deployment.metadata.annotations.as_ref();
                if let Some(why) = annotations.and_then(|it| it.get(ROLLED_BACK)) {
                    self.plan.warn(format!("It has gone back already: {why}"));
                }
            }
            _ => {}
        }
    }
}
