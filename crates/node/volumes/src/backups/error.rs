//! Why a job fails, and why a backup is not crash-consistent. The texts go into the job's result.

use pontoon_repository::limits::MOMENT_ENTRIES_COUNT;
use pontoon_repository::{Error, StoreError};
use std::io;
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub(super) enum JobError {
    #[error(transparent)]
    Disk(#[from] io::Error),
    #[error(transparent)]
    Repository(#[from] Error),
    #[error(transparent)]
    Annotation(#[from] BadAnnotation),
    #[error("the command before the backup has failed: {0}")]
    PreHook(io::Error),
    #[error("the job was stopped")]
    Stopped,
    #[error("the job has crashed; see the log of the node")]
    Crashed,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the annotation {key} of pod {pod} must be {expected}")]
pub(super) struct BadAnnotation {
    pub(super) pod: String,
    pub(super) key: String,
    pub(super) expected: &'static str,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Inconsistency {
    #[error(transparent)]
    Disk(#[from] io::Error),
    #[error(transparent)]
    Repository(#[from] Error),
    #[error("it has more than {MOMENT_ENTRIES_COUNT} files")]
    TooManyFiles,
    #[error("{mib} MiB of its files keep changing, and the node has too little room for a copy")]
    NoSpace { mib: u64 },
    #[error("{mib} MiB of its files keep changing: too much to copy in a freeze of {limit:?}")]
    FreezeTooShort { mib: u64, limit: Duration },
    #[error("its files changed during the backup, and it cannot be frozen ({0})")]
    FreezeFailed(io::Error),
    #[error("its files changed during the backup, and its pod allows no freeze")]
    FreezeForbidden,
    #[error("its files changed during the backup, and it has no file system of its own to freeze")]
    SharedFileSystem,
}

impl JobError {
    /// A missing pack counts too. The check that the leader then starts confirms or clears it.
    pub(super) fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Repository(Error::Damaged(_) | Error::Store(StoreError::NotFound(_)))
        )
    }
}
