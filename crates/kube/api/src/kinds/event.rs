//! Event: what happened to an object.

use super::duration::since;
use super::typed::{Definition, selectable};
use crate::kind::{Behaviour, Column, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use serde_json::Value;

/// Most bytes of the instance that reports, the action and the reason, and of the message.
const WORD_BYTES: usize = 128;
const NOTE_BYTES: usize = 1024;

pub(super) struct Events;

pub(super) const DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["ev"],
    columns: &[
        Column::text("Last Seen", "Time since it last happened."),
        Column::text("Type", "Its type."),
        Column::text("Reason", "Why, in one word."),
        Column::text("Object", "What it is about."),
        Column::text("Subobject", "Which part of the object.").wide(),
        Column::text("Source", "Who reports it.").wide(),
        Column::text("Message", "What happened."),
        Column::text("First Seen", "Time since it first happened.").wide(),
        Column::text("Count", "How often it happened.").wide(),
        Column::NAME.wide(),
    ],
    ..Descriptor::of::<Event>("event")
};

impl Definition for Events {
    type Object = Event;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const FINALIZER_DOMAINS: bool = false;
    const BEHAVIOUR: Behaviour = Behaviour {
        created_by_update: true,
        ..Behaviour::ORIGINAL
    };

    selectable! {
        "involvedObject.kind" => "/involvedObject/kind",
        "involvedObject.namespace" => "/involvedObject/namespace",
        "involvedObject.name" => "/involvedObject/name",
        "involvedObject.uid" => "/involvedObject/uid",
        "involvedObject.apiVersion" => "/involvedObject/apiVersion",
        "involvedObject.resourceVersion" => "/involvedObject/resourceVersion",
        "involvedObject.fieldPath" => "/involvedObject/fieldPath",
        "reason" => "/reason",
        "reportingComponent" => "/reportingComponent",
        "source" => "/source/component" else "/reportingComponent",
        "type" => "/type",
    }

    fn default(object: &mut Event) {
        object.source.get_or_insert_default();
    }

    fn name(name: &str) -> Vec<String> {
        format::path_segment(name)
    }

    fn validate(object: &Event, errors: &mut Errors) {
        let involved = object.involved_object.namespace.as_deref().unwrap_or("");
        let own = object.metadata.namespace.as_deref().unwrap_or("");
        namespace(involved, own, object.event_time.as_ref(), errors);
        if object.event_time.is_none() {
            return;
        }
        let controller = ("reportingComponent", &object.reporting_component);
        let words = [&object.reporting_instance, &object.action, &object.reason];
        report(controller, words, object.message.as_deref(), errors);
    }

    fn row(object: &Event, now: Timestamp) -> Vec<Value> {
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        let involved = &object.involved_object;
        let kind = text(&involved.kind).to_lowercase();
        let about = match text(&involved.name) {
            name if name.is_empty() => kind,
            name => format!("{kind}/{name}"),
        };
        let event_time = object.event_time.as_ref().map(|time| time.0);
        let first = object
            .first_timestamp
            .as_ref()
            .map(|time| time.0)
            .or(event_time);
        let mut last = object.last_timestamp.as_ref().map(|time| time.0).or(first);
        let mut count = object.count.filter(|count| *count != 0).unwrap_or(1);
        if let Some(series) = &object.series {
            last = series.last_observed_time.as_ref().map(|time| time.0);
            count = series.count.unwrap_or(0);
        }
        vec![
            since(last, now).into(),
            text(&object.type_).into(),
            text(&object.reason).into(),
            about.into(),
            text(&involved.field_path).into(),
            source(object).into(),
            text(&object.message).trim().into(),
            since(first, now).into(),
            count.into(),
            text(&object.metadata.name).into(),
        ]
    }
}

/// Events about what lives in no namespace are kept in the default one.
pub(super) fn namespace(involved: &str, own: &str, time: Option<&MicroTime>, errors: &mut Errors) {
    let fits = match time {
        None => involved == own || (involved.is_empty() && own == "default"),
        Some(_) => !involved.is_empty() || matches!(own, "default" | "kube-system"),
    };
    if !fits {
        let field = Path::new("involvedObject.namespace");
        errors.invalid(&field, involved, "does not match event.namespace");
    }
}

/// Checks what an event with a time must tell. Each form has its own field for the controller.
pub(super) fn report(
    (field, controller): (&str, &Option<String>),
    words: [&Option<String>; 3],
    message: Option<&str>,
    errors: &mut Errors,
) {
    let (field, controller) = (Path::new(field), controller.as_deref().unwrap_or(""));
    errors.require_text(&field, controller);
    errors.check_format(&field, controller, format::qualified_name);
    for (name, text) in ["reportingInstance", "action", "reason"].iter().zip(words) {
        let text = text.as_deref().unwrap_or("");
        errors.require_text(&Path::new(name), text);
        length(text, name, WORD_BYTES, errors);
    }
    length(message.unwrap_or(""), "message", NOTE_BYTES, errors);
}

/// Kubernetes counts bytes here, and says characters.
fn length(text: &str, name: &str, most: usize, errors: &mut Errors) {
    if text.len() > most {
        let detail = format!("can have at most {most} characters");
        errors.invalid(&Path::new(name), "", detail);
    }
}

/// Who reports it, and from where.
fn source(event: &Event) -> String {
    let either = |first: Option<&String>, second: Option<&String>| {
        first
            .filter(|text| !text.is_empty())
            .or(second)
            .cloned()
            .unwrap_or_default()
    };
    let source = event.source.as_ref();
    let component = source.and_then(|source| source.component.as_ref());
    let component = either(component, event.reporting_component.as_ref());
    let host = source.and_then(|source| source.host.as_ref());
    let host = either(host, event.reporting_instance.as_ref());
    if host.is_empty() {
        component
    } else {
        format!("{component}, {host}")
    }
}
