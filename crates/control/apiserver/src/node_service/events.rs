//! Events of agents: what repeats counts up one event, by the rules of [`pontoon_api::recorder`].

use super::{Inner, core_target};
use crate::error::VerbError;
use crate::verbs::fit_type;
use pontoon_api::recorder::{Occurrence, Telling};
use pontoon_objects::Start;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

impl Inner {
    /// Writes events; one that cannot be written is logged and dropped: events are best effort.
    pub(super) async fn write_events(&self, node: &str, events: &[bytes::Bytes]) {
        for event in events {
            if let Err(error) = self.write_event(node, event).await {
                tracing::debug!(node, %error, "an event is dropped");
            }
        }
    }

    async fn write_event(&self, node: &str, event: &[u8]) -> Result<(), VerbError> {
        let mut event: Value = serde_json::from_slice(event)
            .map_err(|error| VerbError::BadRequest(error.to_string()))?;
        if !event.is_object() {
            return Err(VerbError::BadRequest("an event must be an object".into()));
        }
        let namespace = event["involvedObject"]["namespace"]
            .as_str()
            .filter(|name| !name.is_empty());
        let namespace = namespace.unwrap_or("default").to_owned();
        let is_combined = match self.told(node, &event) {
            Telling::Dropped => return Ok(()),
            Telling::Single => false,
            Telling::Combined(message) => {
                event["message"] = json!(message);
                true
            }
        };
        let name = name_of(node, &event, is_combined);
        let now = self.timestamp();
        event["metadata"] = json!({"name": name, "namespace": namespace});
        for member in ["firstTimestamp", "lastTimestamp"] {
            if event[member].is_null() {
                event[member] = json!(now);
            }
        }
        if event["count"].is_null() {
            event["count"] = json!(1);
        }
        event["source"] = json!({"component": text(&event["source"]["component"]), "host": node});
        let target = core_target("events", &namespace, &name);
        fit_type(&target, &mut event)?;
        let writer = self.verbs.writer();
        let written = writer.write(self.own_request(), Start::Local, |draft| {
            let Ok(current) = draft.current(&target) else {
                return draft.create(&target, event.clone());
            };
            let mut counted = current.value.clone();
            counted["count"] = json!(counted["count"].as_i64().unwrap_or(1) + 1);
            counted["lastTimestamp"] = json!(now);
            counted["message"] = event["message"].clone();
            Ok(draft.amend(&target, &current, counted)?)
        });
        written.await.map(|_| ())
    }

    fn told(&self, node: &str, event: &Value) -> Telling {
        let occurrence = Occurrence {
            source: node,
            about: text(&event["involvedObject"]["uid"]),
            kind: text(&event["type"]),
            reason: text(&event["reason"]),
            message: text(&event["message"]),
        };
        let now = self.verbs.world.now();
        self.recorder.lock().tell(&occurrence, now)
    }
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
    let hash = hash.finalize();
    let hex: String = hash
        .iter()
        .take(8)
        .fold(String::new(), |text, byte| text + &format!("{byte:02x}"));
    let stem: String = involved["name"]
        .as_str()
        .unwrap_or("event")
        .chars()
        .take(200)
        .collect();
    format!("{stem}.{hex}")
}
