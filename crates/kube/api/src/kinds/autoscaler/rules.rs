//! What an autoscaler may ask for.

use crate::kinds::checks::Checks as _;
use crate::kinds::pod::resources::{self, amount};
use crate::quantity::Quantity;
use crate::validation::{Errors, FieldError, Path, format};
use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, HPAScalingRules, HorizontalPodAutoscalerSpec, MetricSpec,
    MetricTarget,
};
use std::ops::RangeInclusive;

/// The types of metrics, each with the field that describes it.
const TYPES: [(&str, &str); 5] = [
    ("ContainerResource", "containerResource"),
    ("External", "external"),
    ("Object", "object"),
    ("Pods", "pods"),
    ("Resource", "resource"),
];

const POSITIVE: RangeInclusive<i32> = 1..=i32::MAX;

pub(super) fn validate(spec: &HorizontalPodAutoscalerSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    let (least, most) = (spec.min_replicas.unwrap_or(1), spec.max_replicas);
    // Only a metric that needs no pods can bring them back from zero.
    let mut metrics = spec.metrics.iter().flatten();
    let needs_pods = metrics.all(|it| it.object.is_none() && it.external.is_none());
    within(
        least,
        i32::from(needs_pods)..=i32::MAX,
        &path.child("minReplicas"),
        errors,
    );
    let field = path.child("maxReplicas");
    match most {
        0 => errors.required(&field, "must be set and greater than 0"),
        _ => within(most, POSITIVE, &field, errors),
    }
    if most < least {
        let detail = "must be greater than or equal to `minReplicas`";
        errors.invalid(&field, most, detail);
    }
    let (target, field) = (&spec.scale_target_ref, path.child("scaleTargetRef"));
    reference(target, &field, errors);
    let version = target.api_version.as_deref().unwrap_or("");
    if (version.matches('/').count() != 1 || version.starts_with('/'))
        && target.kind != "ReplicationController"
    {
        let detail = "apiVersion must specify API group";
        errors.invalid(&field.child("apiVersion"), version, detail);
    }
    let (metrics, field) = (
        spec.metrics.as_deref().unwrap_or_default(),
        path.child("metrics"),
    );
    errors.check_items(&field, metrics, metric);
    if least == 0 && needs_pods {
        let detail = "must specify at least one Object or External metric to support scaling to \
                      zero replicas";
        errors.forbidden(&field, detail);
    }
    let Some(behavior) = &spec.behavior else {
        return;
    };
    for (name, rules) in [
        ("scaleUp", &behavior.scale_up),
        ("scaleDown", &behavior.scale_down),
    ] {
        if let Some(rules) = rules {
            scaling(rules, &path.child("behavior").child(name), errors);
        }
    }
}

fn within(value: i32, range: RangeInclusive<i32>, field: &Path<'_>, errors: &mut Errors) {
    let detail = match range.into_inner() {
        (least, _) if value < least => format!("must be greater than or equal to {least}"),
        (_, most) if value > most => format!("must be less than or equal to {most}"),
        _ => return,
    };
    errors.invalid(field, value, detail);
}

fn segment(text: &str, field: &Path<'_>, errors: &mut Errors) {
    errors.require_format(field, text, format::path_segment);
}

fn reference(reference: &CrossVersionObjectReference, path: &Path<'_>, errors: &mut Errors) {
    segment(&reference.kind, &path.child("kind"), errors);
    segment(&reference.name, &path.child("name"), errors);
}

