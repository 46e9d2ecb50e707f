//! Turns the objects of a backup into those of a restored cluster. It is pure, works on one object
//! after the other, and needs bounded memory.
//!
//! Objects keep everything except their revision, which belongs to the new history
//! ([`epoch`](crate::epoch)). So a write that depends on a cached object is refused. The
//! [`records`](crate::records) change as follows: members are marked as removed, because their logs
//! belong to another cluster. Join tokens, upgrades and reboots are dropped. Revocations stay.

use crate::command::Transaction;
use crate::digest::Digest;
use crate::encoding::without_revision;
use crate::key::Key;
use crate::limits::{RESTORE_BYTES, RESTORE_WRITES};
use crate::object::{Meta, Object};
use crate::records::{MAINTENANCE, MEMBERS, Member, Record as _, TOKENS, Wish};
use bytes::Bytes;
use pontoon_types::Revision;

/// What a backup says about its view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The view's revision.
    pub revision: Revision,
    /// The digest of the view's objects ([`View::objects_digest`](crate::View::objects_digest)).
    pub digest: Digest,
    /// The highest id that any member had.
    pub last_member: u64,
}

/// The objects of a backup do not form a view. The backup is damaged, or another program made it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// No store can hold this object.
    #[error("{key}: {why}")]
    Object {
        /// The key of the object.
        key: Key,
        /// What is wrong with it.
        why: String,
    },
    /// An object is missing, or differs from the one that was backed up.
    #[error(
        "the objects are not those that were backed up: their digest is {found}, not {expected}"
    )]
    Digest {
        /// The digest of the objects that were read.
        found: Digest,
        /// The digest in the backup.
        expected: Digest,
    },
}

/// A restore under way.
#[derive(Debug)]
pub struct Restoring {
    origin: Origin,
    found: Digest,
    last: Option<Key>,
    batch: Transaction,
    bytes: usize,
}

impl Restoring {
    /// Starts a restore.
    #[must_use]
    pub fn new(origin: Origin) -> Self {
        Self {
            origin,
            found: Digest::default(),
            last: None,
            batch: Transaction::default(),
            bytes: 0,
        }
    }

    /// The id of the first member of the restored cluster. No member of the old cluster had it.
    #[must_use]
    pub const fn member(&self) -> u64 {
        self.origin.last_member + 1
    }

    /// Takes the next object, in the order of keys. Returns a transaction to commit when one is
    /// full.
    ///
    /// # Errors
    /// [`RestoreError::Object`] when a view cannot hold the object.
    pub fn add(
        &mut self,
        key: Key,
        revision: Revision,
        json: Bytes,
    ) -> Result<Option<Transaction>, RestoreError> {
        let failed = |key: &Key, why: &str| RestoreError::Object {
            key: key.clone(),
            why: why.to_owned(),
        };
        if !key.is_well_formed() {
            return Err(failed(&key, "it cannot be a key"));
        }
        if self.last.as_ref().is_some_and(|last| *last >= key) {
            return Err(failed(&key, "it is out of order"));
        }
        if revision > self.origin.revision {
            return Err(failed(&key, "it is newer than the backup"));
        }
        let meta = Meta::read(&key.resource, &json)
            .map_err(|error| failed(&key, &format!("it cannot be read: {error}")))?;
        let encoded = without_revision(&json, revision)
            .ok_or_else(|| failed(&key, "its revision is not the one it was stored at"))?;
        let object = Object {
            key,
            revision,
            meta,
            json,
        };
        self.found.add(&object);
        self.last = Some(object.key.clone());
        let encoded = match &*object.key.resource {
            TOKENS | MAINTENANCE => return Ok(None),
            MEMBERS => self.former(&object)?.encoded(&object.key.name),
            _ => encoded,
        };
        self.bytes += encoded.json.len();
        self.batch = std::mem::take(&mut self.batch).put(object.key, encoded);
        let full = self.batch.writes.len() >= RESTORE_WRITES || self.bytes >= RESTORE_BYTES;
        Ok(full.then(|| {
            self.bytes = 0;
            std::mem::take(&mut self.batch)
        }))
    }

    /// The record of a member of the old cluster.
    fn former(&self, object: &Object) -> Result<Member, RestoreError> {
        let failed = |why: &str| RestoreError::Object {
            key: object.key.clone(),
            why: why.to_owned(),
        };
        let id: Option<u64> = object.key.name.parse().ok();
        if id.is_none_or(|id| id > self.origin.last_member) {
            return Err(failed("it is of no member that the backup knows"));
        }
        let member = Member::read(object)
            .ok_or_else(|| failed("this version cannot read it: a newer one wrote it"))?;
        Ok(Member {
            wish: Wish::Removed,
            ..member
        })
    }

    /// Ends the restore. Returns the last transaction to commit, with the record of the first
    /// member. Nothing of the restored store may be used before this transaction is committed.
    ///
    /// # Errors
    /// [`RestoreError::Digest`] when the objects are not those that were backed up.
    pub fn finish(mut self, first: &Member) -> Result<Transaction, RestoreError> {
        if self.found != self.origin.digest {
            return Err(RestoreError::Digest {
                found: self.found,
                expected: self.origin.digest,
            });
        }
        let name = self.member().to_string();
        let batch = std::mem::take(&mut self.batch);
        Ok(batch.put(Member::key(&name), first.encoded(&name)))
    }
}
