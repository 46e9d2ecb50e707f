//! When an Event happened, and whether the cluster itself reported it.

#[allow(deprecated)]
pub use crate::compat::first_seen;

use crate::{
    object::{Event, Text as _, time},
    reports::WRITTEN_BY,
    wording::{Age, Evidence, event_age},
};
use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::EventSeries,
    apimachinery::pkg::apis::meta::v1::{MicroTime, Time},
};
use serde::Deserialize;
use serde_json::Value;

/// Events come in two forms, with different fields for their times.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Times {
    metadata: Created,
    first_timestamp: Option<Time>,
    last_timestamp: Option<Time>,
    event_time: Option<MicroTime>,
    count: Option<i32>,
    series: Option<EventSeries>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Created {
    creation_timestamp: Option<Time>,
}

/// When it last happened.
pub fn last_seen(event: &Value) -> Option<Timestamp> {
    Times::deserialize(event).ok()?.last()
}

/// How long ago it happened, such as `30s (x7 over 10m)`.
pub fn age(event: &Value, now: Timestamp) -> String {
    let times = Times::deserialize(event).unwrap_or_default();
    let [last, first] = [times.last(), times.first()].map(|it| Age::of(it, now));
    event_age(last, times.count(), first)
}

impl Times {
    pub(crate) fn first(&self) -> Option<Timestamp> {
        time(&self.first_timestamp)
            .or(self.event_time.as_ref().map(|it| it.0))
            .or(time(&self.metadata.creation_timestamp))
    }

    pub(crate) fn last(&self) -> Option<Timestamp> {
        let series = self.series.as_ref();
        (series.and_then(|it| Some(it.last_observed_time.as_ref()?.0)))
            .or(time(&self.last_timestamp))
            .or(self.event_time.as_ref().map(|it| it.0))
            .or(self.first())
    }

    pub(crate) fn count(&self) -> i64 {
        let count = self.series.as_ref().and_then(|it| it.count).or(self.count);
        count.unwrap_or(1).max(1).into()
    }
}

impl Event {
    /// Whether a node or a controller wrote it. Servers mark those of clients that rules could read.
    pub(crate) fn is_trusted(&self) -> bool {
        self.annotation(WRITTEN_BY).is_none()
    }

    /// Whether it is about something outside the namespace that holds it. The Events of objects
    /// without a namespace are in `default`.
    pub(crate) fn is_out_of_scope(&self) -> bool {
        let about = &self.spec.involved_object;
        match (about.kind.text(), about.namespace.text()) {
            ("Node", _) | (_, "") => !matches!(&*self.namespace, "" | "default"),
            (_, namespace) => namespace != self.namespace,
        }
    }

    pub(crate) fn is_warning(&self) -> bool {
        self.spec.type_.text() == "Warning"
    }

    pub(crate) fn has_reason(&self, reason: &str) -> bool {
        self.spec.reason.text() == reason
    }

    pub(crate) fn message(&self) -> &str {
        self.spec.message.text().trim()
    }

    /// Whether it is about a container, or about its whole pod.
    pub(crate) fn is_about(&self, container: &str) -> bool {
        let path = self.spec.involved_object.field_path.text();
        path.is_empty() || path.ends_with(&format!("{{{container}}}"))
    }

    pub(crate) fn times(&self) -> Times {
        Times {
            metadata: Created {
                creation_timestamp: self.created.map(Time),
            },
            first_timestamp: self.spec.first_timestamp.clone(),
            last_timestamp: self.spec.last_timestamp.clone(),
            event_time: self.spec.event_time.clone(),
            count: self.spec.count,
            series: self.spec.series.clone(),
        }
    }

    pub(crate) fn evidence(&self, now: Timestamp) -> Evidence {
        let (times, reason) = (self.times(), self.spec.reason.text().trim());
        let [last, first] = [times.last(), times.first()].map(|it| Age::of(it, now));
        Evidence::event(last, times.count(), first, reason, self.message())
    }
}
