//! A pull with the help of other nodes, and the blobs that they get from here (ADR 50).
//!
//! The registry says what a name means and who may have it. The cluster's memory stands in only while
//! the registry is down, never when it refuses.

use futures::{StreamExt as _, stream};
use pontoon_runtime::RuntimeError;
use pontoon_runtime::internal::ImageArchive;
use pontoon_runtime::internal::sharing::{ANONYMOUS, ImagePeers, Location};
use std::any::Any;
use std::io;
use std::sync::Arc;
use tokio::time::timeout;

use super::Store;
use crate::archive::export::blobs;
use crate::image::{Digest, Image};
use crate::images::refusal::{absent, refuse, unavailable};
use crate::keyring::Keyring;
use crate::library::Library;
use crate::limits::{FALLBACK_TIME, READ_BYTES, SHARED_GRANTS};
use crate::logins::Login;
use crate::puller::{PullError, Pulled, Resolved, Sources};
use crate::reference::{Reference, Version};
use crate::sharing::grant_of;

pub enum Fetched {
    New(Box<Pulled>, Provenance),
    /// The registry is down, and the node's earlier image stays.
    Kept(Box<Image>),
}

/// What other nodes will be told of a new image.
pub struct Provenance {
    /// `None` if it is not shared.
    pub grant: Option<String>,
    pub is_resolved: bool,
    /// Other nodes wait while it lives.
    _claim: Option<Box<dyn Any + Send + Sync>>,
}

impl<L: Library> Store<L> {
    pub(super) async fn fetch(
        &self,
        reference: &Reference,
        keyring: &mut Keyring,
        may_fall_back: bool,
    ) -> Result<Fetched, PullError> {
        let registries = &self.settings.registries;
        let sources = Sources::open(&*self.library, reference, registries, keyring, self.silence);
        let sources = sources.await?;
        let mut resolving = Box::pin(sources.resolve());
        let early = timeout(FALLBACK_TIME, &mut resolving).await.ok();
        let is_down = match &early {
            Some(answer) => answer.as_ref().is_err_and(PullError::is_outage),
            None => true,
        };
        if is_down
            && may_fall_back
            && let Some(peers) = self.sharing.peers()
        {
            let fetched = Box::pin(self.fall_back(&*peers, &sources, reference)).await;
            if let Some(fetched) = fetched {
                return Ok(fetched);
            }
        }
        let resolved = match early {
            Some(answer) => answer,
            None => resolving.await,
        };
        let resolved = resolved.map_err(|error| sources.with_peer_failures(error))?;
        Box::pin(self.download(&sources, reference, resolved)).await
    }

    async fn download(
        &self,
        sources: &Sources<'_, L>,
        reference: &Reference,
        resolved: Resolved,
    ) -> Result<Fetched, PullError> {
        let login = resolved.login.clone();
        let mut grant = match resolved.is_shared {
            true => grant_of(reference, login.as_ref()).await,
            false => None,
        };
        let name = reference.to_string();
        if let (Some(peers), Version::Tag(_)) = (self.sharing.peers(), reference.version()) {
            // Servers learn the order of a tag's digests from these queries without grants.
            peers
                .locate(&name, Some(resolved.target.as_str()), Vec::new())
                .await;
        }
        let is_granted =
            self.sharing
                .find(&name, &resolved.target)
                .is_some_and(|it| match &grant {
                    Some(grant) => it.grants.contains(grant),
                    None => (self.grants)
                        .permits(&reference.place(), &resolved.target, login.iter())
                        .unwrap_or(false),
                });
        let mut location = Location::default();
        if let (Some(peers), Some(grant)) = (self.sharing.peers(), &grant)
            && self.target_of(reference).await.ok().flatten().as_ref() != Some(&resolved.target)
        {
            let grants = vec![grant.clone(), ANONYMOUS.to_owned()];
            location = peers
                .locate(&name, Some(resolved.target.as_str()), grants)
                .await;
        }
        sources.prefer(location.holders);
        let pulled = sources.pull(resolved, &self.node).await;
        let mut pulled = pulled.map_err(|error| sources.with_peer_failures(error))?;
        if !is_granted {
            Box::pin(sources.check_access(&mut pulled)).await?;
        }
        if grant.is_some() && pulled.login != login {
            grant = grant_of(reference, pulled.login.as_ref()).await;
        }
        let provenance = Provenance {
            grant,
            is_resolved: true,
            _claim: location.claim,
        };
        Ok(Fetched::New(Box::new(pulled), provenance))
    }

