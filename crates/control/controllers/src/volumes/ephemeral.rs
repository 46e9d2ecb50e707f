//! Generic ephemeral volumes: claims that a pod owns, so that they go with it.

use super::{Claim, Stored};
use crate::controller::{Context, Controller, EventType, Intent, Plan, PlanError};
use crate::ownership::OwnerOf;
use crate::summaries::may;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::volume::{self, CLAIMS};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, Object, View};
use serde_json::json;
use std::sync::Arc;

/// Makes the claims of ephemeral volumes.
#[derive(Debug, Clone, Copy)]
pub struct EphemeralClaims;

fn has_template(view: &View, pod: &Arc<Object>) -> bool {
    !pod.meta.deleting && may(view, pod, |it: &PodSummary| it.has_ephemeral_volume)
}

impl Controller for EphemeralClaims {
    fn name(&self) -> &'static str {
        "ephemeral-volume-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match &*key.resource {
            "pods" if change.before.is_none() && has_template(view, change.object()) => {
                wake(key.clone())
            }
            // The name is `POD-VOLUME`, and both may have hyphens.
            CLAIMS if change.after.is_none() => {
                for (at, _) in key.name.match_indices('-') {
                    wake(Key::new("pods", &key.namespace, &key.name[..at]));
                }
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let pods = view
            .list("pods", None)
            .filter(|pod| has_template(view, pod));
        pods.map(|pod| pod.key.clone()).collect()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(base) = view.get(key).filter(|pod| has_template(view, pod)) else {
            return Ok(plan);
        };
        let pod = Stored::<Pod>::of(base)?;
        let owner = OwnerOf {
            object: base,
            api_version: "v1",
            kind: "Pod",
        };
        for (source, name) in volume::claims_of(&pod.object) {
            let source = source.ephemeral.as_ref();
            let Some(template) = source.and_then(|it| it.volume_claim_template.as_ref()) else {
                continue;
            };
            let metadata = template.metadata.clone().unwrap_or_default();
            match Claim::get(view, &Key::new(CLAIMS, &key.namespace, &name))? {
                Some(claim) if volume::is_made_for(&claim.object, &pod.object) => {}
                Some(_) => {
                    let message =
                        format!("the claim {name:?} exists and was not made for this pod");
                    plan.note(base, EventType::Warning, "FailedBinding", message);
                }
                None => plan.writes.push(Intent::Create(json!({
                    "apiVersion": "v1",
                    "kind": "PersistentVolumeClaim",
                    "metadata": {
                        "name": name, "namespace": &*key.namespace,
                        "labels": metadata.labels, "annotations": metadata.annotations,
                        "ownerReferences": [owner.reference()],
                    },
                    "spec": template.spec,
                }))),
            }
        }
        Ok(plan)
    }
}
