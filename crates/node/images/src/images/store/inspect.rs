//! What an image declares, and further names that keep it while its tag moves on.

use pontoon_runtime::internal::ImageDetails;
use pontoon_runtime::{ImageRequest, PullPolicy, RuntimeError};
use serde_json::Value;
use tokio::time::timeout;

use super::{Store, lookup};
use crate::image::Digest;
use crate::images::refusal::{absent, refuse_pull, unavailable};
use crate::images::{NEVER_ABSENT, declarations, read};
use crate::keyring::Keyring;
use crate::library::Library;
use crate::limits::INSPECT_TIME;
use crate::manifest::{Document, stated_type};
use crate::puller::Sources;
use crate::reference::{Reference, Version};

impl<L: Library> Store<L> {
    pub(super) async fn inspect(
        &self,
        request: &ImageRequest,
    ) -> Result<ImageDetails, RuntimeError> {
        let (name, reference) = (&request.image, read(&request.image)?);
        let logins = self.logins(&request.logins).await?;
        let _hold = self.hold().await?;
        if request.policy != PullPolicy::Always
            && let Some(image) = self.present(name, &reference).await?
            && self.permits(&reference, &image, &logins)?
        {
            let is_loaded =
                self.is_loaded(&reference).await && self.permits(&reference, &image, &[])?;
            let config = self.library.read(&image.config_digest).await;
            return details(&image.target, &config.map_err(unavailable)?, is_loaded);
        }
        if request.policy == PullPolicy::Never {
            return Err(absent(name, NEVER_ABSENT));
        }
        let (mut keyring, registries) = (Keyring::new(logins), &self.settings.registries);
        let opened = Sources::open(
            &*self.library,
            &reference,
            registries,
            &mut keyring,
            self.silence,
        )
        .await;
        let described = match opened {
            Ok(sources) => {
                let answer = timeout(INSPECT_TIME, Box::pin(sources.describe(&self.node))).await;
                answer.map_err(|_| unavailable("its registry does not answer in time"))?
            }
            Err(error) => Err(error),
        };
        let (target, config) =
            described.map_err(|error| refuse_pull(name, &reference, &keyring, error))?;
        details(&target, &config, false)
    }

    /// Names the image of `first`, which must be `target`. A pulled image stays a pulled one.
    pub(super) async fn add_name(
        &self,
        first: &Reference,
        target: &Digest,
        second: &Reference,
    ) -> Result<(), RuntimeError> {
        let _loading = self.cache.loading.read().await;
        let _hold = self.hold().await?;
        if self.target_of(second).await?.as_ref() == Some(target) {
            return Ok(());
        }
        if lookup(&self.names().await?, first).as_ref() != Some(target) {
            return Err(absent(
                &first.to_string(),
                format!("it is not {target} on this node"),
            ));
        }
        let is_pulled = self.cache.has(first, target);
        // Docker could not take a loaded image under a digest from this node or its backup.
        if !is_pulled && matches!(second.version(), Version::Digest(_)) {
            return Ok(());
        }
        let root = self.library.read(target).await.map_err(unavailable)?;
        let usual_type = Document::parse(&root).map_err(unavailable)?.media_type();
        let media_type = stated_type(&root).unwrap_or_else(|| usual_type.to_owned());
        let full = second.to_string();
        if is_pulled {
            self.cache.pulled(second, None, target);
        }
        let named = self.library.name(&full, target, &media_type).await;
        named.map_err(unavailable)?;
        if is_pulled && let Some(shared) = self.sharing.find(&first.to_string(), target) {
            for grant in shared.grants {
                self.sharing
                    .add(&full, target, Some(grant), shared.is_resolved);
            }
        }
        Ok(())
    }
}

fn details(target: &Digest, config: &[u8], is_loaded: bool) -> Result<ImageDetails, RuntimeError> {
    let parsed: Value = serde_json::from_slice(config).map_err(unavailable)?;
    Ok(ImageDetails {
        digest: target.to_string(),
        id: Digest::of(config).to_string(),
        is_loaded,
        config: declarations(&parsed["config"]),
    })
}
