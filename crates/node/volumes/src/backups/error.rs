//! Why a job fails, and why a backup is not crash-consistent. The texts go into the job's result.

use pontoon_repository::internal::StageError;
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
    #[error("{error}")]
    Member { number: usize, error: Box<JobError> },
    #[error("it is backed up together with another PVC, whose job has ended")]
    Incomplete,
    #[error("the node needed the disk space or memory that held the copy of its changing files")]
    SpaceNeeded,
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
    Staging(#[from] StageError),
    #[error("{mib} MiB of its files keep changing: too much to copy in a freeze of {limit:?}")]
    FreezeTooShort { mib: u64, limit: Duration },
    #[error("its files changed during the backup, and it cannot be frozen ({0})")]
    FreezeFailed(io::Error),
    #[error("its files changed during the backup, and its pod allows no freeze")]
    FreezeForbidden,
    #[error("its files are changed by a program outside of its pods")]
    UnknownWriter,
    #[error("its files changed during the backup, and a container was stopped during the freeze")]
    PodStopped,
}

impl JobError {
    /// The error of one member of a group.
    pub(super) fn of(number: usize, error: impl Into<Self>) -> Self {
        Self::Member {
            number,
            error: Box::new(error.into()),
        }
    }

    /// A missing pack counts too. The check that the leader then starts confirms or clears it.
    pub(super) fn is_damage(&self) -> bool {
        match self {
            Self::Member { error, .. } => error.is_damage(),
            Self::Repository(Error::Damaged(_) | Error::Store(StoreError::NotFound(_))) => true,
            _ => false,
        }
    }
}
