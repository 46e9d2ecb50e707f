//! Checking and applying the label selectors that stand in objects.

use super::metadata;
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use std::collections::BTreeMap;

/// Finds what is wrong with a selector.
pub(super) fn validate(selector: &LabelSelector, path: &Path<'_>, errors: &mut Errors) {
    if let Some(labels) = &selector.match_labels {
        metadata::labels(labels, &path.child("matchLabels"), errors);
    }
    let field = path.child("matchExpressions");
    for (index, requirement) in selector.match_expressions.iter().flatten().enumerate() {
        self::requirement(requirement, &field.index(index), errors);
    }
}

fn requirement(requirement: &LabelSelectorRequirement, path: &Path<'_>, errors: &mut Errors) {
    let values = requirement.values.as_deref().unwrap_or_default();
    operator(&requirement.operator, values, path, errors);
    errors.check_format(&path.child("key"), &requirement.key, format::qualified_name);
    let field = path.child("values");
    errors.check_formats(&field, values, format::label_value);
}

/// Checks that the operator of a requirement is known, and has values only if it takes any.
pub(super) fn operator(operator: &str, values: &[String], path: &Path<'_>, errors: &mut Errors) {
    match operator {
        "In" | "NotIn" if values.is_empty() => errors.required(
            &path.child("values"),
            "must be specified when `operator` is 'In' or 'NotIn'",
        ),
        "Exists" | "DoesNotExist" if !values.is_empty() => errors.forbidden(
            &path.child("values"),
            "may not be specified when `operator` is 'Exists' or 'DoesNotExist'",
        ),
        "In" | "NotIn" | "Exists" | "DoesNotExist" => {}
        other => errors.invalid(
            &path.child("operator"),
            other,
            "not a valid selector operator",
        ),
    }
}

/// Whether a selector asks for nothing, and so would take everything.
pub(super) fn is_empty(selector: &LabelSelector) -> bool {
    selector
        .match_labels
        .as_ref()
        .is_none_or(BTreeMap::is_empty)
        && selector
            .match_expressions
            .as_ref()
            .is_none_or(Vec::is_empty)
}

/// Whether labels satisfy a selector. None if the selector itself is broken.
pub(super) fn matches(selector: &LabelSelector, labels: &BTreeMap<String, String>) -> Option<bool> {
    let mut mistakes = Errors::new();
    validate(selector, &Path::new(""), &mut mistakes);
    if !mistakes.is_empty() {
        return None;
    }
    let parsed = crate::selector::LabelSelector::from_typed(selector).ok()?;
    Some(parsed.matches_map(labels))
}

/// A selector as tables show it: `app=web,tier in (a,b),!debug`.
pub(super) fn shown(selector: &LabelSelector) -> String {
    let mut parts: Vec<String> = selector
        .match_labels
        .iter()
        .flatten()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    for requirement in selector.match_expressions.iter().flatten() {
        let mut values = requirement.values.clone().unwrap_or_default();
        values.sort();
        let (key, values) = (&requirement.key, values.join(","));
        parts.push(match requirement.operator.as_str() {
            "In" => format!("{key} in ({values})"),
            "NotIn" => format!("{key} notin ({values})"),
            "DoesNotExist" => format!("!{key}"),
            _ => key.clone(),
        });
    }
    parts.sort();
    if parts.is_empty() {
        "<none>".to_owned()
    } else {
        parts.join(",")
    }
}
