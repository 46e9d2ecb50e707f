//! The autoscaler of `autoscaling/v1`: another form of that of `v2`. Its fields know only the
//! utilisation of processors. Annotations carry the rest, so a client of `v1` loses nothing.

use super::Autoscalers;
use crate::kind::{Descriptor, Form, Part};
use crate::kinds::checks::Checks as _;
use crate::kinds::reader;
use crate::kinds::typed::Definition;
use crate::validation::{Errors, Path};
use k8s_openapi::api::autoscaling::v1::HorizontalPodAutoscaler as Autoscaler;
use k8s_openapi::api::autoscaling::v2;
use serde_json::{Value, json};

pub(in crate::kinds) struct AutoscalersV1;

static DESCRIPTOR: Descriptor = Descriptor {
    version: "v1",
    ..super::DESCRIPTOR
};

const PREFIX: &str = "autoscaling.alpha.kubernetes.io/";

/// The part and the field of `v2` that each annotation carries.
const CARRIED: [(&str, &str, &str); 4] = [
    ("spec", "metrics", "metrics"),
    ("spec", "behavior", "behavior"),
    ("status", "currentMetrics", "current-metrics"),
    ("status", "conditions", "conditions"),
];

/// The fields of a metric's source that `v1` has elsewhere: the sources, the place in `v2`, and
/// the name in `v1`.
const MOVED: [(&[&str], [&str; 2], &str); 11] = [
    (
        &["object", "pods", "external"],
        ["metric", "name"],
        "metricName",
    ),
    (&["object", "pods"], ["metric", "selector"], "selector"),
    (&["external"], ["metric", "selector"], "metricSelector"),
    (&["object"], ["target", "averageValue"], "averageValue"),
    (&["object"], ["current", "averageValue"], "averageValue"),
    (ALL, ["target", "value"], "targetValue"),
    (ALL, ["target", "averageValue"], "targetAverageValue"),
    (
        ALL,
        ["target", "averageUtilization"],
        "targetAverageUtilization",
    ),
    (ALL, ["current", "value"], "currentValue"),
    (ALL, ["current", "averageValue"], "currentAverageValue"),
    (
        ALL,
        ["current", "averageUtilization"],
        "currentAverageUtilization",
    ),
];
const ALL: &[&str] = &[
    "object",
    "pods",
    "external",
    "resource",
    "containerResource",
];

impl Definition for AutoscalersV1 {
    type Object = Autoscaler;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const FORM: Option<Form> = Some(Form {
        resource: "horizontalpodautoscalers.autoscaling",
        show,
        store,
    });

    fn default(object: &mut Autoscaler) {
        change(object, <Autoscalers as Definition>::default);
    }

    fn prepare_create(object: &mut Autoscaler) {
        change(object, Autoscalers::prepare_create);
    }

    fn prepare_update(object: &mut Autoscaler, old: &Autoscaler, part: Part) {
        if let Ok(old) = stored(old) {
            change(object, |new| Autoscalers::prepare_update(new, &old, part));
        }
    }

    fn validate(object: &Autoscaler, errors: &mut Errors) {
        check(object, Autoscalers::validate, errors);
    }

    fn validate_status(object: &Autoscaler, errors: &mut Errors) {
        check(object, Autoscalers::validate_status, errors);
    }

    fn cells(object: &Autoscaler) -> Vec<Value> {
        Autoscalers::cells(&stored(object).unwrap_or_default())
    }
}

fn stored(object: &Autoscaler) -> Result<v2::HorizontalPodAutoscaler, String> {
    let own = serde_json::to_value(object).map_err(|error| error.to_string())?;
    Ok(reader::read(&store(own))?.0)
}

/// Changes an object in its stored form. One that has no such form is left to [`check`].
fn change(object: &mut Autoscaler, change: impl FnOnce(&mut v2::HorizontalPodAutoscaler)) {
    let Ok(mut stored) = stored(object) else {
        return;
    };
    change(&mut stored);
    if let Ok(changed) = serde_json::to_value(stored)
        .map(show)
        .and_then(serde_json::from_value)
    {
        *object = changed;
    }
}

fn check(
    object: &Autoscaler,
    rule: fn(&v2::HorizontalPodAutoscaler, &mut Errors),
    errors: &mut Errors,
) {
    match stored(object) {
        Ok(stored) => rule(&stored, errors),
        Err(error) => errors.invalid(&Path::new("metadata.annotations"), PREFIX, error),
    }
}

fn take(object: &mut Value, path: &[&str]) -> Option<Value> {
    let (last, parents) = path.split_last()?;
    let parent = parents
        .iter()
        .try_fold(object, |at, name| at.get_mut(*name))?;
    parent.as_object_mut()?.remove(*last)
}

/// Sets a field, and makes the objects on the way to it.
fn put(object: &mut Value, path: &[&str], value: Option<Value>) {
    let Some(value) = value else { return };
    *path.iter().fold(object, |at, name| {
        if !at.is_object() {
            *at = json!({});
        }
        &mut at[*name]
    }) = value;
}

fn cpu_utilization(metric: &Value, side: &str) -> Option<Value> {
    let source = metric
        .get("resource")
        .filter(|source| source["name"] == "cpu")?;
    source[side].get("averageUtilization").cloned()
}

