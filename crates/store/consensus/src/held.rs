//! All that one replica holds: its state, and the entries of its log behind that.
//!
//! A follower learns later than its leader that an entry is committed. If the others are lost in
//! between, an acknowledged write is only in this log. So every entry counts. One that was never
//! committed has no acknowledgement, and its writer was not told that it failed either.

use crate::consensus::Consensus;
use crate::disk::{Disk, RaftLog, State};
use crate::durable;
use crate::fit::fit;
use crate::limits::APPEND_BYTES;
use crate::state_machine::{progress_at, read_applied};
use bytes::Bytes;
use openraft::EntryPayload;
use pontoon_state::{Command, Entry, KvError, Machine, MemKv, View};
use pontoon_storage::Record;
use pontoon_types::Term;
use std::sync::Arc;

/// What a replica holds. Nothing of it is confirmed by a majority.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Held {
    /// The objects after the last entry of the log.
    pub view: Arc<View>,
    /// The writes in it that the replica has not applied.
    pub unconfirmed: u64,
}

impl Held {
    /// Reads the disk of a replica that does not run.
    ///
    /// # Errors
    /// [`KvError`] when the log or the state cannot be read.
    pub fn read(disk: &Disk) -> Result<Self, KvError> {
        let machine = Machine::open(Arc::new(State(disk.state.clone())))?;
        let applied = progress_at(read_applied(&machine)?.0);
        fit(&*disk.log, applied)?;
        Self::after(&machine.view(), applied.index, &*disk.log)
    }

    /// Applies the entries behind `index` to a copy of the view at that index.
    fn after(applied: &View, mut index: u64, log: &dyn RaftLog) -> Result<Self, KvError> {
        let mut machine = Machine::fork(applied, Arc::new(MemKv::default()));
        let end = log.last().map_or(0, |last| last.index + 1);
        while index + 1 < end {
            let records = log.read(index + 1..end, APPEND_BYTES)?;
            if records.first().map(|first| first.position.index) != Some(index + 1) {
                return Err(KvError::Storage("the log changed while it was read".into()));
            }
            index += records.len() as u64;
            let mut entries = Vec::new();
            for record in records {
                entries.extend(write_in(record, applied)?);
            }
            machine.apply(&entries, Bytes::new())?;
        }
        let view = machine.view();
        let unconfirmed = view.revision().0 - applied.revision().0;
        Ok(Self { view, unconfirmed })
    }
}

/// The transaction of a log entry. A fork remembers no requests, so the repetition of one that
/// `applied` has done is left out here.
fn write_in(record: Record, applied: &View) -> Result<Option<Entry>, KvError> {
    let term = Term(record.position.term);
    let entry =
        durable::decode_entry(record).map_err(|error| KvError::Corrupt(error.to_string()))?;
    let EntryPayload::Normal(proposal) = entry.payload else {
        return Ok(None);
    };
    let command =
        Command::decode(proposal.command).map_err(|error| KvError::Corrupt(error.to_string()))?;
    let Command::Transact(transaction) = &command else {
        return Ok(None);
    };
    let done = transaction
        .request
        .and_then(|request| applied.done(&request.id));
    let command = Some(command);
    Ok(done.is_none().then_some(Entry { term, command }))
}

impl Consensus {
    /// What this replica holds. It asks no other member, and it reads the disk.
    ///
    /// # Errors
    /// [`KvError`] when the log cannot be read, or the state differs from a majority's.
    pub fn held(&self) -> Result<Held, KvError> {
        if let Some(trouble) = self.agreement.diverged() {
            return Err(KvError::Corrupt(trouble));
        }
        let log = self.log.upgrade();
        let log = log.ok_or_else(|| KvError::Storage("the replica is closing".into()))?;
        let (index, view) = self.applied.lock().clone();
        Held::after(&view, index, &*log)
    }

    /// The term and the index of the last entry of the log. The greater pair is the longer log.
    #[must_use]
    pub fn last_entry(&self) -> (u64, u64) {
        let last = self.log.upgrade().and_then(|log| log.last());
        last.map_or((0, 0), |last| (last.term, last.index))
    }
}
