//! PriorityClass: which pods are placed first, and which give way.

use super::typed::Definition;
use crate::admission::{PREEMPTION, PRIORITIES};
use crate::kind::{Column, Descriptor, Part};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path};
use k8s_openapi::api::scheduling::v1::PriorityClass;
use serde_json::Value;

pub(super) struct PriorityClasses;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["pc"],
    columns: &[
        Column::NAME,
        Column::integer("Value", "The priority of its pods."),
        Column {
            kind: "boolean",
            ..Column::text("Global-Default", "Whether pods without a class get it.")
        },
        Column::AGE,
        Column::text("PreemptionPolicy", "Whether its pods displace others."),
    ],
    ..Descriptor::of::<PriorityClass>("priorityclass")
};

/// Higher values are reserved for the system's classes, as in Kubernetes.
const HIGHEST: i64 = 1_000_000_000;

impl Definition for PriorityClasses {
    type Object = PriorityClass;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;

    fn default(object: &mut PriorityClass) {
        object.value.get_or_insert(0);
        object
            .preemption_policy
            .get_or_insert_with(|| PREEMPTION.into());
    }

    fn validate(object: &PriorityClass, errors: &mut Errors) {
        let name = object.metadata.name.as_deref().unwrap_or_default();
        let value = i64::from(object.value.unwrap_or(0));
        if name.starts_with("system-") {
            if !PRIORITIES.contains(&(name, value)) || object.global_default == Some(true) {
                errors.forbidden(
                    &Path::new("metadata.name"),
                    "names that begin with 'system-' are reserved for the built-in classes",
                );
            }
        } else if value > HIGHEST {
            errors.forbidden(&Path::new("value"), format!("must be at most {HIGHEST}"));
        }
        let (policy, known) = (
            object.preemption_policy.as_deref().unwrap_or_default(),
            [PREEMPTION, "Never"],
        );
        errors.check_choice(&Path::new("preemptionPolicy"), policy, &known);
    }

    fn validate_update(new: &PriorityClass, old: &PriorityClass, _: Part, errors: &mut Errors) {
        if new.value != old.value {
            errors.forbidden(&Path::new("value"), "cannot change; create another class");
        }
        validation::immutable(
            errors,
            &Path::new("preemptionPolicy"),
            &new.preemption_policy,
            &old.preemption_policy,
        );
    }

    fn cells(object: &PriorityClass) -> Vec<Value> {
        vec![
            object.value.into(),
            object.global_default.unwrap_or(false).into(),
            object.preemption_policy.clone().into(),
        ]
    }
}
