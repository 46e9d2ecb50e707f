//! The node's own copy of an engine's loaded images. Others prune the engine, and it names images by
//! digests of its own. So it is only a cache: to unpack an image means to load it into the engine.

use async_trait::async_trait;
use bytes::Bytes;
use pontoon_runtime::RuntimeError;
use std::any::Any;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::OnceCell;

use super::Engine;
use crate::archive::export::for_engine;
use crate::directory::DirectoryLibrary;
use crate::image::{Digest, Image};
use crate::images::read;
use crate::images::refusal::unavailable;
use crate::library::{Ingest, Library, LibraryError};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::stored;
use crate::turns::Turns;

/// The engine's repository for the copies. No registry can have this host (RFC 6761).
const COPIES: &str = "pontoon.invalid/loaded";

#[derive(Debug)]
pub(super) struct Backing<E> {
    engine: Arc<E>,
    root: PathBuf,
    directory: OnceCell<Arc<DirectoryLibrary>>,
    loads: Turns,
}

/// The engine's name for its copy of an image.
pub(super) fn copy_name(image: &Image) -> Result<Reference, RuntimeError> {
    read(&format!("{COPIES}:{}", image.config_digest.hex()))
}

pub(super) fn is_copy(name: &str) -> bool {
    name.starts_with(COPIES)
}

impl<E: Engine> Backing<E> {
    pub(super) fn new(engine: Arc<E>, root: PathBuf) -> Self {
        Self {
            engine,
            root,
            directory: OnceCell::new(),
            loads: Turns::default(),
        }
    }

    async fn directory(&self) -> Result<&Arc<DirectoryLibrary>, LibraryError> {
        let open = || async { DirectoryLibrary::open(&self.root).map(Arc::new) };
        self.directory.get_or_try_init(open).await
    }

    /// Removes the blobs and the engine's copies of images without a name. No load may be under way.
    pub(super) async fn collect(&self) -> Result<(), RuntimeError> {
        let directory = self.directory().await.map_err(unavailable)?;
        directory.collect(&[]).await.map_err(unavailable)?;
        let (node, mut needed) = (Platform::of_this_node(), BTreeSet::new());
        for (_, target) in directory.names().await.map_err(unavailable)? {
            let image = stored::image(&**directory, &target, &node).await;
            needed.insert(copy_name(&image.map_err(unavailable)?)?.to_string());
        }
        for name in self.engine.names().await? {
            let text = name.to_string();
            if is_copy(&text) && !needed.contains(&text) {
                self.engine.forget_unused(&name).await?;
            }
        }
        Ok(())
    }
}

fn refusal(error: RuntimeError) -> LibraryError {
    let (what, message) = ("the engine's copy".to_owned(), error.to_string());
    match error {
        RuntimeError::StartError { .. } => LibraryError::Damaged { what, message },
        _ => LibraryError::Node { what, message },
    }
}

#[async_trait]
impl<E: Engine> Library for Backing<E> {
    async fn hold(&self) -> Result<Box<dyn Any + Send + Sync>, LibraryError> {
        self.directory().await?.hold().await
    }

    async fn size(&self, blob: &Digest) -> Result<Option<u64>, LibraryError> {
        self.directory().await?.size(blob).await
    }

    async fn read(&self, blob: &Digest) -> Result<Bytes, LibraryError> {
        self.directory().await?.read(blob).await
    }

    async fn read_at(
        &self,
        blob: &Digest,
        offset: u64,
        length: u64,
    ) -> Result<Bytes, LibraryError> {
        self.directory().await?.read_at(blob, offset, length).await
    }

    async fn ingest(&self, blob: &Digest, size: u64) -> Result<Box<dyn Ingest>, LibraryError> {
        self.directory().await?.ingest(blob, size).await
    }

    async fn link(&self, parent: &Digest, children: &[Digest]) -> Result<(), LibraryError> {
        self.directory().await?.link(parent, children).await
    }

    async fn unpack(&self, image: &Image) -> Result<(), LibraryError> {
        let name = copy_name(image).map_err(refusal)?;
        // An engine with the image would hide that an archive lacks a layer.
        let archive = for_engine(self.directory().await?, &name, image).await?;
        let _turn = self.loads.take(image.config_digest.hex()).await;
        if self.engine.find(&name).await.map_err(refusal)?.is_none() {
            self.engine.load(archive).await.map_err(refusal)?;
        }
        Ok(())
    }

    async fn name(
        &self,
        name: &str,
        target: &Digest,
        media_type: &str,
    ) -> Result<(), LibraryError> {
        self.directory().await?.name(name, target, media_type).await
    }

    async fn names(&self) -> Result<Vec<(String, Digest)>, LibraryError> {
        self.directory().await?.names().await
    }

    async fn forget(&self, name: &str) -> Result<(), LibraryError> {
        self.directory().await?.forget(name).await
    }
}
