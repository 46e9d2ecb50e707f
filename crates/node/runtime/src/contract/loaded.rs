//! Images that no registry is known to have, as backups need them.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use std::io;

use crate::error::RuntimeError;

/// What [`Runtime::load_images`](crate::Runtime::load_images) takes.
pub type ImageArchive = BoxStream<'static, io::Result<Bytes>>;

/// One name of an image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LoadedImage {
    /// A runtime lists it in its normal form.
    pub name: String,
    /// As [`Runtime::images`](crate::Runtime::images) lists it.
    pub digest: String,
}

/// Copies the loaded images of a runtime out and in.
#[async_trait]
pub trait LoadedImages: Send + Sync {
    /// The images that no pull of this node has brought, and that all pods may use.
    async fn loaded(&self) -> Result<Vec<LoadedImage>, RuntimeError>;

    /// Whether any image has this name.
    async fn has(&self, name: &str) -> Result<bool, RuntimeError>;

    /// An archive of one of [`Self::loaded`]. It ends with an error unless it is whole.
    async fn export(&self, image: &LoadedImage) -> Result<ImageArchive, RuntimeError>;

    /// Loads only the image with this digest, and only under this name. An image that has the name
    /// already keeps it.
    async fn import(&self, image: &LoadedImage, archive: ImageArchive) -> Result<(), RuntimeError>;
}
