//! Events of agents: what repeats counts up one event, by the rules of [`pontoon_api::recorder`].

use super::Reporter;
use super::trust::may_tell;
use crate::limits::EVENTS_PER_TRANSACTION;
use bytes::Bytes;
use k8s_openapi::api::core::v1::{Event, ObjectReference};
use pontoon_api::Resource as _;
use pontoon_api::recorder::{Occurrence, Telling};
use pontoon_objects::Target;
use pontoon_objects::VerbError;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::is_altered_event;
use pontoon_objects::json::{fit_type, timestamp};
use pontoon_objects::{Draft, Drafted, Start, Stop};
use pontoon_state::{Key, RawJson};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

/// An event that is about to be written, and how often it came.
pub(crate) struct Ready {
    target: Target,
    event: Value,
    count: i64,
}

/// What says whether an event is stored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outline {
    r#type: Option<String>,
    involved_object: ObjectReference,
}

impl Reporter {
    /// Writes what an agent has sent, as far as it is the node's to tell and within the budget.
    pub(crate) async fn write_reported_events(
        self: &Arc<Self>,
        node: &str,
        mut events: Vec<Bytes>,
    ) {
        events.retain(|json| self.accepts(node, json));
        for chunk in events.chunks(EVENTS_PER_TRANSACTION) {
            let ready = self.prepare_all(node, chunk);
            if !ready.is_empty() && !self.write_with_others(node, &[], ready.clone()).await {
                Box::pin(self.write_alone(&ready)).await;
            }
        }
    }

    fn accepts(&self, node: &str, json: &[u8]) -> bool {
        if self.is_beyond_budget(json) {
            crate::metrics::event_dropped();
            return false;
        }
        let outline = serde_json::from_slice::<Outline>(json).ok();
        let view = self.replica.view();
        let Some(outline) = outline.filter(|it| may_tell(&view, node, &it.involved_object)) else {
            return false;
        };
        let kind = outline.r#type.unwrap_or_default();
        let namespace = outline.involved_object.namespace.unwrap_or_default();
        let allowed = (self.event_budget.lock()).allows(&kind, &namespace, self.world.now());
        if !allowed {
            crate::metrics::event_dropped();
        }
        allowed
    }

    /// Most events of a flood end here. It only ever drops, so it can read unchecked JSON.
    fn is_beyond_budget(&self, json: &[u8]) -> bool {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Glance<'a> {
            r#type: &'a str,
            #[serde(borrow)]
            involved_object: About<'a>,
        }
        #[derive(Deserialize)]
        struct About<'a> {
            namespace: &'a str,
        }
        RawJson::new(json).decode().is_ok_and(|it: Glance<'_>| {
            let namespace = it.involved_object.namespace;
            it.r#type == "Normal"
                && self
                    .event_budget
                    .lock()
                    .is_spent(namespace, self.world.now())
        })
    }

    /// Writes events, many in one transaction. One that cannot be written is logged and dropped:
    /// events are best effort.
    pub(crate) async fn write_events(&self, node: &str, events: &[Bytes]) {
        for chunk in events.chunks(EVENTS_PER_TRANSACTION) {
            self.write_alone(&self.prepare_all(node, chunk)).await;
        }
    }

    async fn write_alone(&self, ready: &[Ready]) {
        if ready.is_empty() {
            return;
        }
        let (writer, request) = (self.host.writer(), self.own_request());
        let written = writer.write_all(request, Start::Local, ready, |draft, ready| {
            plan(draft, ready);
            Ok(())
        });
        let _ = written.await.inspect_err(dropped);
    }

    /// Those that are to be written, each once.
    fn prepare_all(&self, node: &str, events: &[Bytes]) -> Arc<[Ready]> {
        let mut ready = BTreeMap::<Key, Ready>::new();
        for json in events {
            if let Ok(Some(mut next)) = self.prepare(node, json).inspect_err(dropped) {
                let key = next.target.key();
                next.count += ready.get(&key).map_or(0, |earlier| earlier.count);
                ready.insert(key, next);
            }
        }
        ready.into_values().collect()
    }

    /// `None` for an event that is not to be written.
    fn prepare(&self, node: &str, json: &[u8]) -> Result<Option<Ready>, VerbError> {
        let unreadable = |error: serde_json::Error| VerbError::BadRequest(error.to_string());
        let mut event: Value = serde_json::from_slice(json).map_err(unreadable)?;
        // A list would have passed for the outline.
        if !event["involvedObject"].is_object() {
            return Err(VerbError::BadRequest("an event must be an object".into()));
        }
        let namespace = event["involvedObject"]["namespace"]
            .as_str()
            .filter(|name| !name.is_empty());
        let namespace = namespace.unwrap_or("default").to_owned();
        let is_combined = match self.told(node, &event) {
            Telling::Dropped => return Ok(None),
            Telling::Single => false,
            Telling::Combined(message) => {
                event["message"] = json!(message);
                true
            }
        };
        let name = name_of(node, &event, is_combined);
        let now = timestamp(self.world.now());
        event["metadata"] = json!({"name": name, "namespace": namespace});
        for member in ["firstTimestamp", "lastTimestamp"] {
            if event[member].is_null() {
                event[member] = json!(now);
            }
        }
        event["source"] = json!({"component": text(&event["source"]["component"]), "host": node});
        let target = core_target(Event::RESOURCE, &namespace, &name);
        fit_type(&target, &mut event)?;
        Ok(Some(Ready {
            target,
            event,
            count: 1,
        }))
    }

    fn told(&self, node: &str, event: &Value) -> Telling {
        let occurrence = Occurrence {
            source: node,
            about: text(&event["involvedObject"]["uid"]),
            kind: text(&event["type"]),
            reason: text(&event["reason"]),
            message: text(&event["message"]),
        };
        let now = self.world.now();
        self.recorder.lock().tell(&occurrence, now)
    }
}

