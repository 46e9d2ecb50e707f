//! What there is to know about an object, the most urgent first.

use super::{configuration, findings, frame::GROUPS, list, object::Shown, tree, usage};
use crate::index::{by_fields, by_labels};
use crate::widgets::{self, Tone, link, section, short, state};
use crate::{limits, route, row::links};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::api::core::v1::{Container, ContainerState, ContainerStatus, Service};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use maud::{Markup, html};
use pontoon_api::{decode::typed, kinds::duration::since};
use pontoon_cli::embed;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Status;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A kind, a heading, and the field to show under it.
const FACTS: [(&str, &str, &str); 7] = [
    ("Pod", "IP", "/status/podIP"),
    ("Deployment", "Strategy", "/spec/strategy/type"),
    (
        "Deployment",
        "Revision",
        "/metadata/annotations/deployment.kubernetes.io~1revision",
    ),
    ("Node", "Address", "/status/addresses/0/address"),
    ("Node", "System", "/status/nodeInfo/osImage"),
    ("Node", "Kernel", "/status/nodeInfo/kernelVersion"),
    (
        "Node",
        "Runtime",
        "/status/nodeInfo/containerRuntimeVersion",
    ),
];

pub fn page(shown: &Shown<'_>) -> Markup {
    let (view, object) = (shown.view, &shown.object);
    let (namespace, name) = (fields::namespace(object), fields::name(object));
    let pods = match shown.kind {
        "Node" => Some(by_fields(&[("spec.nodeName", name)])),
        kind if kind == "Service" || shown.owns_pods() => {
            links::selector(object).map(|it| by_labels(it.to_string()))
        }
        _ => None,
    };
    // The lists come first, so that their changes renew the diagnosis.
    let pods = pods
        .map(|it| list::excerpt(view, "pods", namespace, &it))
        .unwrap_or_default();
    let about = by_fields(&[
        ("involvedObject.kind", fields::text(object, "/kind")),
        ("involvedObject.name", name),
    ]);
    let events = list::excerpt(view, "events", namespace, &about);
    html! {
        (tree::addresses(shown))
        @if object.get("status").is_some() { (findings::diagnosis(view, object)) }
        (data(shown))
        (pods)
        (usage::charts(shown))
        div.columns id="facts" {
            (section("Details", shown.port(), details(shown)))
            (tree::section(shown))
        }
        (containers(shown))
        (configuration::sections(shown))
        (content(shown))
        (events)
        (conditions(shown))
    }
}

/// What an object says, for the kinds that have no sections of their own.
fn content(shown: &Shown<'_>) -> Markup {
    if shown.owns_pods()
        || GROUPS
            .iter()
            .any(|group| group.1.contains(&shown.address.resource.as_str()))
    {
        return Markup::default();
    }
    let mut rest = shown.object.as_object().cloned().unwrap_or_default();
    rest.retain(|key, _| !matches!(key.as_str(), "apiVersion" | "kind" | "metadata" | "status"));
    html! { @if !rest.is_empty() { (section("Definition", Markup::default(), widgets::yaml(&embed::yaml(&Value::Object(rest))))) } }
}

/// The cells of its row, and what people look for beside them.
fn facts<'a>(shown: &'a Shown<'_>) -> Vec<(&'a str, String)> {
    let (view, object) = (shown.view, &*shown.object);
    let cells = shown
        .layout
        .headings
        .iter()
        .enumerate()
        .skip(2)
        .map(|(at, heading)| (heading.as_str(), shown.row.cell(at, view.now)));
    let mut facts: Vec<(&str, String)> = cells.collect();
    for (_, heading, pointer) in FACTS.into_iter().filter(|it| it.0 == shown.kind) {
        facts.push((heading, fields::text(object, pointer).to_owned()));
    }
    if shown.kind == "Service" {
        let service: Service = typed(object).unwrap_or_default();
        let ports = service.spec.and_then(|it| it.ports).into_iter().flatten();
        let targets: Vec<_> = ports
            .map(|it| match it.target_port {
                Some(IntOrString::Int(number)) => format!("{} → {number}", it.port),
                Some(IntOrString::String(name)) => format!("{} → {name}", it.port),
                None => format!("{} → ", it.port),
            })
            .collect();
        facts.push(("Target ports", targets.join(", ")));
        facts.extend(links::selector(object).map(|it| ("Selector", it.to_string())));
    }
    for (heading, text) in pontoon_cli::internal::replica_facts(object) {
        facts.push((heading, text));
    }
    facts.push(("Rollout", short(&shown.row.links().rollout)));
    if let Some(found) = &shown.row.links().certificate {
        facts.extend([
            ("Issued to", found.user.clone()),
            ("Issued by", found.issuer.clone()),
            (
                "Expires",
                found.validity.not_after.strftime("%F %R UTC").to_string(),
            ),
        ]);
    }
    facts.retain(|(_, text)| !widgets::is_blank(text));
    facts
}

