//! What objects use: meters for nodes, and charts over time.

use super::object::Shown;
use crate::row::{
    Row,
    links::{self, amount},
};
use crate::{limits, problem::Problem, view::View, widgets};
use maud::{Markup, html};
use pontoon_api::{Kind, kinds::duration::human, usage::NODES};
use pontoon_cli::embed::Resource;
use pontoon_client::Selection;
use pontoon_client::messages::{UsageHistoryRequest, UsageHistoryResponse, UsagePoint};
use pontoon_diagnosis::fields;
use serde_json::Value;
use std::{collections::HashMap, ops::Range, rc::Rc};

/// Cores and bytes by node.
pub type Used = HashMap<String, [f64; 2]>;

struct Measure {
    title: &'static str,
    /// Its name among limits.
    resource: &'static str,
    value: fn(&UsagePoint) -> Option<f64>,
    text: fn(f64) -> String,
}

const MEASURES: [Measure; 4] = [
    Measure {
        title: "CPU",
        resource: "cpu",
        value: |it| it.cpu_cores,
        text: cores,
    },
    Measure {
        title: "Memory",
        resource: "memory",
        value: |it| Some(it.memory_bytes? as f64),
        text: bytes,
    },
    Measure {
        title: "Requests",
        resource: "",
        value: |it| it.requests_per_second,
        text: |it| format!("{it:.1}/s"),
    },
    Measure {
        title: "Disk",
        resource: "storage",
        value: |it| Some(it.disk_bytes? as f64),
        text: bytes,
    },
];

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

/// None if the user may not see it.
pub fn of_nodes(view: &View<'_>) -> Option<Rc<Used>> {
    let kind: &dyn Kind = &NODES;
    let resource = Some(Resource::from(kind)).filter(|it| view.may_list(it, ""))?;
    let answer = view.ask(
        "node usage".to_owned(),
        limits::SLOW_AGE,
        |cluster| async move {
            let listing = Box::pin(
                cluster
                    .client()
                    .list(&resource.target("", ""), &Selection::default()),
            )
            .await?;
            let mut used = Used::new();
            for item in listing.items {
                let node: Value = serde_json::from_slice(&item.json)?;
                used.insert(
                    fields::name(&node).to_owned(),
                    ["/usage/cpu", "/usage/memory"].map(|it| amount(&node, it)),
                );
                tokio::task::coop::consume_budget().await;
            }
            Ok::<_, Problem>(used)
        },
    );
    Some(answer.and_then(Result::ok).unwrap_or_default())
}

