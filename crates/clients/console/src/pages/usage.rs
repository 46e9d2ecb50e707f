//! What objects use: columns for lists, and charts over time.

mod chart;
pub mod columns;
mod marks;
mod signals;

use super::object::Shown;
use crate::row::links::amount;
use crate::{limits, references, widgets};
use k8s_openapi::api::core::v1::{Node, ResourceRequirements};
use maud::{Markup, html};
use pontoon_api::{decode::typed, pod::is_sidecar};
use pontoon_client::internal::messages::{UsageHistoryRequest, UsagePoint};
use pontoon_client::internal::usage_history;
use pontoon_diagnosis::fields;

/// From this share of its limit on, a resource is drawn as full.
const FULL_SHARE: f64 = 0.95;
const DECIMAL: &[f64] = &[2.0, 2.5, 2.0];

struct Measure {
    title: &'static str,
    /// Its name among limits.
    resource: &'static str,
    value: fn(&UsagePoint) -> Option<f64>,
    text: fn(f64) -> String,
    /// The smallest scale without a limit.
    least_top: f64,
    /// The factors from one round scale to the next. They repeat.
    growth: &'static [f64],
}

const CPU: Measure = Measure {
    title: "CPU",
    resource: "cpu",
    value: |it| it.cpu_cores,
    text: cores,
    least_top: 0.1,
    growth: DECIMAL,
};
const MEMORY: Measure = Measure {
    title: "Memory",
    resource: "memory",
    value: |it| Some(it.memory_bytes? as f64),
    text: bytes,
    least_top: 32.0 * 1_048_576.0,
    growth: &[2.0],
};
const REQUESTS: Measure = Measure {
    title: "Requests",
    resource: "",
    value: |it| it.requests_per_second,
    text: |it| format!("{it:.1}/s"),
    least_top: 1.0,
    growth: DECIMAL,
};
const ERRORS: Measure = Measure {
    title: "Errors",
    resource: "",
    value: error_percent,
    text: |it| format!("{it:.1}%").replace(".0%", "%"),
    least_top: 10.0,
    growth: DECIMAL,
};
const DISK: Measure = Measure {
    title: "Disk",
    resource: "storage",
    value: |it| Some(it.disk_bytes? as f64),
    ..MEMORY
};

fn error_percent(point: &UsagePoint) -> Option<f64> {
    let requests = point.requests_per_second.filter(|it| *it > 0.0)?;
    Some((100.0 * point.errors_per_second? / requests).min(100.0))
}

fn cores(value: f64) -> String {
    if value < 1.0 {
        format!("{:.0}m", value * 1000.0)
    } else if value < 1.05 {
        "1 core".to_owned()
    } else {
        format!("{value:.1} cores").replace(".0 ", " ")
    }
}

fn bytes(value: f64) -> String {
    let mebibytes = value / 1_048_576.0;
    if mebibytes < 1024.0 {
        format!("{mebibytes:.1} MiB").replace(".0 ", " ")
    } else {
        format!("{:.1} GiB", mebibytes / 1024.0).replace(".0 ", " ")
    }
}

pub fn charts(shown: &Shown<'_>) -> Markup {
    if !matches!(
        shown.kind,
        "Deployment"
            | "StatefulSet"
            | "DaemonSet"
            | "CronJob"
            | "Job"
            | "Pod"
            | "Node"
            | "PersistentVolumeClaim"
    ) {
        return Markup::default();
    }
    let view = shown.view;
    let hours = view
        .query
        .get("hours")
        .parse::<u32>()
        .unwrap_or(1)
        .clamp(1, 24);
    let request = UsageHistoryRequest {
        kind: shown.kind.to_owned(),
        namespace: shown.address.namespace.clone(),
        name: shown.address.name.clone(),
        since_seconds: u64::from(hours) * 3600,
    };
    let answer = view.ask(
        format!("{request:?}"),
        limits::SLOW_AGE,
        |cluster| async move { Ok(Box::pin(usage_history(cluster.client(), request)).await?) },
    );
    // Steps of ten seconds keep the page from changing each second.
    let end = (view.now.as_second() / 10 + 1) * 10;
    let mut marks = marks::of(shown);
    let body = widgets::answered(answer, |history| {
        // The axis of a young object grows by the minute, so that its line fills the chart.
        let age = history
            .points
            .first()
            .map_or(0, |it| (end - it.unix_seconds).max(0));
        let period = end - ((age / 60 + 2) * 60).min(i64::from(hours) * 3600)..end;
        marks.retain(|it| period.contains(&it.time));
        let charts = chart::Charts {
            history,
            period,
            marks: &marks,
        };
        html! {
            @if history.points.is_empty() { (widgets::quiet("Nothing is measured yet.")) }
            div.charts { @for measure in [CPU, MEMORY, REQUESTS, ERRORS, DISK] { (charts.draw(&measure, limit(shown, measure.resource))) } }
            @if !marks.is_empty() { p.quiet.spread id="marks" { @for mark in &marks { (mark.legend(&shown.address.namespace)) } } }
            @for gap in history.gaps.iter().take(3) { (widgets::quiet(gap)) }
        }
    });
    let choices = html! {
        span.spread {
            @for each in [1_u32, 8, 24] { a href=(view.query.with("hours", &each.to_string())) aria-current=[(each == hours).then_some("true")] { (each) " h" } }
        }
    };
    widgets::section("Usage", choices, body)
}

/// The present limit of all its pods together. None if a container has none.
fn limit(shown: &Shown<'_>, resource: &str) -> Option<f64> {
    let object = &*shown.object;
    let limit = match shown.kind {
        "Node" => {
            let status = typed::<Node>(object).ok()?.status?;
            match resource {
                "storage" => amount(&status.capacity, "ephemeral-storage"),
                _ => amount(&status.allocatable, resource),
            }
        }
        "PersistentVolumeClaim" => {
            let signals = signals::read(shown.view, &shown.address.namespace);
            signals
                .volume(&shown.row)
                .map_or(shown.row.links().capacity, |it| it.usable)
        }
        _ => {
            let spec = references::template(object).spec?;
            let own = |resources: &Option<ResourceRequirements>| {
                Some(amount(&resources.as_ref()?.limits, resource)).filter(|it| *it > 0.0)
            };
            let sidecars = spec
                .init_containers
                .iter()
                .flatten()
                .filter(|it| is_sidecar(it));
            let containers = spec.containers.iter().chain(sidecars);
            let sum: Option<f64> = containers.map(|it| own(&it.resources)).sum();
            let counts = [
                "/spec/replicas",
                "/status/desiredNumberScheduled",
                "/spec/parallelism",
            ];
            own(&spec.resources).or(sum)?
                * counts
                    .iter()
                    .find_map(|it| fields::integer(object, it))
                    .unwrap_or(1) as f64
        }
    };
    (limit > 0.0).then_some(limit)
}
