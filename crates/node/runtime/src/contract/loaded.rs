//! A runtime's images as backups and other nodes need them.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use std::io;
use std::sync::Weak;

use super::image::ImageRequest;
use super::sharing::{ImagePeers, PulledImage};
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

/// What an inspection finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageDetails {
    /// That of its registry, or as in [`LoadedImage`].
    pub digest: String,
    /// The same for all names of one image in one runtime.
    pub id: String,
    /// Whether it came from no registry.
    pub is_loaded: bool,
    /// `Volumes`, `ExposedPorts` and `Healthcheck` of its configuration, as a JSON object.
    pub config: Bytes,
}

/// What becomes of an image whose name an arriving one has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameConflict {
    /// It keeps the name.
    Keep,
    /// It loses the name.
    Replace,
}

/// Copies the images of a runtime out and in.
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
    async fn import(&self, image: &LoadedImage, archive: ImageArchive) -> Result<(), RuntimeError> {
        self.receive(image, archive, NameConflict::Keep).await
    }

    /// As [`Self::import`], with a choice about an image that has the name.
    async fn receive(
        &self,
        image: &LoadedImage,
        archive: ImageArchive,
        conflict: NameConflict,
    ) -> Result<(), RuntimeError>;

    /// Describes the image that a pull with this request would give, with the same errors. It moves
    /// no tag, asks no other node, and fetches as little as the runtime allows.
    async fn inspect(&self, request: &ImageRequest) -> Result<ImageDetails, RuntimeError>;

    /// Gives an image a further name in its repository, if it still has this digest. The name is a
    /// tag for a loaded image, and the digest for a pulled one.
    async fn add_name(&self, image: &LoadedImage, name: &str) -> Result<(), RuntimeError>;

    /// Lets all later pulls ask other nodes.
    fn attach(&self, peers: Weak<dyn ImagePeers>);

    /// The images that [`Self::migrate`] has yet to take.
    async fn unmigrated(&self) -> Result<Vec<LoadedImage>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Takes the images that an earlier release has loaded elsewhere into the node's store. It can be repeated.
    async fn migrate(&self) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// The images whose blobs other nodes can get.
    async fn pulled(&self) -> Result<Vec<PulledImage>, RuntimeError> {
        Ok(Vec::new())
    }

    /// A blob of one of [`Self::pulled`], from an offset to its end.
    async fn read_blob(
        &self,
        _name: &str,
        _digest: &str,
        _blob: &str,
        _offset: u64,
    ) -> Result<ImageArchive, RuntimeError> {
        Err(RuntimeError::Unsupported {
            what: "this runtime keeps no blobs".to_owned(),
        })
    }
}