    /// The cluster comes first, because another node may have seen a newer image of the tag. If that
    /// cannot be had, the pull fails: the pod may have run it on another node.
    async fn fall_back(
        &self,
        peers: &dyn ImagePeers,
        sources: &Sources<'_, L>,
        reference: &Reference,
    ) -> Option<Fetched> {
        let name = reference.to_string();
        let mut logins = Vec::new();
        for login in sources.logins.iter().take(SHARED_GRANTS - 1) {
            logins.push((grant_of(reference, Some(login)).await?, Some(login)));
        }
        logins.push((ANONYMOUS.to_owned(), None));
        let grants = logins.iter().map(|it| it.0.clone()).collect();
        let location = peers.locate(&name, None, grants).await;
        let own = self.earlier_pull(sources, reference).await;
        let is_current = own
            .as_ref()
            .is_some_and(|it| it.target.as_str() == location.digest);
        // Servers do not know the age of an image that was never offered, so it may be the newer one.
        let is_offered = own
            .as_ref()
            .is_none_or(|it| self.sharing.find(&name, &it.target).is_some());
        if !is_current
            && is_offered
            && let Some(resolved) = remembered(&logins, reference, &location)
        {
            sources.prefer(location.holders);
            match sources.pull(resolved, &self.node).await {
                Ok(pulled) => {
                    peers.report_fallback(&name, &location.digest, &location.witnesses);
                    let provenance = Provenance {
                        grant: Some(location.grant),
                        is_resolved: false,
                        _claim: None,
                    };
                    return Some(Fetched::New(Box::new(pulled), provenance));
                }
                Err(error) => tracing::warn!(image = name, %error, "no node has sent an image"),
            }
        }
        if !is_current && !location.digest.is_empty() {
            sources.add_peer_failure(format!(
                "the node cannot take the cluster's newest image of this name ({}) from other nodes, and starts no older one",
                location.digest
            ));
            return None;
        }
        let own = own?;
        peers.report_fallback(&name, own.target.as_str(), &[]);
        Some(Fetched::Kept(Box::new(own)))
    }

    /// The image that this node has pulled under the name, if the pod may use it.
    async fn earlier_pull(&self, sources: &Sources<'_, L>, reference: &Reference) -> Option<Image> {
        let image = self.ready(&reference.to_string(), reference).await.ok()??;
        let permitted =
            (self.grants).permits(&reference.place(), &image.target, sources.logins.iter());
        (permitted.ok()? && self.cache.has(reference, &image.target)).then_some(image)
    }

    /// A blob for another node. A ticket opens one image, so the blob must be a part of that.
    pub(super) async fn read_blob(
        &self,
        name: &str,
        target: &Digest,
        blob: Digest,
        offset: u64,
    ) -> Result<ImageArchive, RuntimeError> {
        let missing = || absent(name, "this node does not share that blob");
        self.sharing.find(name, target).ok_or_else(missing)?;
        let parts = blobs(&*self.library, target, &self.node).await;
        if !parts.map_err(|error| refuse(name, error))?.contains(&blob) {
            return Err(missing());
        }
        let size = self.library.size(&blob).await.map_err(unavailable)?;
        let (size, library) = (size.ok_or_else(missing)?, Arc::clone(&self.library));
        let parts = stream::iter((offset..size).step_by(READ_BYTES)).then(move |at| {
            let (library, blob) = (Arc::clone(&library), blob.clone());
            let length = (size - at).min(READ_BYTES as u64);
            async move {
                library
                    .read_at(&blob, at, length)
                    .await
                    .map_err(io::Error::other)
            }
        });
        Ok(parts.boxed())
    }
}

/// What the cluster remembers, in the place of a registry's answer.
fn remembered(
    logins: &[(String, Option<&Login>)],
    reference: &Reference,
    location: &Location,
) -> Option<Resolved> {
    let target: Digest = location.digest.parse().ok()?;
    if location.holders.is_empty()
        || matches!(reference.version(), Version::Digest(it) if *it != target)
    {
        return None;
    }
    let login = logins.iter().find(|it| it.0 == location.grant)?.1;
    Some(Resolved {
        target,
        media_type: None,
        login: login.cloned(),
        is_shared: true,
        registry: None,
    })
}
