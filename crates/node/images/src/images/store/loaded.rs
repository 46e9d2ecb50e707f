//! The loaded images of a library.

use async_trait::async_trait;
use pontoon_runtime::RuntimeError;
use pontoon_runtime::internal::{ImageArchive, LoadedImage, LoadedImages};

use crate::archive::export::export;
use crate::archive::single::SingleImage;
use crate::image::Digest;
use crate::images::refusal::{absent, refuse, refuse_archive, unavailable};
use crate::images::{Images, NOT_LOADED, read};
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

    async fn import(&self, image: &LoadedImage, archive: ImageArchive) -> Result<(), RuntimeError> {
        let (store, name) = (&self.store, read(&image.name)?);
        let single = SingleImage::receive(archive, &store.settings.state, &name, &image.digest);
        let single = single.await.map_err(refuse_archive)?;
        let _alone = store.cache.loading.write().await;
        if self.has(&image.name).await? {
            return Ok(());
        }
        let _hold = store.hold().await?;
        store.cache.forget(&name).map_err(unavailable)?;
        let target = single.store(&*store.library).await;
        store.grant(&name, &target.map_err(refuse_archive)?, None)
    }
}
