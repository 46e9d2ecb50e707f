//! The kinds of `admissionregistration.k8s.io`: webhook configurations, policies and bindings.
//!
//! Their mutating and validating types differ in a few fields, so the rules are written once, on
//! JSON. Expressions are compiled during admission, because this crate does not know CEL.

mod cursor;
mod matching;
mod policies;
mod webhooks;

pub use webhooks::client_config;

use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor, Part, ScopeMarker, Subresource};
use crate::validation::Errors;
use cursor::Cursor;
use k8s_openapi::Resource;
use k8s_openapi::api::admissionregistration::v1;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Whether a kind changes objects or only judges them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Mutating,
    Validating,
}

const WEBHOOK_COLUMNS: &[Column] = &[
    Column::NAME,
    Column::integer("Webhooks", "The number of webhooks."),
    Column::AGE,
];
const BINDING_COLUMNS: &[Column] = &[
    Column::NAME,
    Column::text("PolicyName", "The policy that it puts in force."),
    Column::text("ParamRef", "The parameters that the policy gets."),
    Column::AGE,
];
const PARAM_KIND: Column = Column::text("ParamKind", "The kind of its parameters.");

/// The items of a [`Definition`] that the six kinds share.
macro_rules! shared {
    ($object:ty, $content:ident, $phase:expr, $default:path, $validate:path, $cells:path) => {
        type Object = $object;

        const GENERATION: bool = true;
        const FINALIZER_DOMAINS: bool = false;
        const BEHAVIOUR: Behaviour = Behaviour {
            needs_version: true,
            ..Behaviour::USUAL
        };

        fn default(object: &mut $object) {
            edit(&mut object.$content, |content| $default(content, $phase));
        }

        fn spec_changed(new: &$object, old: &$object) -> bool {
            new.$content != old.$content
        }

        fn validate(object: &$object, errors: &mut Errors) {
            let content = json!(object.$content);
            $validate(&Cursor::new(&content, stringify!($content)), $phase, errors);
        }

        fn cells(object: &$object) -> Vec<Value> {
            $cells(&json!(object.$content)).into()
        }
    };
}

pub(super) struct MutatingWebhooks;
pub(super) struct ValidatingWebhooks;
pub(super) struct MutatingPolicies;
pub(super) struct ValidatingPolicies;
pub(super) struct MutatingBindings;
pub(super) struct ValidatingBindings;

impl Definition for MutatingWebhooks {
    const DESCRIPTOR: &'static Descriptor =
        &descriptor::<Self::Object>("mutatingwebhookconfiguration", WEBHOOK_COLUMNS);
    shared!(
        v1::MutatingWebhookConfiguration,
        webhooks,
        Phase::Mutating,
        webhooks::default,
        webhooks::validate,
        webhooks::cells
    );
}

impl Definition for ValidatingWebhooks {
    const DESCRIPTOR: &'static Descriptor =
        &descriptor::<Self::Object>("validatingwebhookconfiguration", WEBHOOK_COLUMNS);
    shared!(
        v1::ValidatingWebhookConfiguration,
        webhooks,
        Phase::Validating,
        webhooks::default,
        webhooks::validate,
        webhooks::cells
    );
}

impl Definition for MutatingPolicies {
    const DESCRIPTOR: &'static Descriptor = &descriptor::<Self::Object>(
        "mutatingadmissionpolicy",
        &[
            Column::NAME,
            Column::integer("Mutations", "The number of mutations."),
            PARAM_KIND,
            Column::AGE,
        ],
    );
    shared!(
        v1::MutatingAdmissionPolicy,
        spec,
        Phase::Mutating,
        policies::default,
        policies::validate,
        policies::cells
    );
}

impl Definition for ValidatingPolicies {
    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        subresources: &[Subresource::status("ValidatingAdmissionPolicy")],
        ..descriptor::<Self::Object>(
            "validatingadmissionpolicy",
            &[
                Column::NAME,
                Column::integer("Validations", "The number of validations."),
                PARAM_KIND,
                Column::AGE,
            ],
        )
    };
    shared!(
        v1::ValidatingAdmissionPolicy,
        spec,
        Phase::Validating,
        policies::default,
        policies::validate,
        policies::cells
    );

    const STATUS_KEEPS_METADATA: bool = true;

    fn validate_status(object: &Self::Object, errors: &mut Errors) {
        let Some(status) = &object.status else { return };
        super::conditions::validate(status.conditions.as_deref().unwrap_or_default(), errors);
        let checked = json!(status.type_checking);
        for warning in Cursor::new(&checked, "status.typeChecking")
            .at("expressionWarnings")
            .items()
        {
            warning.at("warning").require(errors);
            warning
                .at("fieldRef")
                .require_format(policies::field_reference, errors);
        }
    }

    /// The name of a policy is the prefix of its keys in the audit log.
    fn validate_create(object: &Self::Object, errors: &mut Errors) {
        if Self::name(object.metadata.name.as_deref().unwrap_or("")).is_empty() {
            return;
        }
        let spec = json!(object.spec);
        for annotation in Cursor::new(&spec, "spec").at("auditAnnotations").items() {
            errors.push(annotation.at("key").invalid("needs a valid metadata.name"));
        }
    }

    fn prepare_create(object: &mut Self::Object) {
        object.status = Some(v1::ValidatingAdmissionPolicyStatus::default());
    }

    fn prepare_update(object: &mut Self::Object, old: &Self::Object, part: Part) {
        if part == Part::Status {
            object.spec.clone_from(&old.spec);
        } else {
            object.status.clone_from(&old.status);
        }
    }
}

impl Definition for MutatingBindings {
    const DESCRIPTOR: &'static Descriptor =
        &descriptor::<Self::Object>("mutatingadmissionpolicybinding", BINDING_COLUMNS);
    shared!(
        v1::MutatingAdmissionPolicyBinding,
        spec,
        Phase::Mutating,
        policies::default_binding,
        policies::validate_binding,
        policies::binding_cells
    );
}

impl Definition for ValidatingBindings {
    const DESCRIPTOR: &'static Descriptor =
        &descriptor::<Self::Object>("validatingadmissionpolicybinding", BINDING_COLUMNS);
    shared!(
        v1::ValidatingAdmissionPolicyBinding,
        spec,
        Phase::Validating,
        policies::default_binding,
        policies::validate_binding,
        policies::binding_cells
    );
}

const fn descriptor<T: Resource<Scope: ScopeMarker>>(
    singular: &'static str,
    columns: &'static [Column],
) -> Descriptor {
    Descriptor {
        categories: &["api-extensions"],
        columns,
        ..Descriptor::of::<T>(singular)
    }
}

fn edit<T: Serialize + DeserializeOwned>(typed: &mut T, change: impl FnOnce(&mut Value)) {
    let mut value = json!(typed);
    change(&mut value);
    *typed = serde_json::from_value(value).expect("defaults have the types of their fields");
}

fn fill(object: &mut Value, field: &str, default: Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.entry(field).or_insert(default);
    }
}
