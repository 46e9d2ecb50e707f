//! Objects in detail, in kubectl's layout. Pure: what is shown was fetched before.

mod config;
pub(crate) mod container;
mod generic;
mod node;
mod pod;
mod service;
mod sets_and_jobs;
mod workload;

use super::{or_none, sheet::Sheet};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::{
    apis::meta::v1::{ObjectMeta, Time},
    util::intstr::IntOrString,
};
use pontoon_api::{decode::typed, selector::LabelSelector};
use pontoon_diagnosis::events::{age, last_seen};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::controller_reference;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) use workload::template;

/// What stands around an object and is told with it. What a kind does not need is left empty.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Related {
    /// Events about it.
    pub events: Vec<Value>,
    /// Pods behind or on it.
    pub pods: Vec<Value>,
    /// ReplicaSets that it controls.
    pub replica_sets: Vec<Value>,
    /// EndpointSlices of a Service.
    pub slices: Vec<Value>,
}

/// What many kinds have, each in a type of its own. A part that does not decode is empty.
struct Common {
    metadata: ObjectMeta,
    /// The label selector as text.
    selector: String,
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct Condition {
    r#type: Option<String>,
    status: Option<String>,
    reason: Option<String>,
    message: Option<String>,
}

impl Common {
    fn of(object: &Value) -> Self {
        let selector = LabelSelector::of_spec(object).map(|it| it.to_string());
        Self {
            metadata: typed(&object["metadata"]).unwrap_or_default(),
            selector: selector.unwrap_or_default(),
            conditions: decoded(fields::list(object, "/status/conditions")),
        }
    }
}

/// Everything about an object.
#[must_use]
pub(crate) fn object(object: &Value, related: &Related, now: Timestamp) -> String {
    let mut sheet = Sheet::default();
    let common = Common::of(object);
    if by_kind(&mut sheet, object, &common, related, now).is_err() {
        generic::describe(&mut sheet, object, &common);
    }
    if !matches!(fields::text(object, "/kind"), "Namespace" | "Secret") {
        events(&mut sheet, &related.events, now);
    }
    sheet.finish()
}

/// Fails, and writes nothing, if the object does not fit its kind. A Secret must not fail, because
/// the generic layout would show its values.
fn by_kind(
    sheet: &mut Sheet,
    object: &Value,
    common: &Common,
    related: &Related,
    now: Timestamp,
) -> serde_json::Result<()> {
    match fields::built_in_kind(object) {
        "Pod" => pod::describe(sheet, typed(object)?),
        "Deployment" => workload::deployment(sheet, typed(object)?, common, related),
        "StatefulSet" => sets_and_jobs::stateful_set(sheet, typed(object)?, common, related),
        "DaemonSet" => sets_and_jobs::daemon_set(sheet, typed(object)?, common, related),
        "Job" => sets_and_jobs::job(sheet, typed(object)?, common),
        "CronJob" => sets_and_jobs::cron_job(sheet, typed(object)?),
        "ReplicaSet" | "ReplicationController" => {
            workload::replica_set(sheet, typed(object)?, common, related)
        }
        "Service" => service::describe(sheet, typed(object)?, related),
        "Node" => node::describe(sheet, typed(object)?, related, now),
        "Namespace" => config::namespace(sheet, typed(object)?, common),
        "ConfigMap" => config::config_map(sheet, object, common),
        "Secret" => config::secret(sheet, object, common),
        _ => generic::describe(sheet, object, common),
    }
    Ok(())
}

/// The objects that fit the type.
fn decoded<T: DeserializeOwned>(objects: &[Value]) -> Vec<T> {
    objects.iter().filter_map(|it| typed(it).ok()).collect()
}

/// An absent text reads as empty.
fn text(text: &Option<String>) -> &str {
    text.as_deref().unwrap_or_default()
}

/// An absent or empty text reads as `default`.
fn text_or<'a>(text: &'a Option<String>, default: &'a str) -> &'a str {
    text.as_deref()
        .filter(|it| !it.is_empty())
        .unwrap_or(default)
}

/// An absent list reads as empty.
fn items<T>(list: &Option<Vec<T>>) -> &[T] {
    list.as_deref().unwrap_or_default()
}

fn int_or_string(value: &IntOrString) -> String {
    match value {
        IntOrString::Int(number) => number.to_string(),
        IntOrString::String(text) => text.clone(),
    }
}

/// Name, and the namespace where there is one.
fn identity(sheet: &mut Sheet, metadata: &ObjectMeta) {
    sheet.field(0, "Name", text(&metadata.name));
    unless_empty(sheet, 0, "Namespace", &metadata.namespace);
}

/// Name, namespace, labels and annotations.
fn header(sheet: &mut Sheet, metadata: &ObjectMeta) {
    identity(sheet, metadata);
    labels_and_annotations(sheet, metadata);
}

/// The annotation with a copy of the whole object is left out.
fn labels_and_annotations(sheet: &mut Sheet, metadata: &ObjectMeta) {
    const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    lines(sheet, 0, "Labels", &pairs(&metadata.labels, "="));
    let mut annotations = metadata.annotations.clone();
    annotations.get_or_insert_default().remove(LAST_APPLIED);
    lines(sheet, 0, "Annotations", &pairs(&annotations, ": "));
}

/// Each entry of a map as one text.
fn pairs(map: &Option<BTreeMap<String, String>>, between: &str) -> Vec<String> {
    let entries = map.iter().flatten();
    entries
        .map(|(key, value)| format!("{key}{between}{value}"))
        .collect()
}

/// A label and lines beside it.
fn lines(sheet: &mut Sheet, level: usize, label: &str, values: &[String]) {
    match values.split_first() {
        None => sheet.field(level, label, "<none>"),
        Some((first, rest)) => {
            sheet.field(level, label, first);
            for value in rest {
                sheet.line(level, &format!("\t{value}"));
            }
        }
    }
}

/// A time as RFC 1123 with a zone in numbers, as kubectl prints it.
fn moment(time: &Option<Time>) -> String {
    time.as_ref()
        .map(|time| time.0.strftime("%a, %d %b %Y %H:%M:%S +0000").to_string())
        .unwrap_or_default()
}

/// `ReplicaSet/web-abc`, of the owner that controls it.
fn controlled_by(sheet: &mut Sheet, metadata: &ObjectMeta) {
    if let Some(owner) = controller_reference(metadata) {
        sheet.field(
            0,
            "Controlled By",
            &format!("{}/{}", owner.kind, owner.name),
        );
    }
}

/// What happened, the oldest first.
fn events(sheet: &mut Sheet, events: &[Value], now: Timestamp) {
    if events.is_empty() {
        sheet.field(0, "Events", "<none>");
        return;
    }
    let mut events: Vec<&Value> = events.iter().collect();
    events.sort_by_key(|event| last_seen(event));
    sheet.line(0, "Events:");
    sheet.line(1, "Type\tReason\tAge\tFrom\tMessage");
    sheet.line(1, "----\t------\t----\t----\t-------");
    for event in events {
        let age = age(event, now);
        let event: Event = typed(event).unwrap_or_default();
        let component = event.source.and_then(|source| source.component);
        let source = text_or(&component, text(&event.reporting_component));
        let message = text(&event.message).trim().replace('\n', " ");
        let cells = [
            text(&event.type_),
            text(&event.reason),
            &age,
            source,
            &message,
        ];
        sheet.line(1, &cells.join("\t"));
    }
}

/// A field, if its text is not empty.
fn unless_empty(sheet: &mut Sheet, level: usize, label: &str, value: &Option<String>) {
    if !text(value).is_empty() {
        sheet.field(level, label, text(value));
    }
}

/// The table of conditions, if there are any.
fn condition_table(sheet: &mut Sheet, conditions: &[Condition], with_messages: bool) {
    let columns = if with_messages { 4 } else { 3 };
    if !conditions.is_empty() {
        sheet.line(0, "Conditions:");
        sheet.headings(&["Type", "Status", "Reason", "Message"][..columns].join("\t"));
    }
    for it in conditions {
        let cells = [&it.r#type, &it.status, &it.reason, &it.message].map(text);
        sheet.line(1, &cells[..columns].join("\t"));
    }
}

#[cfg(test)]
mod tests;
