//! The images of a library, for backups and other nodes.

use async_trait::async_trait;
use pontoon_runtime::internal::sharing::{ImagePeers, PulledImage};
use pontoon_runtime::internal::{
    ImageArchive, ImageDetails, LoadedImage, LoadedImages, NameConflict,
};
use pontoon_runtime::{ImageRequest, RuntimeError};
use std::sync::Weak;

use crate::archive::export::export;
use crate::archive::single::SingleImage;
use crate::image::Digest;
use crate::images::refusal::{absent, refuse, refuse_archive, unavailable};
use crate::images::{Images, NOT_LOADED, read, second_name};
use crate::library::Library;

#[async_trait]
impl<L: Library> LoadedImages for Images<L> {
    async fn loaded(&self) -> Result<Vec<LoadedImage>, RuntimeError> {
        let (store, mut found) = (&self.store, Vec::new());
        for (name, target) in store.names().await? {
            // A pull over a loaded name leaves no record in the cache, and may be private.
            if let Ok(reference) = read(&name)
                && !store.cache.has(&reference, &target)
                && (store
                    .grants
                    .permits(&reference.place(), &target, std::iter::empty()))
                .map_err(unavailable)?
            {
                let digest = target.to_string();
                found.push(LoadedImage { name, digest });
            }
        }
        Ok(found)
    }

    async fn has(&self, name: &str) -> Result<bool, RuntimeError> {
        let names = self.store.names().await?;
        Ok(super::lookup(&names, &read(name)?).is_some())
    }

    async fn export(&self, image: &LoadedImage) -> Result<ImageArchive, RuntimeError> {
        if !self.loaded().await?.contains(image) {
            return Err(absent(&image.name, NOT_LOADED));
        }
        let target = image.digest.parse::<Digest>().map_err(unavailable)?;
        let archive = export(&self.store.library, &image.name, &target, &self.store.node).await;
        archive.map_err(|error| refuse(&image.name, error))
    }

    async fn pulled(&self) -> Result<Vec<PulledImage>, RuntimeError> {
        let names = self.store.names().await?.into_iter();
        Ok(names
            .filter_map(|(name, target)| self.store.sharing.find(&name, &target))
            .collect())
    }

    async fn read_blob(
        &self,
        name: &str,
        digest: &str,
        blob: &str,
        offset: u64,
    ) -> Result<ImageArchive, RuntimeError> {
        let target = digest.parse::<Digest>().map_err(unavailable)?;
        let blob = blob.parse::<Digest>().map_err(unavailable)?;
        self.store.read_blob(name, &target, blob, offset).await
    }

    async fn inspect(&self, request: &ImageRequest) -> Result<ImageDetails, RuntimeError> {
        Box::pin(self.store.inspect(request)).await
    }

    async fn add_name(&self, image: &LoadedImage, name: &str) -> Result<(), RuntimeError> {
        let first = read(&image.name)?;
        let second = second_name(&first, name)?;
        let digest = image.digest.parse::<Digest>().map_err(unavailable)?;
        self.store.add_name(&first, &digest, &second).await
    }

    fn attach(&self, peers: Weak<dyn ImagePeers>) {
        self.store.sharing.attach(peers);
    }

    async fn receive(
        &self,
        image: &LoadedImage,
        archive: ImageArchive,
        conflict: NameConflict,
    ) -> Result<(), RuntimeError> {
        let (store, name) = (&self.store, read(&image.name)?);
        let before = self.loaded().await?;
        let single = SingleImage::receive(archive, &store.settings.state, &name, &image.digest);
        let single = single.await.map_err(refuse_archive)?;
        let _alone = store.cache.loading.write().await;
        if conflict == NameConflict::Keep && self.has(&image.name).await? {
            return Ok(());
        }
        crate::images::check_not_reloaded(image, &before, &self.loaded().await?)?;
        let _hold = store.hold().await?;
        store.cache.forget(&name).map_err(unavailable)?;
        let target = single.store(&*store.library).await;
        store.grant(&name, &target.map_err(refuse_archive)?, None)
    }
}
