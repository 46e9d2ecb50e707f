//! When an event happened. Events come in two forms, with different fields for that.

use crate::fields;
use jiff::Timestamp;
use pontoon_api::kinds::duration::since;
use serde_json::Value;

/// When it last happened.
pub fn last_seen(event: &Value) -> Option<Timestamp> {
    [
        "/series/lastObservedTime",
        "/lastTimestamp",
        "/eventTime",
        "/firstTimestamp",
        "/metadata/creationTimestamp",
    ]
    .iter()
    .find_map(|pointer| fields::time(event, pointer))
}

/// When it first happened, and how often since.
pub fn first_seen(event: &Value) -> (Option<Timestamp>, i64) {
    let first = [
        "/firstTimestamp",
        "/eventTime",
        "/metadata/creationTimestamp",
    ]
    .iter()
    .find_map(|pointer| fields::time(event, pointer));
    let count = fields::integer(event, "/series/count")
        .or(fields::integer(event, "/count"))
        .unwrap_or(1);
    (first, count.max(1))
}

/// How long ago it happened, such as `30s (x7 over 10m)`.
pub fn age(event: &Value, now: Timestamp) -> String {
    let last = since(last_seen(event), now);
    match first_seen(event) {
        (first, count) if count > 1 => format!("{last} (x{count} over {})", since(first, now)),
        _ => last,
    }
}

/// An event as evidence.
pub(crate) fn told(event: &Value, now: Timestamp) -> String {
    let [reason, message] = ["/reason", "/message"].map(|it| fields::text(event, it).trim());
    format!("{} ago, {reason}: {message}", age(event, now))
}