fn metric(metric: &MetricSpec, path: &Path<'_>, errors: &mut Errors) {
    let Some(&(_, expected)) = TYPES.iter().find(|(kind, _)| *kind == metric.type_) else {
        let known = TYPES.map(|(kind, _)| kind);
        return errors.check_choice(&path.child("type"), &metric.type_, &known);
    };
    if super::sources(metric).all(|(field, ..)| field != expected) {
        let detail = "must populate information for the given metric source";
        return errors.required(&path.child(expected), detail);
    }
    let others = super::sources(metric).filter(|(field, ..)| *field != expected);
    for (field, ..) in others {
        let detail = "must populate the given metric source only";
        errors.forbidden(&path.child(field), detail);
    }
    // Kubernetes checks the first source, whichever the type names.
    let Some((field, name, given)) = super::sources(metric).next() else {
        return;
    };
    let path = path.child(field);
    match (field, &metric.object, &metric.container_resource) {
        ("object", Some(source), _) => reference(
            &source.described_object,
            &path.child("describedObject"),
            errors,
        ),
        ("containerResource", _, Some(source)) => {
            let (container, field) = (&source.container, path.child("container"));
            errors.check_format(&field, container, format::dns_label);
            if !name.is_empty() {
                resources::container_name(name, &path.child("name"), errors);
            }
        }
        _ => {}
    }
    if !matches!(field, "resource" | "containerResource") {
        segment(name, &path.child("metric.name"), errors);
    } else if name.is_empty() {
        let detail = "must specify a resource name";
        errors.required(&path.child("name"), detail);
    }
    target(given, field, &path.child("target"), errors);
}

fn target(target: &MetricTarget, source: &str, path: &Path<'_>, errors: &mut Errors) {
    if !["Utilization", "Value", "AverageValue"].contains(&target.type_.as_str()) {
        let detail = "must be either Utilization, Value, or AverageValue";
        errors.invalid(&path.child("type"), &target.type_, detail);
    }
    for (name, value) in [
        ("value", &target.value),
        ("averageValue", &target.average_value),
    ] {
        if value
            .as_ref()
            .is_some_and(|value| amount(value) <= Quantity::ZERO)
        {
            errors.invalid(&path.child(name), value, "must be positive");
        }
    }
    let (average, utilization) = (path.child("averageValue"), path.child("averageUtilization"));
    within(
        target.average_utilization.unwrap_or(1),
        POSITIVE,
        &utilization,
        errors,
    );
    errors.push(
        match (
            source,
            &target.value,
            &target.average_value,
            target.average_utilization,
        ) {
            ("resource" | "containerResource", _, None, None) => {
                FieldError::required(&utilization, "must set averageUtilization or averageValue")
            }
            ("resource" | "containerResource", _, Some(_), Some(_)) => {
                FieldError::forbidden(&average, "may not be set with averageUtilization")
            }
            ("object" | "external", None, None, _) => {
                FieldError::required(&average, "must set value or averageValue")
            }
            ("external", Some(_), Some(_), _) => {
                FieldError::forbidden(&path.child("value"), "may not be set with averageValue")
            }
            ("pods", _, None, _) => FieldError::required(&average, ""),
            _ => return,
        },
    );
}

fn scaling(rules: &HPAScalingRules, path: &Path<'_>, errors: &mut Errors) {
    let window = rules.stabilization_window_seconds.unwrap_or(0);
    within(
        window,
        0..=3600,
        &path.child("stabilizationWindowSeconds"),
        errors,
    );
    let (select, field) = (rules.select_policy.as_deref(), path.child("selectPolicy"));
    errors.check_optional_choice(&field, select, &["Disabled", "Max", "Min"]);
    let field = path.child("policies");
    for (index, policy) in rules.policies.iter().flatten().enumerate() {
        let path = field.index(index);
        errors.check_choice(&path.child("type"), &policy.type_, &["Percent", "Pods"]);
        within(policy.value, POSITIVE, &path.child("value"), errors);
        within(
            policy.period_seconds,
            1..=1800,
            &path.child("periodSeconds"),
            errors,
        );
    }
    if let Some(tolerance) = rules
        .tolerance
        .as_ref()
        .filter(|it| amount(it).is_negative())
    {
        let detail = "must be greater than or equal to 0";
        errors.invalid(&path.child("tolerance"), tolerance, detail);
    }
}
