//! Backups in restic's repository format. No other crate uses `rustic_core`.
//!
//! A repository is a set of files that never change. [`Store`] is the port to them, and a [`Target`]
//! holds many repositories. Everything here blocks, so it runs on a thread of its own.
//!
//! Invariants:
//! - a snapshot is stored last, and only when every file was read and every blob is in the store;
//! - a prune removes nothing before it has seen that all snapshots are whole without it;
//! - a backup and a restore follow no symbolic link below their directory;
//! - nothing is cached on disk.

mod access;
mod backend;
mod backup;
mod check;
mod compat;
mod error;
#[doc(hidden)]
pub mod internal {
    //! What other crates of Pontoon need.
    pub use crate::access::{Access, ensure_access};
    pub use crate::backup::cutoff::Cutoff;
    pub use crate::backup::staged::{Pass, StageError, StagedBackup};
    pub use crate::backup::staging::{Medium, StagingSpace};
    pub use crate::prune::rename_index;
    pub use crate::repository::with_store;
    pub use crate::target::{
        AddressStyle, Backoff, Outage, Patience, TargetWarning, empty_repository, fenced, locate,
        patient, probe, suits_older_servers, target_error,
    };
    pub use crate::verify::verify_snapshot;
}
pub mod limits;
mod node;
mod progress;
mod prune;
mod repository;
mod restore;
mod session;
mod store;
mod stream;
mod target;
#[cfg(test)]
mod tests;
mod verify;

pub use backup::{Changes, DirectoryBackup, compat::Moment};
pub use error::Error;
pub use progress::Progress;
pub use repository::{NewSnapshot, Repository, Snapshot};
pub use store::{FileKind, Store, StoreError};
pub use stream::FileReader;
pub use target::{S3Access, Target};
