//! Writes entries, and drops old ones. Only the list of segments is in memory.

use super::stored::{self, Segment, body_key, entry_key, segment_key};
use super::{Action, Extent, Note};
use crate::change::Change;
use crate::key::Key;
use crate::kv::{Batch, Family, Kv, KvError};
use crate::level;
use crate::limits::{
    JOURNAL_BYTES, JOURNAL_ENTRY_BYTES, JOURNAL_SEGMENT_BYTES, JOURNAL_SEGMENT_CHARGE_BYTES,
    JOURNAL_SEGMENT_MILLISECONDS, JOURNAL_VALUE_CHARGE_BYTES,
};
use crate::object::Object;
use crate::view::View;
use bytes::Bytes;
use pontoon_types::Revision;
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    segments: BTreeMap<u64, Segment>,
    shares: Shares,
    bytes: u64,
    extent: Extent,
    /// Segments that differ from what the store has.
    unsaved: BTreeSet<u64>,
    saved_extent: Extent,
}

/// By user, then by tool.
type Shares = BTreeMap<String, BTreeMap<String, Share>>;

/// The segments of one user and tool.
#[derive(Debug, Default)]
struct Share {
    segments: BTreeSet<u64>,
    bytes: u64,
}

/// An entry on its way into a segment.
struct Writing<'a> {
    batch: &'a mut Batch,
    segment: &'a mut Segment,
    /// Bytes that its bodies may still take.
    room: usize,
    is_short: bool,
}

impl Ledger {
    pub(crate) fn load(kv: &dyn Kv) -> Result<Self, KvError> {
        let extent = stored::extent(kv)?;
        let mut ledger = Self {
            extent,
            saved_extent: extent,
            ..Self::default()
        };
        for segment in stored::segments(kv)? {
            ledger.add(segment);
        }
        Ok(ledger)
    }

    /// Records the changes that a note names. Their transaction began at `first`, and `view` is the one
    /// after it.
    pub(crate) fn record(
        &mut self,
        batch: &mut Batch,
        (first, view): (Revision, &View),
        note: Note,
        made: &[&Change],
    ) {
        let (revision, time) = (view.revision.0, note.author.time);
        let id = self.open_segment(&note, revision);
        let segment = self.segments.get_mut(&id).expect("it was just opened");
        let bytes_before = segment.bytes;
        let mut writing = Writing {
            batch,
            segment,
            room: if note.omits_bodies {
                0
            } else {
                JOURNAL_ENTRY_BYTES
            },
            // Read for each entry: sizes decide what is dropped, and replicas have different batches.
            is_short: level::is_reached(view, level::SHORT_JOURNAL),
        };
        let mut items: Vec<_> = made.iter().map(|change| writing.change(change)).collect();
        let dependents = note.dependents.iter().filter_map(|key| Key::decode(key));
        for object in dependents.filter_map(|key| view.get(&key)) {
            if !object.meta.deleting {
                items.push(writing.item(Action::Cascaded, object, Some(object), None));
            }
        }
        let mut author = note.author;
        if writing.is_short {
            author.user.clear();
            author.tool.clear();
        }
        let entry = stored::Entry {
            revision,
            author,
            items,
            is_partial: note.is_partial,
            behind: revision - first.0,
        };
        let key = entry_key(id, writing.segment.entries);
        writing.put(key, entry.encode_to_vec().into());
        segment.entries += 1;
        segment.last_revision = revision;
        segment.last_time = segment.last_time.max(time);
        let added = segment.bytes - bytes_before;
        share_of(&mut self.shares, segment).bytes += added;
        self.bytes += added;
        self.unsaved.insert(id);
        self.extent.began.get_or_insert(time);
        while self.bytes > JOURNAL_BYTES
            && let Some(id) = self.oldest_of_largest()
        {
            let time = self.drop_segment(batch, id);
            self.extent.crowded_out = self.extent.crowded_out.max(Some(time));
        }
    }

    /// Drops the segments that have only entries before a time.
    pub(crate) fn expire(&mut self, batch: &mut Batch, before: i64) {
        let old = self.segments.values().filter(|it| it.last_time < before);
        for id in old.map(|segment| segment.id).collect::<Vec<_>>() {
            let time = self.drop_segment(batch, id);
            self.extent.expired = self.extent.expired.max(Some(time));
        }
    }

    /// Writes what has changed of the ledger itself: once for a batch, not for each entry.
    pub(crate) fn save(&mut self, batch: &mut Batch) {
        while let Some(id) = self.unsaved.pop_first() {
            if let Some(segment) = self.segments.get(&id) {
                batch.put(Family::Meta, segment_key(id), segment.encode_to_vec());
            }
        }
        if self.extent != self.saved_extent {
            self.saved_extent = self.extent;
            let extent = self.extent.encode_to_vec();
            batch.put(Family::Meta, stored::EXTENT.to_vec(), extent);
        }
    }

