//! The port to where a runtime keeps its images: a directory of ours, or containerd.

use async_trait::async_trait;
use bytes::Bytes;
use std::any::Any;

use crate::image::{Digest, Image};

/// Why a library did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum LibraryError {
    /// The blob or name is not there.
    #[error("{0} is not on this node")]
    Absent(String),
    /// What arrived is not what its digest or size says.
    #[error("{what} is damaged: {message}")]
    Damaged {
        /// Which blob.
        what: String,
        /// What differs.
        message: String,
    },
    /// The node refuses: no space, no right, no daemon.
    #[error("{what}: {message}")]
    Node {
        /// What was tried.
        what: String,
        /// The system's or the daemon's words.
        message: String,
    },
}

/// A blob on its way in.
#[async_trait]
pub trait Ingest: Send {
    /// How many bytes are there from this and earlier attempts. Writing goes on from here.
    fn offset(&self) -> u64;

    /// Adds bytes at the end.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn write(&mut self, bytes: Bytes) -> Result<(), LibraryError>;

    /// Checks size and digest, and makes the blob available. What is damaged is thrown away, so that
    /// the next attempt begins at 0.
    ///
    /// # Errors
    /// [`LibraryError::Damaged`], [`LibraryError::Node`].
    async fn commit(self: Box<Self>) -> Result<(), LibraryError>;
}

/// Where images are kept. All calls can be repeated.
#[async_trait]
pub trait Library: Send + Sync + 'static {
    /// Protects what is ingested, and what is looked at, from being collected until the answer is
    /// dropped.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn hold(&self) -> Result<Box<dyn Any + Send + Sync>, LibraryError>;

    /// The size of a blob that is there whole.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn size(&self, blob: &Digest) -> Result<Option<u64>, LibraryError>;

    /// A small blob: a manifest or a configuration.
    ///
    /// # Errors
    /// [`LibraryError::Absent`], [`LibraryError::Node`].
    async fn read(&self, blob: &Digest) -> Result<Bytes, LibraryError>;

    /// `length` bytes within a blob of any size.
    #[doc(hidden)]
    async fn read_at(
        &self,
        blob: &Digest,
        _offset: u64,
        _length: u64,
    ) -> Result<Bytes, LibraryError> {
        Err(LibraryError::Node {
            what: format!("read blob {blob}"),
            message: "this runtime cannot export images".to_owned(),
        })
    }

    /// Begins a blob of this size, or continues where an earlier attempt stopped.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn ingest(&self, blob: &Digest, size: u64) -> Result<Box<dyn Ingest>, LibraryError>;

    /// Says which blobs an index or a manifest needs, so that they stay as long as it does.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn link(&self, parent: &Digest, children: &[Digest]) -> Result<(), LibraryError>;

    /// Unpacks the layers, so that containers can start. Layers of several images are unpacked once.
    ///
    /// # Errors
    /// [`LibraryError::Damaged`], [`LibraryError::Node`].
    async fn unpack(&self, image: &Image) -> Result<(), LibraryError>;

    /// Gives an index or a manifest a name; one that had it loses it.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn name(&self, name: &str, target: &Digest, media_type: &str)
    -> Result<(), LibraryError>;

    /// All names, in order, with what they lead to.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    async fn names(&self) -> Result<Vec<(String, Digest)>, LibraryError>;

    /// Takes a name away. What nothing needs is removed later.
    ///
    /// # Errors
    /// [`LibraryError::Absent`], [`LibraryError::Node`].
    async fn forget(&self, name: &str) -> Result<(), LibraryError>;
}
