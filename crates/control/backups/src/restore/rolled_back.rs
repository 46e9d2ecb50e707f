//! Brings a Deployment that was rolled back up with the template that ran. Pure.
//!
//! Its spec has the template that failed, and a restore leaves its ReplicaSets out.

use super::plan::Item;
use crate::error::readable;
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use pontoon_api::decode;
use pontoon_api::internal::rollout::GOOD;
use pontoon_api::rollout::{ROLLED_BACK, STANDING};
use pontoon_api::volume::annotation;
use pontoon_state::Object;
use serde_json::json;
use std::collections::BTreeMap;

/// The good template of a backup's Deployments, by their uids.
pub(super) struct GoodRevisions<'a>(BTreeMap<&'a str, PodTemplateSpec>);

impl<'a> GoodRevisions<'a> {
    pub(super) fn of(objects: impl Iterator<Item = &'a Object>) -> Self {
        let good = objects
            .filter(|it| it.key.is::<ReplicaSet>())
            .filter_map(|object| {
                let set = readable(object.content::<ReplicaSet>())?;
                annotation(&set.metadata, STANDING).filter(|it| *it == GOOD)?;
                let mut template = set.spec?.template?;
                let labels = template.metadata.as_mut()?.labels.as_mut()?;
                labels.remove("pod-template-hash");
                Some((&*object.controller()?.uid, template))
            });
        Self(good.collect())
    }

    pub(super) fn restore(&self, created: &mut Item) {
        if let Some(template) = self.0.get(created.former_uid.as_str())
            && let Ok(mut deployment) = decode::typed::<Deployment>(&created.body)
            && let Some(annotations) = &mut deployment.metadata.annotations
            && annotations.remove(ROLLED_BACK).is_some()
        {
            deployment.spec.get_or_insert_default().template = template.clone();
            created.body = json!(deployment);
            let note = "It had been rolled back, and gets the template that ran.";
            created.notes.push(note.into());
        }
    }
}
