//! Reads the journal while `apply` writes it. What was dropped meanwhile is simply not found.

use super::stored::{self, Segment, body_key, entry_key};
use super::{Action, Author, Extent};
use crate::key::Key;
use crate::kv::{Family, Kv, KvError, MemKv};
use crate::limits::TRANSACTION_WRITES;
use bytes::Bytes;
use pontoon_types::Revision;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The journal of a store. Every call reads the disk. The default is an empty journal.
#[derive(Clone)]
pub struct Journal(Arc<dyn Kv>);

/// What one transaction of a person did.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The revision of the transaction.
    pub revision: Revision,
    /// The revision of the transaction's first change.
    #[doc(hidden)]
    pub first: Revision,
    /// Who made it.
    pub author: Author,
    /// Its objects, then those that go with them.
    pub items: Vec<Item>,
    /// More objects went with them than the entry names.
    pub is_partial: bool,
    /// Set among the oldest entries of a user and tool: the time of their last dropped entry.
    pub cut: Option<i64>,
}

/// One object of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Item {
    /// Which object.
    pub key: Key,
    /// What happened to it.
    pub action: Action,
    /// Its uid.
    pub uid: String,
    /// The object before. `None` for a creation, and where the entry was too large.
    pub before: Option<Body>,
    /// The object after a change. `None` for other actions, and where the entry was too large.
    pub after: Option<Body>,
}

/// Where the JSON of an object is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Body {
    segment: u64,
    index: u32,
}

/// Entries, the newest first. It holds the segments that overlap in time, and no more.
#[derive(Debug)]
pub struct Entries {
    journal: Journal,
    revisions: RangeInclusive<Revision>,
    /// Not yet read, in the order of their last revisions.
    segments: Vec<Segment>,
    read: BTreeMap<Revision, Entry>,
}

impl Default for Journal {
    fn default() -> Self {
        Self(Arc::new(MemKv::default()))
    }
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Journal").finish_non_exhaustive()
    }
}

impl Journal {
    pub(crate) fn new(kv: Arc<dyn Kv>) -> Self {
        Self(kv)
    }

    /// From when on it has every change.
    ///
    /// # Errors
    /// [`KvError`] when the store cannot be read.
    pub fn extent(&self) -> Result<Extent, KvError> {
        stored::extent(&*self.0)
    }

    /// Whether [`Note::expire_before`](super::Note::expire_before) with this time would drop
    /// anything.
    ///
    /// # Errors
    /// [`KvError`] when the store cannot be read.
    pub fn has_expired(&self, before: i64) -> Result<bool, KvError> {
        let segments = stored::segments(&*self.0)?;
        Ok(segments.iter().any(|segment| segment.last_time < before))
    }

    /// The entries of the transactions that took any of these revisions. The last one must not be newer than a published view.
    ///
    /// # Errors
    /// [`KvError`] when the store cannot be read.
    pub fn entries(&self, revisions: RangeInclusive<Revision>) -> Result<Entries, KvError> {
        let mut segments = stored::segments(&*self.0)?;
        let end = revisions.end().0.saturating_add(TRANSACTION_WRITES as u64);
        segments.retain(|it| it.id <= end && it.last_revision >= revisions.start().0);
        segments.sort_by_key(|segment| segment.last_revision);
        Ok(Entries {
            journal: self.clone(),
            revisions,
            segments,
            read: BTreeMap::new(),
        })
    }

    /// The JSON of an object. `None` when it was not kept, or has been dropped.
    ///
    /// # Errors
    /// [`KvError`] when the store cannot be read.
    pub fn body(&self, body: Option<Body>) -> Result<Option<Bytes>, KvError> {
        body.map_or(Ok(None), |Body { segment, index }| {
            self.0.get(Family::Meta, &body_key(segment, index))
        })
    }
}

impl Entries {
    /// Spares reading the entries that `wanted` refuses by their user and tool. Some of them may
    /// still come.
    pub fn narrow(&mut self, wanted: impl Fn(&str, &str) -> bool) {
        self.segments
            .retain(|segment| wanted(&segment.user, &segment.tool));
    }

    fn load(&mut self, segment: &Segment) -> Result<(), KvError> {
        let (from, until) = (
            entry_key(segment.id, 0),
            entry_key(segment.id, segment.entries),
        );
        let kv = &self.journal.0;
        for (_, value) in kv.scan(Family::Meta, &from, Some(&until), usize::MAX)? {
            let entry: stored::Entry = stored::decode(value)?;
            let revision = Revision(entry.revision);
            let first = Revision(entry.revision.saturating_sub(entry.behind));
            if self.revisions.is_empty()
                || revision < *self.revisions.start()
                || first > *self.revisions.end()
            {
                continue;
            }
            let items = entry.items.into_iter().map(|it| item(segment.id, it));
            let entry = Entry {
                revision,
                first,
                author: Author {
                    user: segment.user.clone(),
                    tool: segment.tool.clone(),
                    ..entry.author
                },
                items: items.collect::<Result<_, _>>()?,
                is_partial: entry.is_partial,
                cut: segment.cut,
            };
            self.read.insert(revision, entry);
        }
        Ok(())
    }
}

impl Iterator for Entries {
    type Item = Result<Entry, KvError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let newest = self.read.keys().next_back().copied();
            let is_newer = |it: &mut Segment| Some(Revision(it.last_revision)) > newest;
            let Some(segment) = self.segments.pop_if(is_newer) else {
                return self.read.pop_last().map(|(_, entry)| Ok(entry));
            };
            if let Err(error) = self.load(&segment) {
                return Some(Err(error));
            }
        }
    }
}

fn item(segment: u64, item: stored::Item) -> Result<Item, KvError> {
    let corrupt = || KvError::Corrupt(format!("the journal has an unknown item in {segment}"));
    let body = |index| Body { segment, index };
    let uid = item.uid.map_or(Some(String::new()), stored::Uid::text);
    Ok(Item {
        key: Key::decode(&item.key).ok_or_else(corrupt)?,
        action: Action::try_from(item.action).map_err(|_| corrupt())?,
        uid: uid.ok_or_else(corrupt)?,
        before: item.before.map(body),
        after: item.after.map(body),
    })
}
