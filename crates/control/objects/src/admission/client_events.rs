//! Marks the Events that clients write, so that diagnoses and alerts can tell them from the reports
//! of nodes and controllers (ADR 45). Those that no rule reads stay as Kubernetes stores them.

use super::Review;
use crate::{Origin, Stop, json::meta_mut};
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

pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    let is_event = review.writes("", "events") || review.writes("events.k8s.io", "events");
    let is_unread = |it: Outline| {
        it.r#type.as_deref() != Some("Warning")
            && it.about.kind.as_deref() != Some("PersistentVolumeClaim")
    };
    if is_event
        && review.request.origin == Origin::Client
        && !Outline::deserialize(&**body).is_ok_and(is_unread)
    {
        let annotations = meta_mut(body.to_mut())?.entry("annotations");
        match annotations.or_insert(Value::Null) {
            Value::Object(all) => _ = all.insert(WRITTEN_BY.into(), "client".into()),
            none => *none = json!({WRITTEN_BY: "client"}),
        }
    }
    Ok(())
}
