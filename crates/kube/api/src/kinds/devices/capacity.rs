//! The amounts of a slice: capacities with their request policies, and counters.

use super::rules::{self, ENTRIES};
use crate::kinds::checks::Checks as _;
use crate::kinds::pod::resources::amount;
use crate::quantity::Quantity;
use crate::validation::{Errors, Path};
use k8s_openapi::api::resource::v1::{CapacityRequestPolicyRange, Counter, DeviceCapacity};
use k8s_openapi::apimachinery::pkg::api::resource;
use std::collections::BTreeMap;

/// Kubernetes' limit.
const VALID_VALUES: usize = 10;

/// A missing amount is zero.
pub(super) fn default(value: &mut resource::Quantity) {
    if value.0.is_empty() {
        value.0.push('0');
    }
}

pub(super) fn counters(all: &BTreeMap<String, Counter>, parent: &Path<'_>, errors: &mut Errors) {
    let path = parent.child("counters");
    match all.len() {
        0 => errors.required(&path, ""),
        1..=ENTRIES => all
            .keys()
            .for_each(|name| rules::label(name, &path, errors)),
        count => errors.too_many(&path, count, ENTRIES),
    }
}

pub(super) fn validate(
    capacity: &DeviceCapacity,
    is_shared: bool,
    parent: &Path<'_>,
    errors: &mut Errors,
) {
    let Some(policy) = &capacity.request_policy else {
        return;
    };
    let (path, whole) = (parent.child("requestPolicy"), amount(&capacity.value));
    let usual = policy.default.as_ref().map(amount);
    match (&policy.valid_values, &policy.valid_range, usual) {
        _ if !is_shared => errors.forbidden(&path, "needs allowMultipleAllocations"),
        (None, None, _) => {}
        (Some(_), Some(_), _) => {
            errors.forbidden(&path, "set `validValues` or `validRange`, not both");
        }
        (_, _, None) => errors.required(&path.child("default"), ""),
        (Some(all), None, Some(usual)) => {
            values(all, usual, whole, &path.child("validValues"), errors)
        }
        (None, Some(it), Some(usual)) => range(it, usual, whole, &path.child("validRange"), errors),
    }
}

fn values(
    all: &[resource::Quantity],
    usual: Quantity,
    whole: Quantity,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let mut last = None;
    rules::list(Some(all), VALID_VALUES, path, errors, |it, path, errors| {
        let value = amount(it);
        if last.replace(value.units()) >= Some(value.units()) || value > whole {
            let detail =
                "must be above the value before it in whole units, and within the capacity";
            errors.invalid(path, it, detail);
        }
    });
    if all.iter().all(|it| amount(it) != usual) {
        errors.invalid(path, all, "must include the default");
    }
}

fn range(
    range: &CapacityRequestPolicyRange,
    usual: Quantity,
    whole: Quantity,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    if range.min.0.is_empty() {
        return errors.required(&path.child("min"), "");
    }
    let mut refuse = |field: &str, value: Quantity, detail: &str| {
        errors.invalid(&path.child(field), value.to_string(), detail);
    };
    let (min, max) = (amount(&range.min), range.max.as_ref().map(amount));
    if min > whole.min(usual) {
        refuse("min", min, "must not be above the default or the capacity");
    }
    if let Some(max) = max.filter(|max| *max < min.max(usual) || *max > whole) {
        refuse(
            "max",
            max,
            "must be at least min and the default, and within the capacity",
        );
    }
    if let Some(step) = range.step.as_ref().map(amount) {
        let is_reached = |it: Quantity| {
            it.units()
                .saturating_sub(min.units())
                .checked_rem(step.units())
                == Some(0)
        };
        if min.plus(&step) > whole || !is_reached(usual) || !max.is_none_or(is_reached) {
            refuse(
                "step",
                step,
                "must lead from min to the default and to max, within the capacity",
            );
        }
    }
}
