//! openraft's log storage over `storage`'s log.

use crate::disk::RaftLog;
use crate::durable;
use crate::limits::APPEND_BYTES;
use crate::state_machine::{StateMachine, blocking};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};
use futures::{Stream, stream};
use openraft::OptionalSend;
use openraft::storage::{
    EntryResponder, IOFlushed, LogState, RaftLogReader, RaftLogStorage, RaftStateMachine as _,
};
use pontoon_state::seeded::{self, Bug};
use pontoon_storage::Record;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The log as Raft sees it. Clones share it.
#[derive(Debug, Clone)]
pub struct LogStore {
    log: Arc<dyn RaftLog>,
    purged: PurgePoint,
}

/// How far the log is purged. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct PurgePoint(Arc<AtomicU64>);

impl PurgePoint {
    /// The first index that is not purged.
    pub(crate) fn next(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn advance(&self, upto: u64) {
        self.0.fetch_max(upto.saturating_add(1), Ordering::AcqRel);
    }
}

impl LogStore {
    /// Over an open log.
    #[must_use]
    pub fn new(log: Arc<dyn RaftLog>) -> Self {
        let purged = PurgePoint::default();
        if let Some(upto) = log.purged() {
            purged.advance(upto.index);
        }
        Self { log, purged }
    }

    /// How far it is purged.
    pub(crate) fn purge_point(&self) -> PurgePoint {
        self.purged.clone()
    }

    /// Applies the committed entries that the state lacks at a start. openraft would read 64 at once,
    /// whatever their size.
    pub(crate) async fn replay(&mut self, machine: &mut StateMachine) -> Result<(), io::Error> {
        let (applied, _) = machine.applied_state().await?;
        let start = applied.map_or(0, |id| id.index + 1);
        let committed = self.read_committed().await?;
        let Some(last) = committed.filter(|_| committed > applied && start >= self.purged.next())
        else {
            return Ok(());
        };
        let entries = Pages::new(self.log.clone(), start..last.index + 1);
        let unanswered = entries.map(without_responder);
        machine.apply(stream::iter(unanswered)).await
    }
}

fn without_responder(entry: io::Result<LogEntry>) -> io::Result<EntryResponder<TypeConfig>> {
    entry.map(|entry| (entry, None))
}

/// The entries of a range, of which about [`APPEND_BYTES`] are in memory at once.
struct Pages {
    log: Arc<dyn RaftLog>,
    left: Range<u64>,
    page: std::vec::IntoIter<Record>,
    has_begun: bool,
}

impl Pages {
    fn new(log: Arc<dyn RaftLog>, left: Range<u64>) -> Self {
        Self {
            log,
            left,
            page: Vec::new().into_iter(),
            has_begun: false,
        }
    }

    fn read_next(&mut self) -> io::Result<Option<LogEntry>> {
        if self.page.as_slice().is_empty() && !self.left.is_empty() {
            self.page = self.log.read(self.left.clone(), APPEND_BYTES)?.into_iter();
        }
        let Some(record) = self.page.next() else {
            return Ok(None);
        };
        if std::mem::replace(&mut self.has_begun, true) && record.position.index != self.left.start
        {
            return Err(io::Error::other("the log was purged while it was read"));
        }
        self.left.start = record.position.index + 1;
        Ok(Some(durable::decode_entry(record)?))
    }
}

impl Iterator for Pages {
    type Item = io::Result<LogEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.read_next();
        if next.is_err() {
            (self.left, self.page) = (0..0, Vec::new().into_iter());
        }
        next.transpose()
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

fn entries(records: Vec<Record>) -> Result<Vec<LogEntry>, io::Error> {
    records
        .into_iter()
        .map(|record| durable::decode_entry(record).map_err(io::Error::from))
        .collect()
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, io::Error> {
        entries(self.log.read(bounds(&range), usize::MAX)?)
    }

    // What is applied: after a stall or a join, that can be the whole log.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<LogEntry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        stream::iter(Pages::new(self.log.clone(), bounds(&range)))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = self.log.vote()?;
        Ok(vote.map(|bytes| durable::decode_vote(&bytes)).transpose()?)
    }

    // What one message to a follower holds.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let found = self.log.read(start..end, APPEND_BYTES)?;
        // Purged since the leader chose the range. What is left must not be sent as if it followed; with nothing to send the
        // stream ends (`network`), and the leader then sends a snapshot.
        let gap = found
            .first()
            .is_some_and(|record| record.position.index != start);
        if gap && !seeded::makes(Bug::GapInAppend) {
            return Ok(Vec::new());
        }
        entries(found)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        Ok(LogState {
            last_purged_log_id: self.log.purged().map(durable::log_id),
            last_log_id: self.log.last().map(durable::log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        if seeded::makes(Bug::VoteNotSaved) {
            return Ok(());
        }
        // It waits for the disk: on a slow one, for seconds.
        Ok(blocking(|| {
            self.log.save_vote(&durable::encode_vote(*vote))
        })?)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        Ok(self.log.save_committed(committed.map(durable::position))?)
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        // Saved without a sync beside entries that may not have been synced either: after a power failure it
        // must not point behind the end of the log.
        let last = self.log.last();
        let committed = self
            .log
            .committed()?
            .filter(|committed| last.is_some_and(|last| committed.index <= last.index));
        Ok(committed.map(durable::log_id))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records = entries
            .into_iter()
            .map(|entry| durable::encode_entry(&entry))
            .collect();
        if seeded::makes(Bug::AckBeforeSync) {
            self.log.append(records, Box::new(|_| {}))?;
            callback.io_completed(Ok(()));
            return Ok(());
        }
        let flushed = move |result: Result<(), pontoon_storage::StorageError>| {
            callback.io_completed(result.map_err(io::Error::from));
        };
        Ok(self.log.append(records, Box::new(flushed))?)
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        Ok(self.log.truncate_after(last_log_id.map(|id| id.index))?)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.purged.advance(log_id.index);
        Ok(self.log.purge(durable::position(log_id))?)
    }
}