/// Adds an event to a transaction, unless it is refused.
pub(crate) fn plan(draft: &mut Draft<'_>, ready: &Ready) {
    let _ = put(draft, ready).inspect_err(dropped);
}

fn dropped(error: &impl Debug) {
    tracing::debug!(?error, "an event is dropped");
}

fn put(draft: &mut Draft<'_>, ready: &Ready) -> Result<Drafted, Stop> {
    let Ready {
        target,
        event,
        count,
    } = ready;
    let first = || {
        let mut first = event.clone();
        first["count"] = json!(event["count"].as_i64().unwrap_or(1).max(*count));
        first
    };
    let Ok(current) = draft.current(target) else {
        return draft.create(target, first());
    };
    let is_about_claim = event["involvedObject"]["kind"] == "PersistentVolumeClaim";
    if is_altered_event(&current.value, text(&event["type"]), is_about_claim) {
        // The name is fixed, so the report replaces all that a client can have written.
        let mut fresh = target
            .kind
            .create(first())
            .map_err(|it| target.refused(it))?
            .object;
        for member in [
            "uid",
            "resourceVersion",
            "creationTimestamp",
            "deletionTimestamp",
        ] {
            if let Some(value) = current.value["metadata"].get(member) {
                fresh["metadata"][member] = value.clone();
            }
        }
        return Ok(draft.amend(target, &current, fresh)?);
    }
    let mut counted = current.value.clone();
    counted["count"] = json!(counted["count"].as_i64().unwrap_or(1) + count);
    counted["lastTimestamp"] = json!(timestamp(draft.request.now));
    counted["message"] = event["message"].clone();
    Ok(draft.amend(target, &current, counted)?)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The same thing gets the same name: the object's name and a hash of what makes two events one.
/// Combined events are one whatever their message.
fn name_of(node: &str, event: &Value, is_combined: bool) -> String {
    let mut hash = Sha256::new();
    let involved = &event["involvedObject"];
    let combined = json!("combined");
    let message = if is_combined {
        &combined
    } else {
        &event["message"]
    };
    for part in [
        &involved["uid"],
        &involved["fieldPath"],
        &event["type"],
        &event["reason"],
        message,
    ] {
        hash.update(text(part).as_bytes());
        hash.update([0]);
    }
    hash.update(node.as_bytes());
    let hex = hex::encode(hash.finalize());
    let stem: String = involved["name"]
        .as_str()
        .unwrap_or("event")
        .chars()
        .take(200)
        .collect();
    format!("{stem}.{hex:.16}")
}
