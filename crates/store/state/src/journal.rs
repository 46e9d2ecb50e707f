//! The journal: what people changed, with the objects as they were before. It outlasts compaction
//! ([ADR 29](../../../../docs/adr/0029-history-is-a-journal-beside-the-objects.md)).
//!
//! A transaction asks for an entry with a [`Note`] among its writes. `apply` copies the old objects
//! from the view, so they do not travel in the log. This crate does not decide whose writes count.
//!
//! Invariants:
//! - an entry is written in the batch of its transaction, and depends only on the log;
//! - entries are on disk alone: no view, digest or backup has them, and a start does not read them;
//! - they take at most [`JOURNAL_BYTES`](crate::limits::JOURNAL_BYTES).

mod ledger;
mod read;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use ledger::Ledger;
pub use read::{Body, Entries, Entry, Item, Journal};

use crate::command::Write;
use crate::encoding::Encoded;
use crate::key::Key;
use crate::kv::Family;
use bytes::Bytes;
use prost::Message as _;
use std::sync::LazyLock;

/// The first byte of the journal's keys in [`Family::Meta`]. No text begins with it, so it also
/// sorts behind the key of every object.
pub const PREFIX: u8 = 0xff;

/// The key of the write that carries a note. Nothing is stored under it.
static NOTE: LazyLock<Key> = LazyLock::new(|| Key::new("journal.pontoon", "", "note"));

/// Who made a change, with what, and when.
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[non_exhaustive]
pub struct Author {
    /// Milliseconds since 1970, by the clock of the server that took the request.
    #[prost(int64, tag = "1")]
    pub time: i64,
    /// The authenticated user.
    #[prost(string, tag = "2")]
    pub user: String,
    /// The client's name for itself, such as `kubectl`.
    #[prost(string, tag = "3")]
    pub tool: String,
    /// Such as `kubectl delete`; may be empty.
    #[prost(string, tag = "4")]
    pub command: String,
    /// The same for all requests of one run of the tool; may be empty.
    #[prost(string, tag = "5")]
    pub session: String,
    /// Of an undo: the first revision that it takes back. Else zero.
    #[prost(uint64, tag = "6")]
    pub undoes_from: u64,
    /// Of an undo: the last revision that it takes back. Else zero.
    #[prost(uint64, tag = "7")]
    pub undoes: u64,
}

/// What a transaction asks of the journal. From level [`BACKUPS`](crate::level::BACKUPS).
#[derive(Clone, PartialEq, Eq, prost::Message)]
#[non_exhaustive]
pub struct Note {
    /// Who writes.
    #[prost(message, required, tag = "1")]
    pub author: Author,
    /// The writes to record, as indexes into the transaction's.
    #[prost(uint32, repeated, tag = "2")]
    pub writes: Vec<u32>,
    /// Objects that controllers will delete because of these writes, as [`Key::encode`] gives them.
    /// The first ones are kept if not all fit.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub dependents: Vec<Bytes>,
    /// There were more dependents than a note can name.
    #[prost(bool, tag = "4")]
    pub is_partial: bool,
    /// Unless zero, entries before this time are dropped. Milliseconds since 1970.
    #[prost(int64, tag = "5")]
    pub expire_before: i64,
    /// The entry keeps no objects, because a disk is full. From level 12.
    #[doc(hidden)]
    #[prost(bool, tag = "6")]
    pub omits_bodies: bool,
}

/// What happened to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
#[non_exhaustive]
pub enum Action {
    /// It was created.
    Created = 0,
    /// It was changed.
    Changed = 1,
    /// It was removed, or marked for deletion.
    Deleted = 2,
    /// It goes because another object was deleted.
    Cascaded = 3,
}

/// From when on the journal has every change. Times are milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
#[non_exhaustive]
pub struct Extent {
    /// The time of the first entry that was ever written. `None` before that.
    #[prost(int64, optional, tag = "1")]
    pub began: Option<i64>,
    /// The time of the newest entry that was dropped to make room.
    #[prost(int64, optional, tag = "2")]
    pub crowded_out: Option<i64>,
    /// The time of the newest entry that was dropped for its age.
    #[prost(int64, optional, tag = "3")]
    pub expired: Option<i64>,
}

impl Note {
    /// The write that carries it.
    #[must_use]
    pub fn write(&self) -> Write {
        let json = self.encode_to_vec().into();
        Write::Put(NOTE.clone(), Encoded { json, splice: 0 })
    }

    /// Whether a write carries a note.
    pub(crate) fn is_in(write: &Write) -> bool {
        *write.key() == *NOTE
    }

    /// The note among the writes of a transaction. It is the last one.
    pub(crate) fn among(writes: &[Write]) -> Result<Option<Self>, prost::DecodeError> {
        match writes.last() {
            Some(Write::Put(key, note)) if *key == *NOTE => {
                Self::decode(note.json.clone()).map(Some)
            }
            _ => Ok(None),
        }
    }
}

/// Whether a value of the store belongs to the journal. Such values hold what objects hold.
#[must_use]
pub fn holds(family: Family, key: &[u8]) -> bool {
    family == Family::Meta && key.first() == Some(&PREFIX)
}
