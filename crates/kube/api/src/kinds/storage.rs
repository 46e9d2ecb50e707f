//! The rules that the kinds of storage share.

use crate::kind::Behaviour;
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

pub(super) const BEHAVIOUR: Behaviour = Behaviour {
    answers_deleted: true,
    ..Behaviour::USUAL
};

pub(super) const VOLUME_MODES: &[&str] = &["Block", "Filesystem"];

/// The access modes with their short forms, in the order of tables.
const ACCESS_MODES: [(&str, &str); 4] = [
    ("ReadWriteOnce", "RWO"),
    ("ReadOnlyMany", "ROX"),
    ("ReadWriteMany", "RWX"),
    ("ReadWriteOncePod", "RWOP"),
];

/// The longest name of a driver, from the CSI specification.
const DRIVER_NAME_BYTES: usize = 63;

pub(super) fn access_modes(modes: &[String], field: &Path<'_>, errors: &mut Errors) {
    if modes.is_empty() {
        errors.required(field, "at least 1 access mode is required");
    }
    let known = ACCESS_MODES.map(|(name, _)| name);
    for mode in modes {
        errors.check_choice(field, mode, &known);
    }
    let has = |name: &str| modes.iter().any(|mode| mode == name);
    if has("ReadWriteOncePod") && known.iter().filter(|name| has(name)).count() > 1 {
        let detail = "may not use ReadWriteOncePod with other access modes";
        errors.forbidden(field, detail);
    }
}

/// Checks the name of another object, which may be left out.
pub(super) fn optional_name(name: Option<&str>, field: &Path<'_>, errors: &mut Errors) {
    if let Some(name) = name.filter(|name| !name.is_empty()) {
        errors.check_format(field, name, format::dns_subdomain);
    }
}

pub(super) fn driver_name(name: &str, field: &Path<'_>, errors: &mut Errors) {
    if name.is_empty() {
        return errors.required(field, "");
    }
    errors.check_length(field, name, DRIVER_NAME_BYTES);
    validation::each(
        errors,
        field,
        name,
        format::dns_subdomain(&name.to_lowercase()),
    );
}

pub(super) fn modes_cell(modes: Option<&[String]>) -> Value {
    let modes = modes.unwrap_or_default();
    let given = ACCESS_MODES
        .iter()
        .filter(|(name, _)| modes.iter().any(|mode| mode == name));
    given
        .map(|(_, short)| *short)
        .collect::<Vec<_>>()
        .join(",")
        .into()
}

pub(super) fn phase_cell(metadata: &ObjectMeta, phase: Option<&str>) -> Value {
    match metadata.deletion_timestamp {
        Some(_) => "Terminating".into(),
        None => phase.unwrap_or("").into(),
    }
}

pub(super) fn or_unset(text: Option<&str>) -> Value {
    text.unwrap_or("<unset>").into()
}
