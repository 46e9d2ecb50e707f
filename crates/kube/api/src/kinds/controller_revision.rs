//! ControllerRevision: one version of a StatefulSet's or DaemonSet's template. Its data never changes.

use super::typed::Definition;
use crate::kind::{Column, Descriptor, Part};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path};
use k8s_openapi::api::apps::v1::ControllerRevision;
use serde_json::Value;

pub(super) struct ControllerRevisions;

static DESCRIPTOR: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column::text("Controller", "Whose revision it is."),
        Column::integer("Revision", "Its place in the history."),
        Column::AGE,
    ],
    ..Descriptor::of::<ControllerRevision>("controllerrevision")
};

impl Definition for ControllerRevisions {
    type Object = ControllerRevision;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;

    fn validate(object: &ControllerRevision, errors: &mut Errors) {
        validation::non_negative(errors, &Path::new("revision"), object.revision);
        if !object.data.as_ref().is_some_and(|data| data.0.is_object()) {
            errors.required(&Path::new("data"), "data must be a JSON object");
        }
    }

    fn validate_update(
        new: &ControllerRevision,
        old: &ControllerRevision,
        _part: Part,
        errors: &mut Errors,
    ) {
        validation::immutable(errors, &Path::new("data"), &new.data, &old.data);
    }

    fn cells(object: &ControllerRevision) -> Vec<Value> {
        let mut owners = object.metadata.owner_references.iter().flatten();
        let controller = owners
            .find(|owner| owner.controller == Some(true))
            .map(|owner| {
                let kind = owner.kind.to_lowercase();
                match owner.api_version.split_once('/') {
                    Some((group, _)) => format!("{kind}.{group}/{}", owner.name),
                    None => format!("{kind}/{}", owner.name),
                }
            });
        vec![
            controller.as_deref().unwrap_or("<none>").into(),
            object.revision.into(),
        ]
    }
}
