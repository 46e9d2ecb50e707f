//! The loaded images of an engine.

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use pontoon_runtime::internal::sharing::ImagePeers;
use pontoon_runtime::internal::{
    ImageArchive, ImageDetails, LoadedImage, LoadedImages, NameConflict,
};
use pontoon_runtime::{ImageRequest, RuntimeError};
use std::io;
use std::sync::{Arc, Weak};

use super::{Delegated, Engine, grant};
use crate::archive::single::SingleImage;
use crate::image::Digest;
use crate::images::refusal::{absent, refuse_archive, unavailable};
use crate::images::{NOT_LOADED, read, second_name};
use crate::reference::{Reference, Version};

impl<E: Engine> Delegated<E> {
    pub(super) async fn loaded_id(&self, name: &Reference) -> Result<Option<Digest>, RuntimeError> {
        let Some(kept) = self.engine.find(name).await? else {
            return Ok(None);
        };
        let place = name.place();
        // Other users of the engine pull too, and leave no grant.
        let is_pulled = self.cache.has(name, &kept.id)
            || (kept.target.is_some() && !self.grants.knows(&place, &kept.id));
        Ok((!is_pulled && self.permits(&place, &kept, &[])?).then_some(kept.id))
    }
}

#[async_trait]
impl<E: Engine> LoadedImages for Delegated<E> {
    async fn loaded(&self) -> Result<Vec<LoadedImage>, RuntimeError> {
        let mut found = Vec::new();
        for name in self.engine.names().await? {
            if let Some(id) = self.loaded_id(&name).await? {
                let (name, digest) = (name.to_string(), id.to_string());
                found.push(LoadedImage { name, digest });
            }
        }
        Ok(found)
    }

    async fn has(&self, name: &str) -> Result<bool, RuntimeError> {
        Ok(self.engine.find(&read(name)?).await?.is_some())
    }

    async fn export(&self, image: &LoadedImage) -> Result<ImageArchive, RuntimeError> {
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
        if self.loaded_id(&first).await?.as_ref() != Some(&digest) {
            return Err(absent(&image.name, NOT_LOADED));
        }
        self.engine.tag(&digest, &second.place(), tag).await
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
        let name = read(&image.name)?;
        let before = self.loaded().await?;
        let single = SingleImage::receive(archive, &self.state, &name, &image.digest).await;
        let archive = single.map_err(refuse_archive)?.repack().await;
        let _alone = self.cache.loading.write().await;
        if conflict == NameConflict::Keep && self.has(&image.name).await? {
            return Ok(());
        }
        crate::images::check_not_reloaded(image, &before, &self.loaded().await?)?;
        self.cache.forget(&name).map_err(unavailable)?;
        self.engine.load(archive.map_err(refuse_archive)?).await?;
        let kept = self.find(&image.name).await?;
        grant(&self.grants, &name, &kept.id, None)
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
