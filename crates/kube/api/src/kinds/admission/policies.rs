//! The specs of admission policies and of their bindings.

use super::{Cursor, Phase, fill, matching};
use crate::jsonpath::Template;
use crate::kinds::checks::Checks as _;
use crate::limits::AUDIT_ANNOTATIONS;
use crate::validation::{Errors, FieldError, format};
use serde_json::{Value, json};

/// The expression of one audit annotation, as in Kubernetes.
const AUDIT_EXPRESSION_BYTES: usize = 5 << 10;

/// The words that CEL reserves.
const RESERVED: &str = "as break const continue else false for function if import in let loop \
    namespace null package return true var void while";

const UNSET: &str = "<unset>";

pub(super) fn default(spec: &mut Value, _: Phase) {
    if spec.is_null() {
        *spec = json!({});
    }
    fill(spec, "failurePolicy", json!("Fail"));
    if let Some(constraints) = spec.get_mut("matchConstraints") {
        matching::default(constraints);
    }
}

pub(super) fn default_binding(spec: &mut Value, _: Phase) {
    if let Some(resources) = spec.get_mut("matchResources") {
        matching::default(resources);
    }
}

pub(super) fn validate(spec: &Cursor<'_>, phase: Phase, errors: &mut Errors) {
    spec.at("failurePolicy")
        .require_one_of(&["Fail", "Ignore"], errors);
    let (params, constraints) = (spec.at("paramKind"), spec.at("matchConstraints"));
    if params.is_set() {
        params
            .at("apiVersion")
            .require_format(group_version, errors);
        params
            .at("kind")
            .require_format(|kind| format::dns1035_label(&kind.to_lowercase()), errors);
    }
    if constraints.require(errors) {
        matching::validate(&constraints, errors);
        constraints.at("resourceRules").require(errors);
    }
    matching::conditions(&spec.at("matchConditions"), errors);
    for variable in spec.at("variables").items() {
        let name = variable.at("name");
        let is_identifier = !name.text().starts_with(|c: char| c.is_ascii_digit())
            && name
                .text()
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || c == '_')
            && !RESERVED.split(' ').any(|it| it == name.text());
        if name.require(errors) && !is_identifier {
            errors.push(name.invalid("must be a valid CEL identifier"));
        }
        variable.at("expression").require(errors);
    }
    match phase {
        Phase::Mutating => mutations(spec, errors),
        Phase::Validating => validations(spec, errors),
    }
}

fn group_version(text: &str) -> Vec<String> {
    match text.split_once('/') {
        None => format::dns1035_label(text),
        Some(("", version)) => format::dns1035_label(version),
        Some((group, version)) => {
            [format::dns_subdomain(group), format::dns1035_label(version)].concat()
        }
    }
}

/// A JSONPath without its braces. As in Kubernetes, any words may stand before its first step.
pub(super) fn field_reference(text: &str) -> Vec<String> {
    let mut steps = text.trim();
    if steps.starts_with(|it: char| it.is_alphabetic() || it == '_') {
        steps = steps.trim_start_matches(|it: char| !matches!(it, '.' | '['));
    }
    match Template::parse(&format!("{{{steps}}}")) {
        Ok(_) => Vec::new(),
        Err(why) => vec![format!("must be a JSONPath: {why}")],
    }
}

pub(super) fn validate_binding(spec: &Cursor<'_>, phase: Phase, errors: &mut Errors) {
    spec.at("policyName")
        .require_format(format::dns_subdomain, errors);
    let (params, resources) = (spec.at("paramRef"), spec.at("matchResources"));
    if params.is_set() {
        let (name, selector) = (params.at("name"), params.at("selector"));
        match (name.is_set(), selector.is_set()) {
            (false, false) => {
                errors.required(&params.path(), "one of name or selector must be specified");
            }
            (true, true) => errors.extend([name, selector].map(|field| {
                FieldError::forbidden(&field.path(), "name and selector are mutually exclusive")
            })),
            (true, false) => name.require_format(format::path_segment, errors),
            (false, true) => matching::selector(&selector, errors),
        }
        params
            .at("parameterNotFoundAction")
            .require_one_of(&["Allow", "Deny"], errors);
    }
    if resources.is_set() {
        matching::validate(&resources, errors);
    }
    if phase == Phase::Mutating {
        no_deletions(&resources, errors);
    }
    let actions = spec.at("validationActions");
    if phase == Phase::Validating && actions.require(errors) {
        actions.distinct(None, errors);
        for action in actions.items() {
            action.require_one_of(&["Audit", "Deny", "Warn"], errors);
        }
        if actions.has("Deny") && actions.has("Warn") {
            errors.push(actions.invalid("must not contain both Deny and Warn"));
        }
    }
}

