//! IngressClass: which controller serves an Ingress.

use super::ingress;
use super::typed::Definition;
use crate::kind::{Column, Descriptor, Part};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::networking::v1::IngressClass;
use serde_json::Value;

/// Kubernetes' limit.
const CONTROLLER_BYTES: usize = 250;

pub(super) struct IngressClasses;

static DESCRIPTOR: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column::text("Controller", "The controller that serves it."),
        Column::text("Parameters", "The object with its settings."),
        Column::AGE,
    ],
    ..Descriptor::of::<IngressClass>("ingressclass")
};

impl Definition for IngressClasses {
    type Object = IngressClass;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;

    fn default(object: &mut IngressClass) {
        if let Some(parameters) = &mut object.spec.get_or_insert_default().parameters {
            parameters.scope.get_or_insert_with(|| "Cluster".into());
        }
    }

    fn spec_changed(new: &IngressClass, old: &IngressClass) -> bool {
        new.spec != old.spec
    }

    fn validate(object: &IngressClass, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let field = Path::new("spec.controller");
        let controller = spec.controller.as_deref().unwrap_or_default();
        match controller.len() {
            0 => errors.required(&field, ""),
            1..=CONTROLLER_BYTES => {
                errors.check_format(&field, controller, pontoon_types::internal::domain_and_path)
            }
            _ => errors.too_long(&field, CONTROLLER_BYTES),
        }
        let Some(parameters) = &spec.parameters else {
            return;
        };
        let path = Path::new("spec.parameters");
        ingress::reference(
            parameters.api_group.as_deref(),
            &parameters.kind,
            &parameters.name,
            &path,
            errors,
        );
        let field = path.child("namespace");
        match (
            parameters.scope.as_deref().unwrap_or_default(),
            &parameters.namespace,
        ) {
            ("Cluster", None) => {}
            ("Cluster", Some(_)) => errors.forbidden(&field, "the scope is 'Cluster'"),
            ("Namespace", None) => errors.required(&field, "the scope is 'Namespace'"),
            ("Namespace", Some(name)) => errors.check_format(&field, name, format::dns_label),
            (other, _) => {
                errors.not_supported(&path.child("scope"), other, &["Cluster", "Namespace"]);
            }
        }
    }

    fn validate_update(new: &IngressClass, old: &IngressClass, _: Part, errors: &mut Errors) {
        let [new, old] = [new, old].map(|class| class.spec.as_ref().map(|spec| &spec.controller));
        validation::immutable(errors, &Path::new("spec.controller"), &new, &old);
    }

    fn cells(object: &IngressClass) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let parameters = spec.parameters.map(|found| {
            let group = found.api_group.map(|group| format!(".{group}"));
            format!("{}{}/{}", found.kind, group.unwrap_or_default(), found.name)
        });
        vec![
            spec.controller.into(),
            parameters.as_deref().unwrap_or("<none>").into(),
        ]
    }
}
