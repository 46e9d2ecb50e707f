//! `apply` turns commands into revisions. It is deterministic and total.
//!
//! A batch of log entries is applied to a copy of the view and to one write batch. The write batch
//! also holds what consensus has applied. It goes to the store as a whole, and then the copy
//! becomes the view. A crash before this leaves nothing of the batch. A crash after it leaves all
//! of it.

mod begin;
mod compact;
mod history;
mod load;
mod transact;
mod version;

use crate::change::ChangeSet;
use crate::command::Command;
use crate::digest::Digest;
use crate::journal::Ledger;
use crate::kv::{Batch, Family, Kv, KvError};
use crate::level;
use crate::outcome::Outcome;
use crate::packing::Packer;
use crate::requests::{self, Requests};
use crate::seeded::{self, Bug};
use crate::view::View;
use bytes::Bytes;
use pontoon_types::{Revision, Term};
use std::sync::Arc;

pub use load::{History, Past, PastError};

/// Keys of [`Family::Meta`].
pub(crate) mod meta_key {
    pub const REVISION: &[u8] = b"revision";
    pub const COMPACTED: &[u8] = b"compacted";
    pub const APPLIED: &[u8] = b"applied";
    pub const DIGEST: &[u8] = b"digest";
}

/// A committed log entry to apply.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The term of the entry. Fences are compared with it.
    pub term: Term,
    /// The command. `None` for entries of consensus itself (blank, membership), which change no
    /// object.
    pub command: Option<Command>,
}

/// The result of a batch of entries.
#[derive(Debug)]
pub struct Applied {
    /// One for each entry, in order; `None` for entries without a command.
    pub outcomes: Vec<Option<Outcome>>,
    /// One for each transaction that changed something, in order.
    pub changes: Vec<Arc<ChangeSet>>,
    /// The digest after each of these transactions.
    pub digests: Vec<(Revision, Digest)>,
    /// The view after the batch.
    pub view: Arc<View>,
}

/// The state machine over a store.
#[derive(Debug)]
pub struct Machine<K> {
    kv: Arc<K>,
    view: View,
    ledger: Ledger,
    /// `None` in a fork.
    packer: Option<Packer>,
}

/// A batch being applied.
struct Stage<'a, K> {
    kv: &'a K,
    view: View,
    ledger: &'a mut Ledger,
    /// Whether the cluster had the level for it before this batch.
    compresses: bool,
    /// Nobody watches a fork, so it needs no transaction markers.
    is_fork: bool,
    batch: Batch,
    /// The places of forgotten requests. They are deleted together: a memtable is slow when writes
    /// alternate between two distant keys.
    forgotten: Vec<u64>,
    changes: Vec<Arc<ChangeSet>>,
    digests: Vec<(Revision, Digest)>,
}

impl<K: Kv> Machine<K> {
    /// Opens the store and loads the current objects. Cost: a scan of every retained version.
    ///
    /// # Errors
    /// [`KvError`] when the store cannot be read or is corrupt.
    pub fn open(kv: Arc<K>) -> Result<Self, KvError> {
        compact::remove_remains(kv.as_ref())?;
        let mut packer = Packer::default();
        let view = load::view(kv.as_ref(), &mut packer)?;
        let ledger = Ledger::load(kv.as_ref())?;
        Ok(Self {
            kv,
            view,
            ledger,
            packer: Some(packer),
        })
    }

    /// A machine that continues from `view` over an empty store. Nothing that it applies reaches
    /// the real store. It has no past and remembers no requests. Cost: a pointer for each index.
    #[must_use]
    pub fn fork(view: &View, kv: Arc<K>) -> Self {
        let mut view = view.clone();
        view.recall(Requests::default());
        let ledger = Ledger::default();
        Self {
            kv,
            view,
            ledger,
            packer: None,
        }
    }

    /// The current view.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        Arc::new(self.view.clone())
    }

    /// Reads of the past of this store.
    #[must_use]
    pub fn past(&self) -> Past<K> {
        Past::new(self.kv.clone())
    }

    /// The value `applied` of the last call of [`Machine::apply`].
    ///
    /// # Errors
    /// [`KvError`] when the store cannot be read.
    pub fn applied(&self) -> Result<Option<Bytes>, KvError> {
        self.kv.get(Family::Meta, meta_key::APPLIED)
    }

    /// Applies committed entries in order, and records `applied` in the same batch. `applied` holds
    /// the last applied id and the membership. This crate does not interpret it.
    ///
    /// A compaction reads the store. The store must then hold everything before the compaction, and
    /// the record of the last applied entry. So a compaction is applied in a batch of its own.
    ///
    /// # Errors
    /// [`KvError`]: the replica must stop. The view does not change.
    pub fn apply(&mut self, entries: &[Entry], applied: Bytes) -> Result<Applied, KvError> {
        let compacts = |entry: &Entry| matches!(entry.command, Some(Command::Compact(_)));
        if entries.len() > 1 && entries.iter().any(compacts) {
            return Err(KvError::Storage(
                "a compaction was to be applied together with other entries".into(),
            ));
        }
        let mut stage = Stage {
            kv: self.kv.as_ref(),
            view: self.view.clone(),
            ledger: &mut self.ledger,
            compresses: level::compresses(&self.view),
            is_fork: self.packer.is_none(),
            batch: Batch {
                // A usual entry has a version, its history, two requests and an entry of the journal.
                operations: Vec::with_capacity(5 * (entries.len() + 1)),
            },
            forgotten: Vec::new(),
            changes: Vec::with_capacity(entries.len()),
            digests: Vec::with_capacity(entries.len()),
        };
        let mut outcomes = Vec::with_capacity(entries.len());
        for entry in entries {
            outcomes.push(match &entry.command {
                None => None,
                Some(Command::Transact(transaction)) => {
                    Some(stage.transact(transaction, entry.term))
                }
                Some(Command::Compact(revision)) => Some(stage.compact(*revision)?),
                Some(Command::Begin(revision)) => Some(stage.begin(*revision)),
            });
        }
        stage.ledger.save(&mut stage.batch);
        if stage.view.revision != self.view.revision {
            let revision = stage.view.revision.0.to_be_bytes().to_vec();
            stage
                .batch
                .put(Family::Meta, meta_key::REVISION.to_vec(), revision);
        }
        if seeded::makes(Bug::MarkerOutsideBatch) {
            stage.flush()?;
        }
        stage
            .batch
            .put(Family::Meta, meta_key::APPLIED.to_vec(), applied);
        if let Some((_, digest)) = stage.digests.last() {
            let digest = digest.to_bytes().to_vec();
            stage
                .batch
                .put(Family::Meta, meta_key::DIGEST.to_vec(), digest);
        }
        stage.flush()?;
        let Stage {
            view,
            changes,
            digests,
            ..
        } = stage;
        self.view = view;
        if let Some(packer) = &mut self.packer {
            packer.follow(&mut self.view, &changes);
        }
        Ok(Applied {
            outcomes,
            changes,
            digests,
            view: self.view(),
        })
    }
}

impl<K: Kv> Stage<'_, K> {
    fn flush(&mut self) -> Result<(), KvError> {
        for place in self.forgotten.drain(..) {
            requests::erase(&mut self.batch, place);
        }
        self.kv.write(std::mem::take(&mut self.batch))
    }

    fn set_compacted(&mut self, revision: Revision) {
        self.view.compacted = revision;
        self.batch.put(
            Family::Meta,
            meta_key::COMPACTED.to_vec(),
            revision.0.to_be_bytes().to_vec(),
        );
    }
}