pub(super) fn cells(spec: &Value) -> [Value; 2] {
    let count = |list: &str| spec[list].as_array().map_or(0, Vec::len);
    let params = &spec["paramKind"];
    let kind = params["apiVersion"].as_str().zip(params["kind"].as_str());
    let kind = kind.map_or(UNSET.to_owned(), |(version, kind)| {
        format!("{version}/{kind}")
    });
    [
        (count("validations") + count("mutations")).into(),
        kind.into(),
    ]
}

pub(super) fn binding_cells(spec: &Value) -> [Value; 2] {
    let params = &spec["paramRef"];
    let shown = match (
        params["name"].as_str(),
        serde_json::from_value(params["selector"].clone()),
    ) {
        (Some(name), _) => format!("{}/{name}", params["namespace"].as_str().unwrap_or("*")),
        (None, Ok(selector)) => crate::kinds::label_selector::shown(&selector),
        (None, Err(_)) => UNSET.to_owned(),
    };
    [spec["policyName"].clone(), shown.into()]
}

fn validations(spec: &Cursor<'_>, errors: &mut Errors) {
    let (validations, annotations) = (spec.at("validations"), spec.at("auditAnnotations"));
    if !validations.is_set() && !annotations.is_set() {
        let detail = "validations or auditAnnotations must contain at least one item";
        errors.extend(
            [&validations, &annotations].map(|list| FieldError::required(&list.path(), detail)),
        );
    }
    for validation in validations.items() {
        validation.at("expression").require(errors);
        let (message, reason) = (validation.at("message"), validation.at("reason"));
        if message.text().trim().contains(['\n', '\r']) {
            errors.push(message.invalid("must not contain line breaks"));
        }
        if message.value.is_string() && !message.is_set() {
            errors.push(message.invalid("must not be blank"));
        }
        if reason.value.is_string() {
            reason.require_one_of(&["Forbidden", "Invalid", "RequestEntityTooLarge"], errors);
        }
    }
    annotations.at_most(AUDIT_ANNOTATIONS, errors);
    annotations.distinct(Some("key"), errors);
    for annotation in annotations.items() {
        // The audit log puts the name of the policy before the key.
        annotation.at("key").require_format(
            |key| format::qualified_name(&format!("policy/{key}")),
            errors,
        );
        let value = annotation.at("valueExpression");
        if value.require(errors) && value.text().trim().len() > AUDIT_EXPRESSION_BYTES {
            errors.too_long(&value.path(), AUDIT_EXPRESSION_BYTES);
        }
    }
}

/// A deletion has nothing to mutate.
fn no_deletions(matching: &Cursor<'_>, errors: &mut Errors) {
    let rules = matching.at("resourceRules");
    if rules
        .items()
        .iter()
        .any(|rule| rule.at("operations").has("DELETE"))
    {
        let choices = ["*", "CONNECT", "CREATE", "UPDATE"];
        errors.not_supported(&rules.at("operations").path(), "DELETE", &choices);
    }
}

fn mutations(spec: &Cursor<'_>, errors: &mut Errors) {
    no_deletions(&spec.at("matchConstraints"), errors);
    spec.at("mutations").require(errors);
    for mutation in spec.at("mutations").items() {
        let how = mutation.at("patchType");
        how.require_one_of(&["ApplyConfiguration", "JSONPatch"], errors);
        let [wanted, other] = match how.text() {
            "ApplyConfiguration" => ["applyConfiguration", "jsonPatch"],
            "JSONPatch" => ["jsonPatch", "applyConfiguration"],
            _ => continue,
        }
        .map(|field| mutation.at(field));
        if wanted.require(errors) {
            wanted.at("expression").require(errors);
        }
        if other.is_set() {
            errors.push(other.invalid(&format!(
                "must not be specified when patchType is {}",
                how.text()
            )));
        }
    }
    spec.at("reinvocationPolicy")
        .require_one_of(&["IfNeeded", "Never"], errors);
}
