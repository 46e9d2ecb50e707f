//! Why an operation on a repository failed.

use crate::StoreError;
use std::fmt::Display;
use std::path::Path;

/// Why an operation on a repository failed. The text is for people.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The passphrase or the master key does not open the repository.
    #[error("{0}")]
    WrongPassphrase(String),
    /// The store holds no repository.
    #[error("{0}")]
    NoRepository(String),
    /// The repository has no such snapshot.
    #[error("{0}")]
    NoSnapshot(String),
    /// A file of the repository is missing or wrong.
    #[error("{0}")]
    Damaged(String),
    /// A local file or the stream cannot be read or written.
    #[error("{0}")]
    Files(String),
    /// An argument is wrong.
    #[error("{0}")]
    Invalid(String),
    /// [`Progress::cancel`](crate::Progress::cancel) was called.
    #[error("it was cancelled")]
    Cancelled,
}

impl Error {
    pub(crate) fn reading(path: &Path, error: impl Display) -> Self {
        Self::Files(format!("{path:?} cannot be read: {error}"))
    }

    pub(crate) fn writing(path: &Path, error: impl Display) -> Self {
        Self::Files(format!("{path:?} cannot be written: {error}"))
    }
}
