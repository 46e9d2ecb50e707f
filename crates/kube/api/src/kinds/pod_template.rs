//! PodTemplate: a template that is only stored, for other programs to use.

use super::typed::Definition;
use super::{pod, workload};
use crate::kind::{Behaviour, Column, Descriptor};
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::PodTemplate;
use serde_json::Value;

pub(super) struct PodTemplates;

static DESCRIPTOR: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column {
            priority: 0,
            ..workload::CONTAINERS
        },
        Column {
            priority: 0,
            ..workload::IMAGES
        },
        Column::text("Pod Labels", "Labels of its pods."),
    ],
    ..Descriptor::of::<PodTemplate>("podtemplate")
};

impl Definition for PodTemplates {
    type Object = PodTemplate;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        answers_deleted: true,
        ..Behaviour::USUAL
    };
    const GENERATION: bool = true;

    fn default(object: &mut PodTemplate) {
        pod::defaults::template(object.template.get_or_insert_default());
    }

    fn spec_changed(new: &PodTemplate, old: &PodTemplate) -> bool {
        new.template != old.template
    }

    fn validate(object: &PodTemplate, errors: &mut Errors) {
        if let Some(template) = &object.template {
            workload::template(template, &Path::new("template"), errors);
        }
    }

    fn cells(object: &PodTemplate) -> Vec<Value> {
        let template = object.template.as_ref();
        let (names, images) = workload::containers(template);
        vec![
            names.into(),
            images.into(),
            workload::shown(template.and_then(workload::labels)),
        ]
    }
}
