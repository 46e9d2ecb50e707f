//! Objects as they were at a time. Times are milliseconds since 1970.

use crate::json::meta_text;
use pontoon_api::Revision;
use pontoon_state::journal::{Action, Item, Journal};
use pontoon_state::{Key, KvError, Meta, Object, Stored, View};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The revisions of the last change of a person up to a time, and of the first one after it.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
pub fn between(
    journal: &Journal,
    view: &View,
    time: i64,
) -> Result<(Option<Revision>, Option<Revision>), KvError> {
    let mut next = None;
    for entry in journal.entries(view.compacted()..=view.revision())? {
        let entry = entry?;
        if entry.author.time <= time {
            return Ok((Some(entry.revision), next));
        }
        next = Some(entry.revision);
    }
    Ok((None, next))
}

/// The objects of a resource with all changes of people after a time taken back, in the order of
/// their keys. What controllers did meanwhile stays, but objects that they made since are left out.
/// The second list has the objects that existed, and were too large to be kept.
/// Both have only the wanted keys. It unpacks each object when that is taken.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
pub fn walk_at<'a>(
    journal: &Journal,
    view: &'a View,
    (resource, namespace): (&'a str, Option<&str>),
    time: i64,
    is_wanted: &'a dyn Fn(&Key) -> bool,
) -> Result<(impl Iterator<Item = Arc<Object>> + use<'a>, Vec<Key>), KvError> {
    let is_asked = |key: &Key| {
        *key.resource == *resource && namespace.is_none_or(|asked| *key.namespace == *asked)
    };
    let mut first_after: BTreeMap<Key, Item> = BTreeMap::new();
    for entry in journal.entries(Revision(0)..=view.revision())? {
        let entry = entry?;
        if entry.author.time <= time {
            break;
        }
        let items = entry.items.into_iter().filter(|item| is_asked(&item.key));
        first_after.extend(items.map(|item| (item.key.clone(), item)));
    }
    let (mut earlier, mut lost) = (Vec::new(), Vec::new());
    for (key, item) in first_after.iter().filter(|(key, _)| is_wanted(key)) {
        match journal.body(item.before)? {
            Some(json) => earlier.push(Arc::new(stored(key.clone(), json)?)),
            None if item.action == Action::Created => {}
            None => lost.push(key.clone()),
        }
    }
    let present = view.of_resource(resource).list(namespace);
    let untouched =
        present.filter(move |it| !first_after.contains_key(it.key()) && is_wanted(it.key()));
    let (mut earlier, mut untouched) = (earlier.into_iter().peekable(), untouched.peekable());
    let merged = std::iter::from_fn(move || {
        let first = earlier.next_if(|it| untouched.peek().is_none_or(|next| it.key < *next.key()));
        first.or_else(|| untouched.next().map(Stored::object))
    });
    let existing = merged.filter(move |it| created(it).is_none_or(|created| created <= time));
    Ok((existing, lost))
}

/// When an object was created, rounded down to a second.
#[must_use]
pub fn created(object: &Object) -> Option<i64> {
    let time: jiff::Timestamp = meta_text(&head(&object.json), "creationTimestamp")
        .parse()
        .ok()?;
    Some(time.as_millisecond())
}

/// An object of the journal in the form of the store.
pub(super) fn stored(key: Key, json: bytes::Bytes) -> Result<Object, KvError> {
    let meta = Meta::read(&key.resource, &json)
        .map_err(|error| KvError::Corrupt(format!("{key} in the journal: {error}")))?;
    let revision = meta_text(&head(&json), "resourceVersion").parse();
    Ok(Object {
        key,
        revision: Revision(revision.unwrap_or(0)),
        meta,
        json,
    })
}

/// An object with only its metadata.
fn head(json: &[u8]) -> Value {
    #[derive(Deserialize)]
    struct Head {
        metadata: Value,
    }
    let head = serde_json::from_slice::<Head>(json);
    head.map_or(
        Value::Null,
        |it| serde_json::json!({"metadata": it.metadata}),
    )
}
