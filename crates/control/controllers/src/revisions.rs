//! The templates that a StatefulSet or DaemonSet has had, kept as ControllerRevisions.
//!
//! The data of a revision is the patch that brings its template back, as `kubectl rollout undo`
//! expects it.

use crate::controller::{Intent, PlanError};
use crate::deployment::template_hash;
use crate::limits::REVISION_STEM_BYTES;
use crate::ownership::{OwnerOf, claim};
use crate::workload::Step;
use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_api::selector::LabelSelector;
use pontoon_state::{Key, Object};
use serde_json::json;
use std::sync::Arc;

/// The label by which a pod names its revision.
pub(crate) const LABEL: &str = "controller-revision-hash";

pub(crate) struct Revision {
    pub(crate) object: Arc<Object>,
    pub(crate) template: PodTemplateSpec,
    number: i64,
}

pub(crate) struct History {
    /// The revision of the present template.
    pub(crate) newest: Revision,
    /// All others, oldest first.
    pub(crate) older: Vec<Revision>,
}

impl Revision {
    fn read(object: &Arc<Object>) -> Result<Self, PlanError> {
        let ControllerRevision { data, revision, .. } = object.content()?;
        let data = data.unwrap_or_default().0;
        // Anybody may store a revision, with any data.
        let template = pontoon_api::decode::typed(&data["spec"]["template"]).unwrap_or_default();
        Ok(Self {
            object: object.clone(),
            template,
            number: revision,
        })
    }

    pub(crate) fn name(&self) -> &str {
        &self.object.key.name
    }

    pub(crate) fn hash(&self) -> &str {
        self.object.meta.labels.get(LABEL).map_or("", |hash| hash)
    }
}

impl History {
    /// The history that ends with `template`. `None` when the step must first make it so.
    /// `metadata` is the owner's.
    pub(crate) fn of(
        step: &mut Step<'_>,
        owner: &OwnerOf<'_>,
        metadata: &ObjectMeta,
        selector: &LabelSelector,
        template: &PodTemplateSpec,
    ) -> Result<Option<Self>, PlanError> {
        let claimed = claim(
            step.view,
            owner,
            selector,
            ControllerRevision::RESOURCE,
            |_| true,
        )?;
        if !claimed.writes.is_empty() {
            step.plan.writes.extend(claimed.writes);
            return Ok(None);
        }
        let mut older = claimed
            .owned
            .iter()
            .map(Revision::read)
            .collect::<Result<Vec<_>, _>>()?;
        older.sort_by_key(|revision| revision.number);
        let highest = older.last().map_or(0, |revision| revision.number);
        let found = older
            .iter()
            .rposition(|revision| revision.template == *template);
        match found.map(|at| older.remove(at)) {
            Some(newest) if newest.number == highest => return Ok(Some(Self { newest, older })),
            Some(again) => step.plan.edit(&again.object, |value| {
                value["revision"] = highest.saturating_add(1).into()
            })?,
            None if step.allowance > 0 => {
                create(step, owner, metadata, template, highest.saturating_add(1))?
            }
            None => {}
        }
        Ok(None)
    }

    /// Deletes the oldest revisions that no pod uses, until `limit` of them are left.
    pub(crate) fn trim(
        &self,
        step: &mut Step<'_>,
        limit: Option<i32>,
        is_used: impl Fn(&Revision) -> bool,
    ) {
        let limit = usize::try_from(limit.unwrap_or(10)).unwrap_or(usize::MAX);
        if self.older.len() <= limit {
            return;
        }
        let unused = self
            .older
            .iter()
            .rev()
            .filter(|revision| !revision.object.meta.deleting && !is_used(revision));
        for revision in unused.skip(limit) {
            if step.has_room_for(&revision.object) {
                step.plan.writes.push(Intent::delete(&revision.object));
            }
        }
    }
}

fn create(
    step: &mut Step<'_>,
    owner: &OwnerOf<'_>,
    metadata: &ObjectMeta,
    template: &PodTemplateSpec,
    number: i64,
) -> Result<(), PlanError> {
    let Key {
        namespace, name, ..
    } = &owner.object.key;
    let stem = name[..name.floor_char_boundary(REVISION_STEM_BYTES)].trim_end_matches('.');
    let mut collisions = 0;
    let (name, hash) = loop {
        let hash = template_hash(template, Some(collisions))?;
        let name = format!("{stem}-{hash}");
        if step
            .view
            .of::<ControllerRevision>()
            .find(namespace, &name)
            .is_none()
        {
            break (name, hash);
        }
        collisions += 1;
    };
    let mut patch = serde_json::to_value(template)?;
    patch["$patch"] = "replace".into();
    let mut labels = patch["metadata"]["labels"].clone();
    let label = if owner.kind == "DaemonSet" {
        LABEL
    } else {
        "controller.kubernetes.io/hash"
    };
    if labels[label].is_null() {
        labels[label] = hash.into();
    }
    let mut annotations = metadata.annotations.clone().unwrap_or_default();
    annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
    step.plan.writes.push(Intent::Create(json!({
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": {
            "name": name, "namespace": namespace, "labels": labels, "annotations": annotations,
            "ownerReferences": [owner.reference()],
        },
        "data": {"spec": {"template": patch}},
        "revision": number,
    })));
    Ok(())
}