    /// The segment that takes the author's next entry.
    fn open_segment(&mut self, note: &Note, revision: u64) -> u64 {
        let author = &note.author;
        let tools = self.shares.get(&author.user);
        let last = tools.and_then(|tools| tools.get(&author.tool)?.segments.last());
        let open = last.map(|id| &self.segments[id]).filter(|last| {
            last.bytes < JOURNAL_SEGMENT_BYTES
                && author.time.abs_diff(last.first_time) < JOURNAL_SEGMENT_MILLISECONDS
        });
        if let Some(open) = open {
            return open.id;
        }
        self.add(Segment {
            id: revision,
            user: author.user.clone(),
            tool: author.tool.clone(),
            bytes: JOURNAL_SEGMENT_CHARGE_BYTES,
            first_time: author.time,
            last_time: author.time,
            ..Segment::default()
        });
        revision
    }

    fn add(&mut self, segment: Segment) {
        let tools = self.shares.entry(segment.user.clone()).or_default();
        let share = tools.entry(segment.tool.clone()).or_default();
        share.segments.insert(segment.id);
        share.bytes += segment.bytes;
        self.bytes += segment.bytes;
        self.segments.insert(segment.id, segment);
    }

    /// The oldest segment of the tool that holds most, of the user who holds most. The user is
    /// chosen first because a client can give itself any number of names.
    fn oldest_of_largest(&self) -> Option<u64> {
        let held = |tools: &&BTreeMap<String, Share>| -> u64 {
            tools.values().map(|share| share.bytes).sum()
        };
        let tools = self.shares.values().max_by_key(held)?;
        let share = tools.values().max_by_key(|share| share.bytes)?;
        share.segments.first().copied()
    }

    /// Gives the time of its newest entry.
    fn drop_segment(&mut self, batch: &mut Batch, id: u64) -> i64 {
        let segment = self.segments.remove(&id).expect("it was just listed");
        let entries = (0..segment.entries).map(|index| entry_key(id, index));
        let bodies = (0..segment.bodies).map(|index| body_key(id, index));
        for key in entries.chain(bodies).chain([segment_key(id)]) {
            batch.delete(Family::Meta, key);
        }
        self.bytes -= segment.bytes;
        let share = share_of(&mut self.shares, &segment);
        share.bytes -= segment.bytes;
        share.segments.remove(&id);
        let (next, is_last) = (
            share.segments.range(id..).next().copied(),
            share.segments.is_empty(),
        );
        if let Some(next) = next.and_then(|next| self.segments.get_mut(&next)) {
            next.cut = Some(segment.last_time);
            self.unsaved.insert(next.id);
        }
        if is_last && let Some(tools) = self.shares.get_mut(&segment.user) {
            tools.remove(&segment.tool);
            if tools.is_empty() {
                self.shares.remove(&segment.user);
            }
        }
        segment.last_time
    }
}

fn share_of<'a>(shares: &'a mut Shares, segment: &Segment) -> &'a mut Share {
    let tools = shares.get_mut(&segment.user);
    let share = tools.and_then(|it| it.get_mut(&segment.tool));
    share.expect("every segment is in a share")
}

impl Writing<'_> {
    /// A creation keeps no body: most writes of a flood are creations, and the inverse needs none.
    fn change(&mut self, change: &Change) -> stored::Item {
        let object = change.object();
        match (change.before.as_deref(), change.after.as_deref()) {
            (None, _) => self.item(Action::Created, object, None, None),
            (before, Some(after)) if !after.meta.deleting => {
                self.item(Action::Changed, object, before, Some(after))
            }
            (before, _) => self.item(Action::Deleted, object, before, None),
        }
    }

    fn item(
        &mut self,
        action: Action,
        object: &Object,
        before: Option<&Object>,
        after: Option<&Object>,
    ) -> stored::Item {
        stored::Item {
            key: object.key.encode().into(),
            action: action.into(),
            uid: stored::Uid::new(&object.meta.uid, self.is_short),
            before: before.and_then(|object| self.body(object)),
            after: after.and_then(|object| self.body(object)),
        }
    }

    fn body(&mut self, object: &Object) -> Option<u32> {
        self.room = self.room.checked_sub(object.json.len())?;
        let index = self.segment.bodies;
        self.segment.bodies += 1;
        self.put(body_key(self.segment.id, index), object.json.clone());
        Some(index)
    }

    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.segment.bytes += value.len() as u64 + JOURNAL_VALUE_CHARGE_BYTES;
        self.batch.put(Family::Meta, key, value);
    }
}
