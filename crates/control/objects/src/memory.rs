//! What controllers remember about users' objects: records of the cluster, which no request can
//! read or write (ADR 42). Clients get a copy, the [note](crate::notes).
//!
//! A record is named by its object's uid and is in no namespace. So the history, quotas and the
//! restore of a namespace never see it, and an object that is made again starts without one.

pub mod migration;
pub mod rollback;

use crate::json::meta_text;
use crate::notes::{CONFIG, Edit, ROLLBACK, ROUTING, SCALING, SERVICE, Topic};
use crate::{Draft, VerbError};
use migration::Stage;
use pontoon_state::records::Record;
use pontoon_state::{Key, Object, View};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

/// The resource of the records.
pub const RESOURCE: &str = "memories.pontoon";

const API_VERSION: &str = "pontoon/v1";

/// The topics on which decisions rest. The state of certificates is computed anew in each pass.
const TOPICS: [Topic; 3] = [ROUTING, CONFIG, SCALING];

/// The text of one topic, and the object that it is about.
#[derive(Serialize, Deserialize)]
struct Memory {
    resource: Arc<str>,
    namespace: Arc<str>,
    name: Arc<str>,
    uid: Arc<str>,
    text: String,
}

impl Record for Memory {
    const RESOURCE: &'static str = RESOURCE;
    const KIND: &'static str = "Memory";
}

/// What a controller has remembered about an object. `value` has the object's annotations.
#[must_use]
pub fn recall(view: &View, topic: Topic, subject: &Object, value: &Value) -> Option<String> {
    match record(view, topic, subject) {
        Some(record) => Memory::read(record).map(|it| it.text),
        None if Stage::of(view) == Some(Stage::Complete) => None,
        None => topic.read(view, subject, value),
    }
}

/// The write that gives an object's record this text, or removes the record.
#[must_use]
pub fn remember(view: &View, topic: Topic, subject: &Object, text: Option<&str>) -> Option<Edit> {
    // An older leader would change only the note, and leave a stale record behind.
    Stage::of(view)?;
    let before = record(view, topic, subject).cloned();
    let known = before.as_deref().and_then(Memory::read).map(|it| it.text);
    (known.as_deref() != text).then(|| {
        let after = text.map(|text| new_record(topic, subject, text.to_owned()));
        Edit { before, after }
    })
}

/// The stored record of an object.
#[must_use]
pub fn record<'a>(view: &'a View, topic: Topic, subject: &Object) -> Option<&'a Arc<Object>> {
    view.find(RESOURCE, "", &topic.name(subject))
}

/// The stored records of an object, of all topics.
pub fn records<'a>(view: &'a View, subject: &Object) -> impl Iterator<Item = &'a Arc<Object>> {
    let topics = TOPICS
        .into_iter()
        .chain([ROLLBACK, SERVICE])
        .filter(|it| it.is_about(&subject.key));
    topics.filter_map(move |topic| record(view, topic, subject))
}

/// Whether the object of a record is gone.
#[must_use]
pub fn is_orphan(view: &View, record: &Object) -> bool {
    Memory::read(record).is_some_and(|it| {
        let subject = view.find(&it.resource, &it.namespace, &it.name);
        subject.is_none_or(|subject| subject.meta.uid != it.uid)
    })
}

/// Whether a planned object is one of these records. No kind has it, so it passes no admission.
#[must_use]
pub fn is_record(object: &Value) -> bool {
    object["apiVersion"] == API_VERSION
        && (object["kind"] == Memory::KIND || object["kind"] == Stage::KIND)
}

/// Stores a record in place of the one that the draft's view has.
///
/// # Errors
/// 413.
pub fn put(draft: &mut Draft<'_>, record: &Value) -> Result<Key, VerbError> {
    draft.put_record(Memory::key(meta_text(record, "name")), record)
}

fn new_record(topic: Topic, subject: &Object, text: String) -> Value {
    let memory = Memory {
        resource: subject.key.resource.clone(),
        namespace: subject.key.namespace.clone(),
        name: subject.key.name.clone(),
        uid: subject.meta.uid.clone(),
        text,
    };
    planned(&topic.name(subject), &memory)
}

fn planned<R: Record>(name: &str, record: &R) -> Value {
    json!({"apiVersion": API_VERSION, "kind": R::KIND, "metadata": {"name": name}, "record": record})
}
