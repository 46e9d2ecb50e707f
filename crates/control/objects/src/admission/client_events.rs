//! Marks the Events that clients write, so that diagnoses and alerts can tell them from the reports
//! of nodes and controllers (ADR 45). Those that no rule reads stay as Kubernetes stores them.

use super::Review;
use crate::{Origin, Stop, json::meta_mut, outline::Metadata};
use pontoon_api::Body;
use pontoon_types::internal::reports::WRITTEN_BY;
use serde::Deserialize;
use serde_json::{Value, json};

/// An Event of either API group.
#[derive(Deserialize)]
struct Outline {
    r#type: Option<String>,
    #[serde(rename = "involvedObject", alias = "regarding")]
    about: Reference,
}

#[derive(Deserialize)]
struct Reference {
    kind: Option<String>,
}

/// Whether a client has changed a stored Event so that rules skip it. Its source must then begin
/// anew, and not count it up. `type_` and `is_about_claim` describe the source's own report.
#[must_use]
pub fn is_altered_event(stored: &Value, type_: &str, is_about_claim: bool) -> bool {
    Metadata::of(stored).annotations.contains_key(WRITTEN_BY)
        || ((type_ == "Warning" || is_about_claim) && is_unread(stored))
}

fn is_unread(event: &Value) -> bool {
    Outline::deserialize(event).is_ok_and(|it| {
        it.r#type.as_deref() != Some("Warning")
            && it.about.kind.as_deref() != Some("PersistentVolumeClaim")
    })
}

pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    let is_event = review.writes("", "events") || review.writes("events.k8s.io", "events");

    if is_event && review.request.origin == Origin::Client && !is_unread(body) {
        let annotations = meta_mut(body.to_mut())?.entry("annotations");
        match annotations.or_insert(Value::Null) {
            Value::Object(all) => _ = all.insert(WRITTEN_BY.into(), "client".into()),
            none => *none = json!({WRITTEN_BY: "client"}),
        }
    }
    Ok(())
}
