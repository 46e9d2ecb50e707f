//! The entries after a write of a status. Entries without fields in the status stay as their text.

use super::Tracker;
use super::entry::{Entry, Operation};
use crate::limits::{MANAGED_DEPTH, UPDATE_MANAGERS};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use std::borrow::Cow;

/// What orders an entry, and whether it concerns the status.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Head {
    operation: Operation,
    time: Option<String>,
    #[serde(default)]
    manager: String,
    api_version: String,
    #[serde(default)]
    subresource: String,
    fields_v1: Fields,
}

#[derive(Deserialize)]
struct Fields {
    #[serde(rename = "f:status")]
    status: Option<IgnoredAny>,
}

impl Tracker<'_> {
    /// As [`Tracker::update`], for objects that differ only in `status`, and have only that member.
    /// `None` when the entries are so unusual that the whole object must be looked at.
    pub(crate) fn update_status(
        &self,
        stored: &RawValue,
        old: &Value,
        new: &Value,
    ) -> Option<Box<RawValue>> {
        let stored: Vec<&RawValue> = serde_json::from_str(stored.get()).ok()?;
        if !(1..UPDATE_MANAGERS).contains(&stored.len()) {
            return None;
        }
        let (mut concerned, mut all) = (Vec::new(), Vec::new());
        for text in stored {
            let head: Head = serde_json::from_str(text.get()).ok()?;
            if head.fields_v1.status.is_some() || head.subresource == self.target.subresource {
                concerned.push(Entry::decode(&text.get().parse().ok()?)?);
            } else {
                let order = (
                    head.operation,
                    head.time,
                    head.manager,
                    head.api_version,
                    head.subresource,
                );
                all.push((order, Cow::Borrowed(text)));
            }
        }
        self.take_over(&mut concerned, old, new).ok()?;
        for entry in concerned.into_iter().filter(|it| !it.fields.is_empty()) {
            let text = to_raw_value(&entry)
                .ok()
                .filter(|_| entry.fields.depth() <= MANAGED_DEPTH)?;
            let order = (
                entry.operation,
                entry.time,
                entry.manager,
                entry.version,
                entry.subresource,
            );
            all.push((order, Cow::Owned(text)));
        }
        all.sort_by(|a, b| a.0.cmp(&b.0));
        let all: Vec<&RawValue> = all.iter().map(|(_, text)| &**text).collect();
        to_raw_value(&all).ok().filter(|_| !all.is_empty())
    }
}
