//! HorizontalPodAutoscaler: the number of a workload's pods follows their load.

use super::typed::{Definition, spec_and_status};
use crate::kind::{Column, Descriptor, Subresource};
use crate::validation::{self, Errors, Path};
use k8s_openapi::api::autoscaling::v2::{
    HPAScalingPolicy, HPAScalingRules, HorizontalPodAutoscaler as Autoscaler, MetricSpec,
    MetricStatus, MetricTarget, MetricValueStatus, ResourceMetricSource,
};
use serde_json::Value;

mod rules;
pub(super) mod v1;

pub(super) struct Autoscalers;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["hpa"],
    categories: &["all"],
    subresources: &[Subresource::status("HorizontalPodAutoscaler")],
    columns: &[
        Column::NAME,
        Column::text("Reference", "What it scales."),
        Column::text("Targets", "Each metric's value and target."),
        Column::text("MinPods", "The fewest replicas."),
        Column::text("MaxPods", "The most replicas."),
        Column::text("Replicas", "The replicas at its last look."),
        Column::AGE,
    ],
    ..Descriptor::of::<Autoscaler>("horizontalpodautoscaler")
};

/// How many metrics a table shows.
const SHOWN: usize = 2;

impl Definition for Autoscalers {
    type Object = Autoscaler;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;

    spec_and_status!();

    fn default(object: &mut Autoscaler) {
        let spec = &mut object.spec;
        spec.min_replicas.get_or_insert(1);
        spec.metrics.get_or_insert_with(|| vec![default_metric()]);
        if let Some(behavior) = &mut spec.behavior {
            let up = behavior.scale_up.get_or_insert_default();
            up.stabilization_window_seconds.get_or_insert(0);
            default_rules(up, &[("Pods", 4), ("Percent", 100)]);
            default_rules(
                behavior.scale_down.get_or_insert_default(),
                &[("Percent", 100)],
            );
        }
    }

    fn validate(object: &Autoscaler, errors: &mut Errors) {
        rules::validate(&object.spec, errors);
    }

    fn validate_status(object: &Autoscaler, errors: &mut Errors) {
        let Some(status) = &object.status else { return };
        for (name, count) in [
            (
                "status.currentReplicas",
                status.current_replicas.unwrap_or(0),
            ),
            ("status.desiredReplicas", status.desired_replicas),
        ] {
            validation::non_negative(errors, &Path::new(name), count.into());
        }
    }

    fn cells(object: &Autoscaler) -> Vec<Value> {
        let (spec, status) = (&object.spec, object.status.clone().unwrap_or_default());
        let metrics = spec.metrics.as_deref().unwrap_or_default();
        let current = status.current_metrics.unwrap_or_default();
        let first = metrics.iter().take(SHOWN).enumerate();
        let first: Vec<_> = first
            .filter_map(|(at, metric)| shown(metric, current.get(at)))
            .collect();
        let targets = match metrics.len().saturating_sub(SHOWN) {
            0 => first.join(", "),
            more => format!("{} + {more} more...", first.join(", ")),
        };
        vec![
            format!(
                "{}/{}",
                spec.scale_target_ref.kind, spec.scale_target_ref.name
            )
            .into(),
            targets.into(),
            spec.min_replicas.unwrap_or(1).to_string().into(),
            spec.max_replicas.into(),
            status.current_replicas.unwrap_or(0).into(),
        ]
    }
}

fn default_metric() -> MetricSpec {
    let target = MetricTarget {
        type_: "Utilization".to_owned(),
        average_utilization: Some(80),
        ..Default::default()
    };
    let name = "cpu".to_owned();
    MetricSpec {
        type_: "Resource".to_owned(),
        resource: Some(ResourceMetricSource { name, target }),
        ..Default::default()
    }
}

fn default_rules(rules: &mut HPAScalingRules, policies: &[(&str, i32)]) {
    rules.select_policy.get_or_insert_with(|| "Max".to_owned());
    let policies = policies.iter().map(|&(kind, value)| HPAScalingPolicy {
        type_: kind.to_owned(),
        value,
        period_seconds: 15,
    });
    rules.policies.get_or_insert_with(|| policies.collect());
}

/// The sources that a metric sets: the name of each field, the name of what is measured, and the
/// target.
fn sources(metric: &MetricSpec) -> impl Iterator<Item = (&'static str, &String, &MetricTarget)> {
    let MetricSpec {
        object,
        external,
        pods,
        resource,
        container_resource: container,
        ..
    } = metric;
    [
        object
            .as_ref()
            .map(|it| ("object", &it.metric.name, &it.target)),
        external
            .as_ref()
            .map(|it| ("external", &it.metric.name, &it.target)),
        pods.as_ref()
            .map(|it| ("pods", &it.metric.name, &it.target)),
        resource
            .as_ref()
            .map(|it| ("resource", &it.name, &it.target)),
        container
            .as_ref()
            .map(|it| ("containerResource", &it.name, &it.target)),
    ]
    .into_iter()
    .flatten()
}

/// Such as `cpu: 12%/80%`.
fn shown(metric: &MetricSpec, status: Option<&MetricStatus>) -> Option<String> {
    let (field, name, target) = sources(metric).next()?;
    let status = serde_json::to_value(status).ok()?;
    let current: MetricValueStatus =
        serde_json::from_value(status[field]["current"].clone()).unwrap_or_default();
    let percent = |number: i32| format!("{number}%");
    let (value, wanted) = match (&target.average_value, &target.value) {
        (Some(wanted), _) => (current.average_value.map(|value| value.0), wanted.0.clone()),
        (None, Some(wanted)) => (current.value.map(|value| value.0), wanted.0.clone()),
        (None, None) => (
            current.average_utilization.map(percent),
            percent(target.average_utilization?),
        ),
    };
    let value = value.as_deref().unwrap_or("<unknown>");
    Some(match field {
        "resource" | "containerResource" => format!("{name}: {value}/{wanted}"),
        "object" | "external" if target.average_value.is_some() => {
            format!("{value}/{wanted} (avg)")
        }
        _ => format!("{value}/{wanted}"),
    })
}
