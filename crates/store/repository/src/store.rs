//! The port to the files of one repository. It knows nothing of their contents, which are encrypted.

use bytes::Bytes;
use std::fmt::Debug;

/// The kinds of files in a repository, as restic's design document names them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum FileKind {
    /// The one file with the repository's settings. Its name is empty.
    Config,
    /// The master key, encrypted with a passphrase.
    Key,
    /// One backup.
    Snapshot,
    /// Says which pack has which blob.
    Index,
    /// Blobs with the contents of files, or with directories.
    Pack,
}

/// Why a store did not do what it was asked. The text is for people.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The file, or the part of it that was asked for, does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The store has no room.
    #[error("{0}")]
    Full(String),
    /// The caller may not do this.
    #[error("{0}")]
    Denied(String),
    /// The store did not answer, or answered wrongly. Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The store forbids the removal of this file, for a time or for ever.
    #[doc(hidden)]
    #[error("{0}")]
    Locked(String),
}

/// The files of one repository. Except for [`FileKind::Config`], the name of a file is the SHA-256
/// of its contents in hexadecimal. Every method blocks for a limited time.
pub trait Store: Debug + Send + Sync + 'static {
    /// Where the repository is, without credentials.
    fn location(&self) -> String;

    /// The name and the size in bytes of each file of a kind. Empty if there is no repository.
    ///
    /// # Errors
    /// See [`StoreError`].
    fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>, StoreError>;

    /// A whole file, or exactly the bytes in `range`.
    ///
    /// # Errors
    /// See [`StoreError`].
    fn read(
        &self,
        kind: FileKind,
        name: &str,
        range: Option<std::ops::Range<u64>>,
    ) -> Result<Bytes, StoreError>;

    /// Stores a file. It appears whole or not at all, and is durable when this returns.
    ///
    /// # Errors
    /// See [`StoreError`].
    fn write(&self, kind: FileKind, name: &str, contents: Bytes) -> Result<(), StoreError>;

    /// Removes a file, if it exists.
    ///
    /// # Errors
    /// See [`StoreError`].
    fn remove(&self, kind: FileKind, name: &str) -> Result<(), StoreError>;
}
