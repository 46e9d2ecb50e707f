//! LimitRange: defaults and bounds for the resources of containers, pods and claims.

use super::pod::resources::{self, amount};
use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::quantity::Quantity;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{LimitRange, LimitRangeItem};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) struct LimitRanges;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["limits"],
    columns: &[
        Column::NAME,
        Column {
            kind: "date",
            ..Column::text("Created At", "When it was created.")
        },
    ],
    ..Descriptor::of::<LimitRange>("limitrange")
};

impl Definition for LimitRanges {
    type Object = LimitRange;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        created_by_update: true,
        ..Behaviour::USUAL
    };

    fn default(object: &mut LimitRange) {
        let limits = object.spec.get_or_insert_default().limits.iter_mut();
        for item in limits.filter(|item| item.type_ == "Container") {
            // Of equal names the last one stays.
            let defaults = [&item.max, &item.default].into_iter().flatten();
            item.default = Some(defaults.flat_map(Clone::clone).collect());
            let requests = [&item.min, &item.default, &item.default_request]
                .into_iter()
                .flatten();
            item.default_request = Some(requests.flat_map(Clone::clone).collect());
        }
    }

    fn validate(object: &LimitRange, errors: &mut Errors) {
        let (path, mut seen) = (Path::new("spec.limits"), BTreeSet::new());
        for (index, item) in object.spec.iter().flat_map(|spec| &spec.limits).enumerate() {
            let path = path.index(index);
            errors.check_unique(&path.child("type"), &item.type_, &mut seen);
            of_type(item, &path, errors);
            bounds(item, &path, errors);
            exact_defaults(item, &path.child("defaultRequest"), errors);
        }
    }

    fn cells(object: &LimitRange) -> Vec<Value> {
        vec![serde_json::json!(object.metadata.creation_timestamp)]
    }
}

fn of_type(item: &LimitRangeItem, path: &Path<'_>, errors: &mut Errors) {
    match item.type_.as_str() {
        "Container" => {}
        "Pod" => {
            let defaults = [
                ("default", item.default.is_some()),
                ("defaultRequest", item.default_request.is_some()),
            ];
            let detail = "may not be specified when `type` is 'Pod'";
            errors.forbid_set(path, &defaults, detail);
        }
        "PersistentVolumeClaim" => {
            if !item
                .min
                .iter()
                .chain(&item.max)
                .any(|list| list.contains_key("storage"))
            {
                errors.required(
                    &path.child("limits"),
                    "give min.storage, max.storage, or both",
                );
            }
        }
        other if other.contains('/') => {
            errors.check_format(&path.child("type"), other, format::qualified_name)
        }
        other => errors.invalid(
            &path.child("type"),
            other,
            "must be a standard limit type or fully qualified",
        ),
    }
}

fn bounds(item: &LimitRangeItem, path: &Path<'_>, errors: &mut Errors) {
    let (min, max) = (("min", &item.min), ("max", &item.max));
    let (request, limit) = (
        ("defaultRequest", &item.default_request),
        ("default", &item.default),
    );
    let ratio = ("maxLimitRequestRatio", &item.max_limit_request_ratio);
    for (field, list) in [max, min, limit, request, ratio] {
        for (name, _) in list.iter().flatten() {
            let check = match item.type_.as_str() {
                "Pod" | "Container" => resources::container_name,
                _ => resources::name,
            };
            check(name, &path.child(field).key(name), errors);
        }
    }
    // The smaller, the larger, and the one that an error names.
    let orders = [
        (min, max, min),
        (min, request, request),
        (request, max, request),
        (request, limit, request),
        (min, limit, limit),
        (limit, max, limit),
    ];
    for ((lower, lows), (upper, highs), (field, _)) in orders {
        for (name, low) in lows.iter().flatten() {
            let high = highs.as_ref().and_then(|highs| highs.get(name));
            if let Some(high) = high.filter(|high| amount(low) > amount(high)) {
                let detail = format!(
                    "{lower} value {} is greater than {upper} value {}",
                    low.0, high.0
                );
                errors.invalid(&path.child(field).key(name), low, detail);
            }
        }
    }
    for (name, given) in ratio.1.iter().flatten() {
        if amount(given) < Quantity::from_units(1) {
            errors.invalid(&path.child(ratio.0).key(name), given, "must be at least 1");
        }
        let number = |it| amount(it).nanos() as f64;
        let [low, high] = [min, max].map(|(_, list)| Some(number(list.as_ref()?.get(name)?)));
        if let Some(most) = high.zip(low).map(|(high, low)| high / low)
            && number(given) / 1e9 > most
        {
            let detail = format!("ratio {} is greater than max/min = {most}", given.0);
            errors.invalid(&path.child(ratio.0).key(name), given, detail);
        }
    }
}

fn exact_defaults(item: &LimitRangeItem, field: &Path<'_>, errors: &mut Errors) {
    for (name, request) in item.default_request.iter().flatten() {
        let limit = item.default.as_ref().and_then(|it| it.get(name));
        if resources::is_exact(name) && limit.is_some_and(|it| amount(it) != amount(request)) {
            errors.invalid(
                &field.key(name),
                request,
                "must equal the default limit for this resource",
            );
        }
    }
}
