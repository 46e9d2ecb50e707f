//! The entries after a write of a status. Entries without fields in the status stay as their text.

use super::Tracker;
use super::entry::{Entry, Operation};
use crate::limits::{MANAGED_DEPTH, UPDATE_MANAGERS};
use pontoon_state::RawJson;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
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
        stored: RawJson<'_>,
        old: &Value,
        new: &Value,
    ) -> Option<Vec<u8>> {
        let stored = Vec::from_iter(stored.items());
        if !(1..UPDATE_MANAGERS).contains(&stored.len()) {
            return None;
        }
        let (mut concerned, mut all) = (Vec::new(), Vec::new());
        for text in stored {
            let head: Head = text.decode().ok()?;
            if head.fields_v1.status.is_some() || head.subresource == self.target.subresource {
                concerned.push(Entry::decode(&text.decode().ok()?)?);
            } else {
                let order = (
                    head.operation,
                    head.time,
                    head.manager,
                    head.api_version,
                    head.subresource,
                );
                all.push((order, Cow::Borrowed(text.as_bytes())));
            }
        }
        self.take_over(&mut concerned, old, new).ok()?;
        for entry in concerned.into_iter().filter(|it| !it.fields.is_empty()) {
            let text = serde_json::to_vec(&entry)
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
        let all = Vec::from_iter(all.iter().map(|(_, text)| &**text)).join(&b',');
        (!all.is_empty()).then(|| [b"[", &all[..], b"]"].concat())
    }
}
