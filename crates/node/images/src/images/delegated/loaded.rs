//! The loaded images of a runtime with an engine: those of the node's library, and those that other
//! users of the engine have left only there. Those of release 0.3.0 move into the library.

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use pontoon_runtime::internal::sharing::ImagePeers;
use pontoon_runtime::internal::{
    ImageArchive, ImageDetails, LoadedImage, LoadedImages, NameConflict,
};
use pontoon_runtime::{ImageRequest, RuntimeError};
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Weak};

use super::{Delegated, Engine, is_copy, locally};
use crate::image::Digest;
use crate::images::refusal::{absent, unavailable};
use crate::images::{NOT_LOADED, read, second_name};
use crate::reference::{Reference, Version};

impl<E: Engine> Delegated<E> {
    pub(super) async fn loaded_id(&self, name: &Reference) -> Result<Option<Digest>, RuntimeError> {
        let Some(kept) = self.engine.find(name).await? else {
            return Ok(None);
        };
        let place = name.place();
        // Other users of the engine pull too, and leave no grant. With containerd's image store, each
        // image has its id as a digest, so that tells nothing of a registry.
        let has_registry = kept.target.as_ref().is_some_and(|it| *it != kept.id);
        let is_pulled = self.cache.has(name, &kept.id)
            || (has_registry && !self.grants.knows(&place, &kept.id));
        Ok((!is_pulled && self.permits(&place, &kept, &[])?).then_some(kept.id))
    }

    /// The engine's id, if the library's image of this name is known by that.
    pub(super) async fn alias(&self, image: &str) -> Result<Option<String>, RuntimeError> {
        let name = read(image)?;
        if !self.aliases.has_any(&name) {
            return Ok(None);
        }
        let id = self.own.inspect(&locally(image)).await?.id;
        let is_alias = self.aliases.has(&name, &id.parse().map_err(unavailable)?);
        Ok(is_alias.then_some(id))
    }

    /// The image as the library knows it.
    async fn in_library(&self, image: &LoadedImage) -> Result<LoadedImage, RuntimeError> {
        let mut image = image.clone();
        if self.alias(&image.name).await?.as_ref() == Some(&image.digest) {
            image.digest = self.own.inspect(&locally(&image.name)).await?.digest;
        }
        Ok(image)
    }

    /// Puts an image into the library, where it keeps the digest under which it came.
    async fn keep(
        &self,
        image: &LoadedImage,
        archive: ImageArchive,
        conflict: NameConflict,
    ) -> Result<(), RuntimeError> {
        let name = read(&image.name)?;
        (self.aliases).add(&name, &image.digest.parse().map_err(unavailable)?)?;
        self.own.receive(image, archive, conflict).await?;
        if self.own.loaded().await?.contains(image) {
            self.aliases.forget(&name)?;
        }
        Ok(())
    }

    /// Whether this node has loaded an image into the engine alone. Only a load leaves a grant for it.
    async fn is_unmigrated(&self, image: &LoadedImage) -> Result<bool, RuntimeError> {
        let (name, id) = (read(&image.name)?, image.digest.parse::<Digest>());
        Ok(!self.own.has(&image.name).await?
            && id.is_ok_and(|id| self.grants.knows(&name.place(), &id)))
    }

    /// Copies such an image into the library.
    async fn take_over(&self, image: &LoadedImage) -> Result<(), RuntimeError> {
        // A load of the same name must not be overwritten.
        let _alone = self.cache.loading.write().await;
        if !self.is_unmigrated(image).await? {
            return Ok(());
        }
        let archive = self.export(image).await?;
        self.keep(image, archive, NameConflict::Keep).await
    }
}

#[async_trait]
impl<E: Engine> LoadedImages for Delegated<E> {
    async fn loaded(&self) -> Result<Vec<LoadedImage>, RuntimeError> {
        let mut found = Vec::new();
        for LoadedImage { name, digest } in self.own.loaded().await? {
            match self.alias(&name).await {
                Ok(id) => found.push(LoadedImage {
                    name,
                    digest: id.unwrap_or(digest),
                }),
                // It must not hide the others. Under the library's digest it would be a new version.
                Err(error) => tracing::warn!(image = name, %error, "a loaded image cannot be read"),
            }
        }
        let own = BTreeSet::from_iter(found.iter().map(|it| it.name.clone()));
        for reference in self.engine.names().await? {
            let name = reference.to_string();
            if !own.contains(&name)
                && !is_copy(&name)
                && let Some(id) = self.loaded_id(&reference).await?
            {
                let digest = id.to_string();
                found.push(LoadedImage { name, digest });
            }
        }
        Ok(found)
    }