/// The cells for a node's CPU and memory.
pub fn meters(used: &Used, node: &Row) -> Markup {
    let meter = |at: usize| {
        let (used, whole) = (used.get(node.name())?[at], node.links().allocatable[at]);
        let percent = format!("{:.0}", 100.0 * used / whole);
        let whole_text = (MEASURES[at].text)(whole);
        (whole > 0.0).then(|| {
            html! {
                meter max="100" high="85" value=(percent) aria-label=(MEASURES[at].title) {}
                (percent) "%" span.muted { " of " (whole_text) }
            }
        })
    };
    html! { @for cell in [0, 1].map(meter) { td { @if let Some(cell) = cell { (cell) } @else { span.muted { "not measured" } } } } }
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
        |cluster| async move { Ok(Box::pin(cluster.client().usage_history(request)).await?) },
    );
    // Steps of ten seconds keep the page from changing each second.
    let end = (view.now.as_second() / 10 + 1) * 10;
    let body = widgets::answered(answer, |history| {
        // The axis of a young object grows by the minute, so that its line fills the chart.
        let age = history
            .points
            .first()
            .map_or(0, |it| (end - it.unix_seconds).max(0));
        let period = end - ((age / 60 + 1) * 60).min(i64::from(hours) * 3600)..end;
        html! {
            @if history.points.is_empty() { (widgets::quiet("Nothing is measured yet.")) }
            div.charts { @for measure in &MEASURES { (chart(measure, history, &period, limit(shown, measure.resource))) } }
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
        "Node" if resource == "storage" => amount(object, "/status/capacity/ephemeral-storage"),
        "Node" => amount(object, &format!("/status/allocatable/{resource}")),
        "PersistentVolumeClaim" => amount(object, &format!("/status/capacity/{resource}")),
        _ => {
            let spec = links::template(object).get("spec")?;
            let pointer = format!("/resources/limits/{resource}");
            let own = |it: &Value| Some(amount(it, &pointer)).filter(|it| *it > 0.0);
            let sidecars = fields::list(spec, "/initContainers")
                .iter()
                .filter(|it| it["restartPolicy"] == "Always");
            let sum: Option<f64> = fields::list(spec, "/containers")
                .iter()
                .chain(sidecars)
                .map(own)
                .sum();
            let counts = [
                "/spec/replicas",
                "/status/desiredNumberScheduled",
                "/spec/parallelism",
            ];
            own(spec).or(sum)?
                * counts
                    .iter()
                    .find_map(|it| fields::integer(object, it))
                    .unwrap_or(1) as f64
        }
    };
    (limit > 0.0).then_some(limit)
}

fn chart(
    measure: &Measure,
    history: &UsageHistoryResponse,
    period: &Range<i64>,
    limit: Option<f64>,
) -> Markup {
    let points: Vec<(i64, f64)> = history
        .points
        .iter()
        .filter_map(|it| Some((it.unix_seconds, (measure.value)(it)?)))
        .collect();
    let Some(&(measured, last)) = points.last() else {
        return Markup::default();
    };
    // An old value must not pass for the present one.
    let is_current = period.end - measured <= 60 + 2 * i64::from(history.step_seconds);
    let peak = points.iter().map(|it| it.1).fold(0.0, f64::max);
    let top = peak.max(limit.unwrap_or(0.0)).max(1e-3) * 1.1;
    let [last, peak] = [last, peak].map(measure.text);
    let runs = runs(&points, history.step_seconds.into(), period, top);
    html! {
        figure {
            figcaption {
                span { (measure.title) " " @if is_current { strong { (last) } } }
                span.muted { "peak " (peak) @if let Some(limit) = limit.map(measure.text) { ", limit " (limit) } }
            }
            svg viewBox="0 0 600 100" preserveAspectRatio="none" role="img" aria-label={ (measure.title) " over time" } {
                @for (left, line) in runs {
                    path.area d=(format!("{line}V100H{left:.1}Z")) {}
                    path.line d=(line) {}
                }
                @if let Some(limit) = limit { path.limit d=(format!("M0 {:.1}H600", 100.0 - 100.0 * limit / top)) {} }
            }
            p.axis { span { (human(period.end - period.start)) " ago" } span { "now" } }
        }
    }
}

/// A path with its left edge for each stretch of measurements. Gaps stay empty.
fn runs(points: &[(i64, f64)], step: i64, period: &Range<i64>, top: f64) -> Vec<(f64, String)> {
    let x = |time: i64| {
        (600.0 * (time - period.start) as f64 / (period.end - period.start) as f64)
            .clamp(0.0, 600.0)
    };
    let path = |run: &[(i64, f64)]| {
        let corners: Vec<_> = run
            .iter()
            .map(|(time, value)| format!("{:.1} {:.1}", x(*time), 100.0 - 100.0 * value / top))
            .collect();
        // `h0` makes a single point a dot.
        (x(run[0].0), format!("M{}h0", corners.join("L")))
    };
    points
        .chunk_by(|a, b| b.0 - a.0 <= step)
        .map(path)
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_gap_breaks_the_line() {
        let runs = super::runs(&[(0, 0.0), (60, 1.0), (300, 2.0)], 60, &(0..600), 2.0);
        let paths: Vec<_> = runs.iter().map(|it| it.1.as_str()).collect();
        assert_eq!(paths, ["M0.0 100.0L60.0 50.0h0", "M300.0 0.0h0"]);
    }
}
