//! The move of controllers' memory from notes, where servers below [`LEVEL`] keep it, to records.
//!
//! | stage | controllers read | controllers write |
//! |---|---|---|
//! | none | the note | the note |
//! | `Copying` | the record, or else the note | both |
//! | `Complete` | the record | both |

use super::{RESOURCE, TOPICS, new_record, planned, record};
use crate::Draft;
use pontoon_state::records::Record;
use pontoon_state::{Key, Precondition, View, level};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The level from which on every leader keeps the records up to date.
pub const LEVEL: u32 = level::REPLICATED_VOLUMES;

const NAME: &str = "migration";

/// It only moves forward.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Stage {
    Copying,
    Complete,
}

impl Record for Stage {
    const RESOURCE: &'static str = RESOURCE;
    const KIND: &'static str = "MemoryMigration";
}

impl Stage {
    pub(super) fn of(view: &View) -> Option<Self> {
        Self::read(view.find(RESOURCE, "", NAME)?)
    }
}

/// The key of the record with the stage.
#[must_use]
pub fn key() -> Key {
    Stage::key(NAME)
}

/// The records to write next, in order. A caller may stop after any of them, and ask again later.
pub fn next_records(view: &View) -> impl Iterator<Item = Value> {
    let stage = Stage::of(view);
    let next = match stage {
        Some(Stage::Complete) => None,
        None if level::of(view) < LEVEL => None,
        // Notes are read only after `fence` has stopped all writes that change a note alone.
        None if missing(view).next().is_some() => Some(Stage::Copying),
        _ => Some(Stage::Complete),
    };
    let copies = (stage == Some(Stage::Copying)).then(|| missing(view));
    let next = next.map(|stage| planned(NAME, &stage));
    copies.into_iter().flatten().chain(next)
}

/// Keeps an update that was planned before the migration from committing after its start. The update
/// may change a note that was copied meanwhile, and the stale record would repeat a rollout.
pub fn fence(draft: &mut Draft<'_>, updated: &Key) {
    let may_hold_note = TOPICS
        .iter()
        .any(|it| it.has(updated) || it.is_about(updated));
    if may_hold_note && draft.view.find(RESOURCE, "", NAME).is_none() {
        let not_begun = Precondition::Absent(key());
        if !draft.transaction.preconditions.contains(&not_begun) {
            draft.transaction.preconditions.push(not_begun);
        }
    }
}

/// A record for each note that has none.
fn missing(view: &View) -> impl Iterator<Item = Value> {
    TOPICS.into_iter().flat_map(move |topic| {
        let subjects = topic.resources.iter().flat_map(|it| view.list(it, None));
        let subjects = subjects.filter(move |it| record(view, topic, it).is_none());
        subjects.filter_map(move |subject| {
            let text = topic.read(view, subject, &subject.content().ok()?)?;
            Some(new_record(topic, subject, text))
        })
    })
}
