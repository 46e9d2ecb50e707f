//! RuntimeClass: which runtime runs a pod.

use super::metadata;
use super::pod::{placement, resources};
use super::typed::Definition;
use crate::kind::Part;
use crate::kind::{Behaviour, Column, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::node::v1::RuntimeClass;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) struct RuntimeClasses;

static DESCRIPTOR: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column::text("Handler", "The runtime that it names."),
        Column::AGE,
    ],
    ..Descriptor::of::<RuntimeClass>("runtimeclass")
};

impl Definition for RuntimeClasses {
    type Object = RuntimeClass;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const FINALIZER_DOMAINS: bool = false;
    const BEHAVIOUR: Behaviour = Behaviour {
        created_by_update: true,
        needs_version: true,
        ..Behaviour::ORIGINAL
    };

    fn validate(object: &RuntimeClass, errors: &mut Errors) {
        errors.check_format(&Path::new("handler"), &object.handler, format::dns_label);
        if let Some(fixed) = object
            .overhead
            .as_ref()
            .and_then(|it| it.pod_fixed.as_ref())
        {
            resources::overhead(fixed, &Path::new("overhead"), errors);
        }
        if let Some(scheduling) = &object.scheduling {
            let path = Path::new("scheduling");
            if let Some(labels) = &scheduling.node_selector {
                metadata::labels(labels, &path.child("nodeSelector"), errors);
            }
            let tolerations = scheduling.tolerations.as_deref().unwrap_or_default();
            let (field, mut seen) = (path.child("tolerations"), BTreeSet::new());
            placement::tolerations(tolerations, &field, errors);
            for (index, it) in tolerations.iter().enumerate() {
                if !seen.insert([&it.key, &it.operator, &it.value, &it.effect]) {
                    errors.duplicate(&field.index(index), it);
                }
            }
        }
    }

    fn validate_update(new: &RuntimeClass, old: &RuntimeClass, _: Part, errors: &mut Errors) {
        validation::immutable(errors, &Path::new("handler"), &new.handler, &old.handler);
    }

    fn cells(object: &RuntimeClass) -> Vec<Value> {
        vec![object.handler.clone().into()]
    }
}