    async fn has(&self, name: &str) -> Result<bool, RuntimeError> {
        Ok(self.own.has(name).await? || self.engine.find(&read(name)?).await?.is_some())
    }

    async fn export(&self, image: &LoadedImage) -> Result<ImageArchive, RuntimeError> {
        if self.own.has(&image.name).await? {
            return self.own.export(&self.in_library(image).await?).await;
        }
        let (name, engine) = (read(&image.name)?, Arc::clone(&self.engine));
        let id = self.loaded_id(&name).await?;
        let Some(id) = id.filter(|it| it.as_str() == image.digest) else {
            return Err(absent(&image.name, NOT_LOADED));
        };
        let archive = engine.save(&name).await?;
        let unchanged = stream::once(async move {
            match engine.find(&name).await.map_err(io::Error::other)? {
                Some(kept) if kept.id == id => Ok(bytes::Bytes::new()),
                _ => Err(io::Error::other("the image was replaced during its export")),
            }
        });
        Ok(ending_in_zeros(archive).chain(unchanged).boxed())
    }

    async fn inspect(&self, request: &ImageRequest) -> Result<ImageDetails, RuntimeError> {
        Box::pin(self.describe(request)).await
    }

    async fn add_name(&self, image: &LoadedImage, name: &str) -> Result<(), RuntimeError> {
        let first = read(&image.name)?;
        let second = second_name(&first, name)?;
        let digest = image.digest.parse::<Digest>().map_err(unavailable)?;
        // An engine remembers the digests of pulled images by itself.
        let Version::Tag(tag) = second.version() else {
            return Ok(());
        };
        if self.own.has(&image.name).await? {
            let kept = self.in_library(image).await?;
            if kept != *image {
                self.aliases.add(&second, &digest)?;
            }
            self.own.add_name(&kept, name).await?;
            return self.name_in_engine(name).await;
        }
        if self.loaded_id(&first).await?.as_ref() != Some(&digest) {
            return Err(absent(&image.name, NOT_LOADED));
        }
        self.engine.tag(&digest, &second.place(), tag).await
    }

    async fn unmigrated(&self) -> Result<Vec<LoadedImage>, RuntimeError> {
        let mut found = Vec::new();
        for image in self.loaded().await? {
            if self.is_unmigrated(&image).await? {
                found.push(image);
            }
        }
        Ok(found)
    }

    async fn migrate(&self) -> Result<(), RuntimeError> {
        let mut result = Ok(());
        for image in self.unmigrated().await? {
            result = result.and(Box::pin(self.take_over(&image)).await);
        }
        self.collect().await;
        result
    }

    fn attach(&self, peers: Weak<dyn ImagePeers>) {
        self.sharing.attach(peers);
    }

    async fn receive(
        &self,
        image: &LoadedImage,
        archive: ImageArchive,
        conflict: NameConflict,
    ) -> Result<(), RuntimeError> {
        let loading = self.cache.loading.read().await;
        if conflict == NameConflict::Keep && self.has(&image.name).await? {
            return Ok(());
        }
        self.keep(image, archive, conflict).await?;
        self.name_in_engine(&image.name).await?;
        drop(loading);
        self.collect().await;
        Ok(())
    }
}

/// A tar ends with zeros. Docker appends a late error as JSON, and ends the answer as usual.
fn ending_in_zeros(archive: ImageArchive) -> ImageArchive {
    let parts = stream::try_unfold((archive, None::<u8>), |(mut archive, last)| async move {
        match archive.try_next().await? {
            Some(part) => {
                let last = part.last().copied().or(last);
                Ok(Some((part, (archive, last))))
            }
            None if last == Some(0) => Ok(None),
            None => Err(io::Error::other("the engine has broken its export off")),
        }
    });
    parts.boxed()
}
