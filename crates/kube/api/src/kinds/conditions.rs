//! The rules for conditions in Kubernetes' standard form (`metav1.Condition`).

use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use std::collections::BTreeSet;

/// Kubernetes' limits.
const REASON_BYTES: usize = 1024;
const MESSAGE_BYTES: usize = 32 << 10;

pub(super) const ZERO_TIME_SECONDS: i64 = -62_135_596_800;

pub(super) fn validate(conditions: &[Condition], errors: &mut Errors) {
    validate_at(conditions, &Path::new("status.conditions"), errors);
}

pub(super) fn validate_at(conditions: &[Condition], field: &Path<'_>, errors: &mut Errors) {
    let mut seen = BTreeSet::new();
    for (index, condition) in conditions.iter().enumerate() {
        let (path, name) = (field.index(index), &condition.type_);
        errors.check_format(&path.child("type"), name, format::qualified_name);
        errors.check_unique(&path.child("type"), name, &mut seen);
        let known = ["False", "True", "Unknown"];
        errors.check_choice(&path.child("status"), &condition.status, &known);
        let generation = condition.observed_generation.unwrap_or(0);
        validation::non_negative(errors, &path.child("observedGeneration"), generation);
        // The reader gives Go's zero time, in the year 1, for one that is left out.
        if condition.last_transition_time.0.as_second() == ZERO_TIME_SECONDS {
            errors.required(&path.child("lastTransitionTime"), "");
        }
        reason(&condition.reason, &path.child("reason"), errors);
        errors.check_length(&path.child("message"), &condition.message, MESSAGE_BYTES);
    }
}

fn reason(text: &str, field: &Path<'_>, errors: &mut Errors) {
    let is_word = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let is_valid = text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text.ends_with(is_word)
        && text
            .chars()
            .all(|it| is_word(it) || matches!(it, ',' | ':'));
    if text.is_empty() {
        errors.required(field, "");
    } else if text.len() > REASON_BYTES {
        errors.too_long(field, REASON_BYTES);
    } else if !is_valid {
        let detail = "must start with a letter, have only letters, digits, '_', ',' and ':', and not end with ',' or ':'";
        errors.invalid(field, text, detail);
    }
}
