//! The rules that several kinds of the group share.

use crate::kinds::checks::Checks as _;
use crate::kinds::storage::driver_name;
use crate::validation::{Errors, FieldError, Path, format};
use k8s_openapi::api::resource::v1::{DeviceSelector, OpaqueDeviceConfiguration};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;

/// Kubernetes' limit for most lists and maps of the group.
pub(super) const ENTRIES: usize = 32;
const TEXT_BYTES: usize = 10 << 10;
const IDENTIFIER_BYTES: usize = 32;
const BINDING_CONDITIONS: usize = 4;

pub(super) const EFFECTS: &[&str] = &["NoExecute", "NoSchedule", "None"];

/// Checks each item, unless there are too many.
pub(super) fn list<T>(
    items: Option<&[T]>,
    most: usize,
    path: &Path<'_>,
    errors: &mut Errors,
    check: impl FnMut(&T, &Path<'_>, &mut Errors),
) {
    let items = items.unwrap_or_default();
    if items.len() > most {
        return errors.too_many(path, items.len(), most);
    }
    errors.check_items(path, items, check);
}

/// As [`list`]. `check` gives the key of an item, which no other may have.
pub(super) fn set<T, K: Ord + Serialize>(
    items: Option<&[T]>,
    most: usize,
    path: &Path<'_>,
    errors: &mut Errors,
    check: impl Fn(&T, &Path<'_>, &mut Errors) -> K,
) {
    let mut seen = BTreeSet::new();
    list(items, most, path, errors, |item, path, errors| {
        if let Some(key) = seen.replace(check(item, path, errors)) {
            errors.duplicate(path, key);
        }
    });
}

pub(super) fn label(name: &str, path: &Path<'_>, errors: &mut Errors) {
    errors.check_format(path, name, format::dns_label);
}

pub(super) fn length(text: Option<&str>, most: usize, path: &Path<'_>, errors: &mut Errors) {
    if text.is_some_and(|it| it.len() > most) {
        errors.too_long(path, most);
    }
}

/// Exactly one of these fields must be given.
pub(super) fn one_of(fields: &[(&str, bool)], path: &Path<'_>, errors: &mut Errors) {
    let given: Vec<&str> = fields.iter().filter(|it| it.1).map(|it| it.0).collect();
    if given.len() != 1 {
        let names: Vec<&str> = fields.iter().map(|it| it.0).collect();
        let detail = format!("set exactly one of `{}`", names.join("`, `"));
        errors.push(if given.is_empty() {
            FieldError::required(path, &detail)
        } else {
            FieldError::invalid(path, given, detail)
        });
    }
}

pub(super) fn pool_name(name: &str, path: &Path<'_>, errors: &mut Errors) {
    if name.is_empty() {
        errors.required(path, "");
    } else if name.len() > format::SUBDOMAIN_BYTES {
        errors.too_long(path, format::SUBDOMAIN_BYTES);
    } else {
        for part in name.split('/') {
            errors.check_format(path, part, format::dns_subdomain);
        }
    }
}

/// The name of an attribute or a capacity, with or without a domain.
pub(super) fn attribute_name(name: &str, path: &Path<'_>, errors: &mut Errors) {
    let identifier = match name.split_once('/') {
        // Kubernetes accepts any name with a second slash.
        Some((_, rest)) if rest.contains('/') => return,
        Some((domain, identifier)) => {
            driver_name(domain, path, errors);
            identifier
        }
        None => name,
    };
    length(Some(identifier), IDENTIFIER_BYTES, path, errors);
    if !identifier.starts_with(|it: char| !it.is_ascii_digit())
        || identifier.contains(|it: char| !it.is_ascii_alphanumeric() && it != '_')
    {
        let detail = "must have only letters, digits and '_', and not start with a digit";
        errors.invalid(path, identifier, detail);
    }
}

pub(super) fn selectors(all: Option<&[DeviceSelector]>, parent: &Path<'_>, errors: &mut Errors) {
    list(
        all,
        ENTRIES,
        &parent.child("selectors"),
        errors,
        |it, path, errors| {
            let path = path.child("cel");
            match &it.cel {
                Some(cel) => length(
                    Some(&cel.expression),
                    TEXT_BYTES,
                    &path.child("expression"),
                    errors,
                ),
                None => errors.required(&path, ""),
            }
        },
    );
}

pub(super) fn opaque(
    config: Option<&OpaqueDeviceConfiguration>,
    parent: &Path<'_>,
    errors: &mut Errors,
) {
    let path = parent.child("opaque");
    let Some(config) = config else {
        return errors.required(&path, "");
    };
    driver_name(&config.driver, &path.child("driver"), errors);
    driver_data(&config.parameters.0, &path.child("parameters"), errors);
}

pub(super) fn driver_data(data: &Value, path: &Path<'_>, errors: &mut Errors) {
    match data {
        Value::Null => errors.required(path, ""),
        Value::Object(_) => length(Some(&data.to_string()), TEXT_BYTES, path, errors),
        _ => errors.invalid(path, data, "must be a JSON object"),
    }
}

pub(super) fn binding_conditions(
    ready: Option<&[String]>,
    failed: Option<&[String]>,
    parent: &Path<'_>,
    errors: &mut Errors,
) {
    for (field, own, taken) in [
        ("bindingConditions", ready, None),
        ("bindingFailureConditions", failed, ready),
    ] {
        let path = parent.child(field);
        if own.is_none() && ready.or(failed).is_some() {
            let detail = "set both bindingConditions and bindingFailureConditions, or neither";
            errors.invalid(&path, own, detail);
        }
        set(
            own,
            BINDING_CONDITIONS,
            &path,
            errors,
            |name, path, errors| {
                errors.check_format(path, name, format::qualified_name);
                if taken.is_some_and(|it| it.contains(name)) {
                    errors.invalid(path, name, "is also in bindingConditions");
                }
                name.clone()
            },
        );
    }
}