fn details(shown: &Shown<'_>) -> Markup {
    let (view, object) = (shown.view, &*shown.object);
    let owner = fields::controller(object).and_then(|owner| {
        let [version, kind, name] =
            ["/apiVersion", "/kind", "/name"].map(|it| fields::text(owner, it));
        let is_kind = |it: &embed::Resource| it.kind == kind && it.api_version() == version;
        let path = view.path(is_kind, fields::namespace(object), name)?;
        Some(link(&path, &format!("{kind} {name}")))
    });
    html! {
        dl {
            @for (heading, text) in facts(shown) {
                dt { (heading) }
                dd { @if heading == "Node" && view.may("get", "nodes", "", &text) { (link(&route::path("nodes", "", &text), &text)) } @else { (short(&text)) } }
            }
            @if let Some(owner) = owner { dt { "Owner" } dd { (owner) } }
            (tags("Labels", &fields::entries(object, "/metadata/labels")))
            (tags("Annotations", &fields::entries(object, "/metadata/annotations")))
        }
    }
}

fn tags(title: &str, entries: &[(&str, &Value)]) -> Markup {
    html! {
        @if !entries.is_empty() {
            dt { (title) }
            dd { @for (key, value) in entries { code.tag { span.muted { (key) "=" } (short(&fields::plain(value))) } " " } }
        }
    }
}

fn data(shown: &Shown<'_>) -> Markup {
    if !shown.has_values() {
        return Markup::default();
    }
    let mut entries = Vec::new();
    for pointer in ["/data", "/binaryData"] {
        let is_encoded =
            pointer == "/binaryData" || (shown.kind == "Secret" && !shown.is_concealed);
        for (key, value) in fields::entries(&shown.object, pointer) {
            let text = fields::plain(value);
            entries.push((key, if is_encoded { decoded(&text) } else { text }));
        }
    }
    let body = html! {
        @if entries.is_empty() { (widgets::quiet("It has no keys.")) }
        @else { dl { @for (key, text) in entries { dt { (key) } dd { pre { (text) } } } } }
    };
    section("Data", Markup::default(), body)
}

fn decoded(text: &str) -> String {
    let bytes = STANDARD.decode(text).unwrap_or_default();
    String::from_utf8(bytes)
        .unwrap_or_else(|error| format!("({} bytes that are not text)", error.as_bytes().len()))
}

fn containers(shown: &Shown<'_>) -> Markup {
    let pod = links::template(&shown.object);
    let lists = [
        ("/spec/initContainers", "/status/initContainerStatuses"),
        ("/spec/containers", "/status/containerStatuses"),
    ];
    // A custom kind may have containers in a spec that is not a pod's, so each is decoded by itself.
    let rows = html! {
        @for (specs, statuses) in lists {
            @let statuses: Vec<ContainerStatus> = decoded_list(pod, statuses);
            @for spec in decoded_list::<Container>(pod, specs) {
                (container(&spec, statuses.iter().find(|it| it.name == spec.name)))
            }
        }
    };
    listing("Containers", &["Name", "Image", "CPU", "Memory"], rows)
}

fn decoded_list<T: DeserializeOwned>(object: &Value, pointer: &str) -> Vec<T> {
    let items = fields::list(object, pointer).iter();
    items.filter_map(|it| typed(it).ok()).collect()
}

fn container(spec: &Container, status: Option<&ContainerStatus>) -> Markup {
    let resources = spec.resources.clone().unwrap_or_default();
    let amounts = |resource: &str| {
        let set: Vec<_> = [
            ("request", &resources.requests),
            ("limit", &resources.limits),
        ]
        .into_iter()
        .filter_map(|(word, all)| Some(format!("{word} {}", all.as_ref()?.get(resource)?.0)))
        .collect();
        html! { @if set.is_empty() { span.muted { "no limit" } } @else { (set.join(", ")) } }
    };
    let badge = status.and_then(|it| container_state(it.state.as_ref()?));
    html! {
        tr {
            th scope="row" { span.spread { (spec.name) @if let Some((tone, word)) = badge { (state(tone, word)) } } }
            td.prose { code { (short(spec.image.as_deref().unwrap_or_default())) } }
            td { (amounts("cpu")) }
            td { (amounts("memory")) }
        }
    }
}

fn container_state(state: &ContainerState) -> Option<(Tone, &str)> {
    let (reason, without_reason) = match (&state.waiting, &state.terminated) {
        (Some(waiting), _) => (&waiting.reason, (Tone::Busy, "waiting")),
        (None, Some(ended)) => (&ended.reason, (Tone::Idle, "terminated")),
        (None, None) => return state.running.as_ref().map(|_| (Tone::Well, "Running")),
    };
    let reason = reason.as_deref();
    Some(reason.map_or(without_reason, |it| (Status::parse(it).into(), it)))
}

fn conditions(shown: &Shown<'_>) -> Markup {
    let rows = html! {
        @for condition in fields::list(&shown.object, "/status/conditions").iter().take(limits::PAGE_ROWS) {
            tr {
                @for field in ["/type", "/status", "/reason"] { td { (short(fields::text(condition, field))) } }
                td.prose { (short(fields::text(condition, "/message"))) }
                td.muted { (since(fields::time(condition, "/lastTransitionTime"), shown.view.now)) }
            }
        }
    };
    listing(
        "Conditions",
        &["Type", "Status", "Reason", "Message", "Since"],
        rows,
    )
}

/// Nothing if there are no rows.
pub fn listing(title: &str, headings: &[&str], rows: Markup) -> Markup {
    if rows.0.is_empty() {
        rows
    } else {
        section(title, Markup::default(), widgets::table(headings, rows))
    }
}
