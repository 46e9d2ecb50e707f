//! Keeps prunes from filling a bucket that forbids deletion.
//!
//! A prune writes before it deletes. So it first deletes a canary, a tiny file among the packs, and
//! does nothing if that is refused. A lock for a time lets the canary go together with all older
//! files. So a repository is pruned once in each such time, and never under a lock without an end.

use crate::backend::{hash, hex};
use crate::repository::with_store;
use crate::{Error, FileKind, Progress, Repository, Store, StoreError};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;

const CANARY: &[u8] = b"Pontoon prunes this repository when it can delete this file.\n";

/// Passes over the files that are locked, as the newest index files always are. That is safe: a
/// prune deletes only packs that no index file, old or new, lists as in use.
#[derive(Debug)]
struct SkipLocked(Repository);

/// The repository for one prune, or [`StoreError::Locked`].
pub(super) fn prunable(repository: &Repository) -> Result<Repository, Error> {
    let (store, name) = (&repository.store, hex(&hash(CANARY)));
    if !store.list(FileKind::Pack)?.iter().any(|it| it.0 == name) {
        match store.write(FileKind::Pack, &name, Bytes::from_static(CANARY)) {
            Err(StoreError::Full(_)) => {}
            written => written?,
        }
    }
    store.remove(FileKind::Pack, &name)?;
    Ok(with_store(
        repository,
        Arc::new(SkipLocked(repository.clone())),
    ))
}

impl SkipLocked {
    /// An index file that marks packs must go before them, because the next prune would read them.
    fn may_stay(&self, kind: FileKind, name: &str) -> bool {
        let session = self.0.session(&Progress::default());
        let index = || {
            session
                .index_file(&session.open().ok()?, name.parse().ok()?)
                .ok()
        };
        kind == FileKind::Pack || index().is_some_and(|it| it.packs_to_delete.is_empty())
    }
}

impl Store for SkipLocked {
    fn location(&self) -> String {
        self.0.store.location()
    }

    fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>, StoreError> {
        self.0.store.list(kind)
    }

    fn read(
        &self,
        kind: FileKind,
        name: &str,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, StoreError> {
        self.0.store.read(kind, name, range)
    }

    fn write(&self, kind: FileKind, name: &str, contents: Bytes) -> Result<(), StoreError> {
        self.0.store.write(kind, name, contents)
    }

    fn remove(&self, kind: FileKind, name: &str) -> Result<(), StoreError> {
        match self.0.store.remove(kind, name) {
            Err(StoreError::Locked(_)) if self.may_stay(kind, name) => Ok(()),
            removed => removed,
        }
    }
}