fn show(mut object: Value) -> Value {
    for (part, field, annotation) in CARRIED {
        let Some(mut value) = take(&mut object, &[part, field]) else {
            continue;
        };
        if let Some((side, metrics)) = side(field).zip(value.as_array_mut()) {
            let cpu = metrics
                .iter()
                .find_map(|metric| cpu_utilization(metric, side));
            put(
                &mut object,
                &[part, &format!("{side}CPUUtilizationPercentage")],
                cpu,
            );
            metrics.retain(|metric| cpu_utilization(metric, "target").is_none());
            metrics.iter_mut().for_each(flatten);
            if metrics.is_empty() {
                continue;
            }
        }
        let path = ["metadata", "annotations", &format!("{PREFIX}{annotation}")];
        put(&mut object, &path, Some(value.to_string().into()));
    }
    if let Some(Value::Object(status)) = object.get_mut("status") {
        status.entry("currentReplicas").or_insert(0.into());
    }
    put(
        &mut object,
        &["apiVersion"],
        Some(DESCRIPTOR.api_version().into()),
    );
    object
}

fn store(mut object: Value) -> Value {
    for (part, field, annotation) in CARRIED {
        let text = take(
            &mut object,
            &["metadata", "annotations", &format!("{PREFIX}{annotation}")],
        );
        // Kubernetes too ignores an annotation that is no JSON.
        let mut value: Option<Value> =
            text.and_then(|text| serde_json::from_str(text.as_str()?).ok());
        if let Some(side) = side(field) {
            let mut metrics = value
                .and_then(|value| value.as_array().cloned())
                .unwrap_or_default();
            let cpu = take(
                &mut object,
                &[part, &format!("{side}CPUUtilizationPercentage")],
            );
            if let Some(cpu) = cpu.filter(|_| part == "spec" || metrics.is_empty()) {
                let source = json!({"name": "cpu", format!("{side}AverageUtilization"): cpu});
                metrics.push(json!({"type": "Resource", "resource": source}));
            }
            for metric in &mut metrics {
                nest(metric, side);
            }
            value = (!metrics.is_empty()).then(|| metrics.into());
        } else {
            value = value.map(lower_initials);
        }
        put(&mut object, &[part, field], value);
    }
    for (part, field, zero) in [
        ("metadata", "annotations", json!({})),
        ("status", "currentReplicas", json!(0)),
    ] {
        if object[part][field] == zero {
            take(&mut object, &[part, field]);
        }
    }
    put(
        &mut object,
        &["apiVersion"],
        Some(super::DESCRIPTOR.api_version().into()),
    );
    object
}

/// What the values of a list of metrics are called.
fn side(field: &str) -> Option<&'static str> {
    match field {
        "metrics" => Some("target"),
        "currentMetrics" => Some("current"),
        _ => None,
    }
}

fn flatten(metric: &mut Value) {
    for (sources, [group, field], flat) in MOVED {
        for source in sources {
            let value = take(metric, &[source, group, field]);
            put(metric, &[source, flat], value);
        }
    }
    for source in ALL {
        for group in ["metric", "target", "current"] {
            take(metric, &[source, group]);
        }
    }
    let described = take(metric, &["object", "describedObject"]);
    put(metric, &["object", "target"], described);
}

fn nest(metric: &mut Value, side: &str) {
    let described = take(metric, &["object", "target"]);
    put(metric, &["object", "describedObject"], described);
    for (sources, [group, field], flat) in MOVED {
        for source in sources
            .iter()
            .filter(|_| group == "metric" || group == side)
        {
            let value = take(metric, &[source, flat]);
            put(metric, &[source, group, field], value);
        }
    }
    let types = [
        ("averageUtilization", "Utilization"),
        ("averageValue", "AverageValue"),
        ("value", "Value"),
    ];
    for source in ALL {
        let found = types
            .iter()
            .find(|(field, _)| metric[*source]["target"].get(*field).is_some());
        put(
            metric,
            &[source, "target", "type"],
            found.map(|(_, kind)| (*kind).into()),
        );
    }
}

/// Kubernetes writes the behaviour with the names of its Go fields, and reads both spellings.
fn lower_initials(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(lower_initials).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(mut name, value)| {
                if let Some(initial) = name.get_mut(..1) {
                    initial.make_ascii_lowercase();
                }
                (name, lower_initials(value))
            })
            .collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::{show, store};
    use serde_json::json;

    #[test]
    fn what_v1_has_no_field_for_survives_a_round_trip() {
        let stored = json!({
            "apiVersion": "autoscaling/v2", "metadata": {"name": "a"},
            "spec": {"behavior": {"scaleDown": {"selectPolicy": "Min"}}, "metrics": [
                {"type": "Object", "object": {
                    "describedObject": {"kind": "Service", "name": "s"}, "metric": {"name": "m"},
                    "target": {"type": "AverageValue", "averageValue": "3"}}},
                {"type": "Resource", "resource": {
                    "name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}},
            ]},
            "status": {"desiredReplicas": 1, "currentMetrics": [{"type": "Resource", "resource": {
                "name": "cpu", "current": {"averageUtilization": 7, "averageValue": "7m"}}}]},
        });
        let shown = show(stored.clone());
        assert_eq!(shown["spec"], json!({"targetCPUUtilizationPercentage": 50}));
        assert_eq!(shown["status"]["currentCPUUtilizationPercentage"], 7);
        assert_eq!(store(shown), stored);
    }
}
