//! What an image of an engine declares. An engine reads a configuration only with the whole image,
//! so a missing one is pulled. That is done by its digest, which moves no tag.

use pontoon_runtime::internal::{ImageDetails, LoadedImages as _};
use pontoon_runtime::{ImageRequest, PullPolicy, RuntimeError};

use super::{Delegated, Engine, Kept, locally};
use crate::image::Digest;
use crate::images::refusal::{absent, remark, unavailable};
use crate::images::{NEVER_ABSENT, declarations, read, store};
use crate::keyring::Keyring;
use crate::limits::INSPECT_TIME;
use crate::logins::Logins;
use crate::reference::Reference;

impl<E: Engine> Delegated<E> {
    pub(super) async fn describe(
        &self,
        request: &ImageRequest,
    ) -> Result<ImageDetails, RuntimeError> {
        let name = read(&request.image)?;
        let logins = store::logins(&request.logins, self.logins.as_deref()).await?;
        if request.policy != PullPolicy::Always && self.own.has(&request.image).await? {
            let details = self.own.inspect(&locally(&request.image)).await?;
            let digest = self.alias(&request.image).await?.unwrap_or(details.digest);
            return Ok(ImageDetails { digest, ..details });
        }
        if request.policy != PullPolicy::Always
            && let Some(kept) = self.engine.find(&name).await?
            && self.permits(&name.place(), &kept, &logins)?
        {
            return self.details(&name, kept).await;
        }
        if request.policy == PullPolicy::Never {
            return Err(absent(&request.image, NEVER_ABSENT));
        }
        let answer = tokio::time::timeout(INSPECT_TIME, self.resolve(&name, logins)).await;
        let digest = answer.map_err(|_| unavailable("its registry does not answer in time"))??;
        let exact = ImageRequest {
            image: name.at(&digest),
            policy: PullPolicy::IfNotPresent,
            logins: request.logins.clone(),
        };
        Box::pin(self.ensure(&exact)).await?;
        let kept = self.find(&exact.image).await?;
        Ok(ImageDetails {
            digest: digest.to_string(),
            is_loaded: false,
            ..self.details(&name, kept).await?
        })
    }

    async fn details(&self, name: &Reference, kept: Kept) -> Result<ImageDetails, RuntimeError> {
        let mut pulled = kept.target;
        // A pull over the tag of another user of the engine is recorded only under its digest.
        if let Some(target) = &pulled
            && !self.cache.has(&read(&name.at(target))?, &kept.id)
            && self.loaded_id(name).await?.is_some()
        {
            pulled = None;
        }
        let config = self.engine.config(&kept.id).await?;
        Ok(ImageDetails {
            digest: pulled.as_ref().unwrap_or(&kept.id).to_string(),
            id: kept.id.to_string(),
            is_loaded: pulled.is_none(),
            config: declarations(&config),
        })
    }

    /// Tries each login in turn, and then none. The first refusal tells most.
    async fn resolve(&self, name: &Reference, logins: Vec<Logins>) -> Result<Digest, RuntimeError> {
        let mut keyring = Keyring::new(logins);
        let logins = keyring.logins(&name.place()).await;
        let mut first = None;
        for login in &logins {
            match self.engine.resolve(name, Some(login)).await {
                Err(refusal @ RuntimeError::ImageNotFound { .. }) => {
                    first = first.or(Some(refusal))
                }
                answer => return answer,
            }
        }
        let answer = self.engine.resolve(name, None).await;
        answer.map_err(|error| remark(first.unwrap_or(error), keyring.failures()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::logins::{Login, Owner};
    use futures::stream::BoxStream;
    use std::{io, sync::Arc};

    /// Its registry is private, and has no tags.
    struct Private;

    #[async_trait::async_trait]
    impl Engine for Private {
        async fn resolve(
            &self,
            _: &Reference,
            login: Option<&Login>,
        ) -> Result<Digest, RuntimeError> {
            Err(absent(
                "app",
                login.map_or("no basic auth credentials", |_| "manifest unknown"),
            ))
        }

        async fn find(&self, _: &Reference) -> Result<Option<Kept>, RuntimeError> {
            unreachable!()
        }

        async fn pull(&self, _: &Reference, _: Option<&Login>) -> Result<(), RuntimeError> {
            unreachable!()
        }

        async fn load(
            &self,
            _: BoxStream<'static, io::Result<bytes::Bytes>>,
        ) -> Result<(), RuntimeError> {
            unreachable!()
        }

        async fn forget(&self, _: &Reference) -> Result<(), RuntimeError> {
            unreachable!()
        }
    }

    #[tokio::test]
    async fn a_mistyped_tag_is_not_told_as_a_missing_login() {
        let state = tempfile::tempdir().unwrap();
        let images = Delegated::new(Arc::new(Private), state.path().to_owned(), None);
        let config = br#"{"auths": {"registry.test": {"username": "ci", "password": "word"}}}"#;
        let logins = vec![Logins::parse(config, Owner::Node).unwrap()];
        let name = read("registry.test/app:typo").unwrap();
        let said = images.resolve(&name, logins).await.unwrap_err().to_string();
        assert!(said.contains("manifest unknown"), "{said}");
    }
}
