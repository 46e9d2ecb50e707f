//! The spec of a claim: requests, constraints and configuration.

use super::rules::{self, EFFECTS, ENTRIES};
use crate::device_claim::{alternatives, requests};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, FieldError, Path, format};
use k8s_openapi::api::resource::v1::{
    DeviceRequest, DeviceToleration, ExactDeviceRequest, ResourceClaimSpec,
};

/// Kubernetes' limit.
const SUBREQUESTS: usize = 8;

pub(super) fn default(spec: &mut ResourceClaimSpec) {
    let amount = |mode: &mut Option<String>, count: &mut Option<i64>| {
        if mode.get_or_insert_with(|| "ExactCount".into()) == "ExactCount" {
            count.get_or_insert(1);
        }
    };
    for request in spec
        .devices
        .get_or_insert_default()
        .requests
        .get_or_insert_default()
    {
        if let Some(it) = &mut request.exactly {
            amount(&mut it.allocation_mode, &mut it.count);
            default_tolerations(&mut it.tolerations);
        }
        for it in request.first_available.iter_mut().flatten() {
            amount(&mut it.allocation_mode, &mut it.count);
            default_tolerations(&mut it.tolerations);
        }
    }
}

pub(super) fn default_tolerations(all: &mut Option<Vec<DeviceToleration>>) {
    for toleration in all.iter_mut().flatten() {
        toleration.operator.get_or_insert_with(|| "Equal".into());
    }
}

pub(super) fn validate(spec: &ResourceClaimSpec, path: &Path<'_>, errors: &mut Errors) {
    let Some(devices) = &spec.devices else { return };
    let (all, field) = (devices.requests.as_deref(), path.child("requests"));
    rules::set(all, ENTRIES, &field, errors, request);
    let (all, field) = (devices.constraints.as_deref(), path.child("constraints"));
    rules::list(all, ENTRIES, &field, errors, |it, path, errors| {
        references(spec, it.requests.as_deref(), path, errors);
        let (field, name) = match (&it.match_attribute, &it.distinct_attribute) {
            (Some(name), _) => (path.child("matchAttribute"), name),
            (None, Some(name)) => (path.child("distinctAttribute"), name),
            (None, None) => {
                let detail = "set `matchAttribute` or `distinctAttribute`";
                return errors.required(path, detail);
            }
        };
        rules::attribute_name(name, &field, errors);
        if !name.contains('/') {
            errors.invalid(&field, name, "must be DOMAIN/NAME");
        }
    });
    let (all, field) = (devices.config.as_deref(), path.child("config"));
    rules::list(all, ENTRIES, &field, errors, |it, path, errors| {
        references(spec, it.requests.as_deref(), path, errors);
        rules::opaque(it.opaque.as_ref(), path, errors);
    });
}

pub(super) fn references(
    spec: &ResourceClaimSpec,
    names: Option<&[String]>,
    parent: &Path<'_>,
    errors: &mut Errors,
) {
    let field = parent.child("requests");
    rules::set(names, ENTRIES, &field, errors, |name, path, errors| {
        reference(spec, name, path, errors);
        name.clone()
    });
}

pub(super) fn reference(
    spec: &ResourceClaimSpec,
    name: &str,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let is_meant = |request: &DeviceRequest| match name.split_once('/') {
        Some((parent, own)) => {
            request.name == parent
                && request
                    .first_available
                    .iter()
                    .flatten()
                    .any(|it| it.name == own)
        }
        None => request.name == name,
    };
    if !requests(spec).iter().any(is_meant) {
        let detail = "must name a request of the claim, as REQUEST or REQUEST/SUBREQUEST";
        errors.invalid(path, name, detail);
    }
}

fn request(request: &DeviceRequest, path: &Path<'_>, errors: &mut Errors) -> String {
    rules::label(&request.name, &path.child("name"), errors);
    match (&request.exactly, request.first_available.as_deref()) {
        (Some(only), None) => exact(only, &path.child("exactly"), errors),
        (None, Some(all)) => {
            let field = path.child("firstAvailable");
            rules::set(
                Some(all),
                SUBREQUESTS,
                &field,
                errors,
                |it, path, errors| {
                    rules::label(&it.name, &path.child("name"), errors);
                    it.name.clone()
                },
            );
            // Each alternative has a copy of the name.
            if all.len() <= SUBREQUESTS {
                for (index, (_, it)) in alternatives(request).iter().enumerate() {
                    exact(it, &field.index(index), errors);
                }
            }
        }
        (only, all) => {
            let fields = [
                ("exactly", only.is_some()),
                ("firstAvailable", all.is_some()),
            ];
            rules::one_of(&fields, path, errors);
        }
    }
    request.name.clone()
}

fn exact(request: &ExactDeviceRequest, path: &Path<'_>, errors: &mut Errors) {
    let (class, field) = (&request.device_class_name, path.child("deviceClassName"));
    errors.require_format(&field, class, format::dns_subdomain);
    rules::selectors(request.selectors.as_deref(), path, errors);
    let (mode, count) = (
        request.allocation_mode.as_deref(),
        request.count.unwrap_or(0),
    );
    errors.check_optional_choice(&path.child("allocationMode"), mode, &["All", "ExactCount"]);
    let mistake = match mode {
        Some("All") if count != 0 => Some("must not be set when allocationMode is All"),
        Some("ExactCount") if count <= 0 => Some("must be greater than zero"),
        _ => None,
    };
    errors.extend(mistake.map(|it| FieldError::invalid(&path.child("count"), count, it)));
    let (all, field) = (request.tolerations.as_deref(), path.child("tolerations"));
    rules::list(all, usize::MAX, &field, errors, toleration);
}

fn toleration(it: &DeviceToleration, path: &Path<'_>, errors: &mut Errors) {
    errors.check_member(path, "key", &it.key, format::qualified_name);
    let field = path.child("value");
    match (it.operator.as_deref(), &it.value) {
        (Some("Equal"), Some(value)) => errors.check_format(&field, value, format::label_value),
        (Some("Exists"), Some(value)) => {
            errors.invalid(&field, value, "must be empty with `Exists`");
        }
        (operator, _) => {
            errors.check_optional_choice(&path.child("operator"), operator, &["Equal", "Exists"])
        }
    }
    errors.check_optional_choice(&path.child("effect"), it.effect.as_deref(), EFFECTS);
}
