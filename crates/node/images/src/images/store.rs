//! A library together with what this node knows of registries and pods.

use bytes::Bytes;
use futures::stream::BoxStream;
use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pontoon_runtime::RuntimeError;
use pontoon_runtime::progress::{self, Progress};

use super::ImageSettings;
use super::refusal::{refuse, refuse_archive, refuse_pull, unavailable};
use crate::archive::{self, Loaded};
use crate::cache::Cache;
use crate::grants::Grants;
use crate::image::{Digest, Image};
use crate::keyring::Keyring;
use crate::library::{Library, LibraryError};
use crate::logins::{Login, Logins, Owner};
use crate::platform::Platform;
use crate::reference::{Reference, Version};
use crate::sharing::Sharing;
use crate::stored::{self, ImageError};

mod inspect;
mod loaded;
mod shared;

use shared::Fetched;

#[derive(Debug)]
pub struct Store<L> {
    library: Arc<L>,
    settings: ImageSettings,
    silence: Duration,
    grants: Grants,
    pub cache: Cache,
    pub sharing: Sharing,
    node: Platform,
}

impl<L: Library> Store<L> {
    pub fn new(library: Arc<L>, settings: ImageSettings, silence: Duration) -> Self {
        Self {
            library,
            grants: Grants::new(&settings.state),
            cache: Cache::new(&settings.state),
            sharing: Sharing::new(&settings.state),
            settings,
            silence,
            node: Platform::of_this_node(),
        }
    }

    pub async fn hold(&self) -> Result<Box<dyn Any + Send + Sync>, RuntimeError> {
        self.library.hold().await.map_err(unavailable)
    }

    pub async fn names(&self) -> Result<Vec<(String, Digest)>, RuntimeError> {
        self.library.names().await.map_err(unavailable)
    }

    /// The image that has exactly this name.
    pub async fn target_of(&self, name: &Reference) -> Result<Option<Digest>, RuntimeError> {
        let (name, mut names) = (name.to_string(), self.names().await?.into_iter());
        Ok(names.find_map(|(other, target)| (other == name).then_some(target)))
    }

    /// The logins of a pod in their order, and then those of the node.
    pub async fn logins(&self, secrets: &[Bytes]) -> Result<Vec<Logins>, RuntimeError> {
        logins(secrets, self.settings.logins.as_deref()).await
    }

    /// The image of a name, if all its documents are there.
    pub async fn present(
        &self,
        name: &str,
        reference: &Reference,
    ) -> Result<Option<Image>, RuntimeError> {
        let Some(target) = lookup(&self.names().await?, reference) else {
            return Ok(None);
        };
        match stored::image(&*self.library, &target, &self.node).await {
            Ok(image) => Ok(Some(image)),
            Err(ImageError::Library(LibraryError::Absent(_))) => Ok(None),
            Err(error) => Err(refuse(name, error)),
        }
    }

    /// The image of a name, if it is there and can be started.
    pub async fn ready(
        &self,
        name: &str,
        reference: &Reference,
    ) -> Result<Option<Image>, RuntimeError> {
        let Some(image) = self.present(name, reference).await? else {
            return Ok(None);
        };
        match self.library.unpack(&image).await {
            Ok(()) => Ok(Some(image)),
            Err(LibraryError::Absent(_)) => Ok(None),
            Err(error) => Err(refuse(name, error.into())),
        }
    }

    /// Whether a pod with these logins may use an image that is here.
    pub fn permits(
        &self,
        reference: &Reference,
        image: &Image,
        logins: &[Logins],
    ) -> Result<bool, RuntimeError> {
        let place: String = reference.place();
        let own = logins.iter().flat_map(|file| file.matching(&place));
        let own = own.filter(|login: &&Login| login.owner == Owner::Pod);
        let permitted = self.grants.permits(&place, &image.target, own);
        permitted.map_err(|error| unavailable(format!("who may use {reference}: {error}")))
    }

    /// Fetches an image, unpacks it and gives it its name.
    pub async fn pull(
        &self,
        name: &str,
        reference: &Reference,
        logins: Vec<Logins>,
        may_fall_back: bool,
    ) -> Result<Image, RuntimeError> {
        progress::report(Progress::Resolving);
        let _hold = self.hold().await?;
        let mut keyring = Keyring::new(logins);
        let fetched = Box::pin(self.fetch(reference, &mut keyring, may_fall_back)).await;
        let fetched = fetched.map_err(|error| refuse_pull(name, reference, &keyring, error))?;
        let (pulled, provenance) = match fetched {
            Fetched::New(pulled, provenance) => (*pulled, provenance),
            Fetched::Kept(image) => return Ok(*image),
        };
        let image: Image = pulled.image;
        progress::report(Progress::Unpacking);
        let unpacked = self.library.unpack(&image).await;
        unpacked.map_err(|error| refuse(name, error.into()))?;
        self.grant(reference, &image.target, pulled.login.as_ref())?;
        let full: String = reference.to_string();
        let before = self.target_of(reference).await?;
        let named = self.library.name(&full, &image.target, &pulled.media_type);
        named.await.map_err(unavailable)?;
        self.cache.pulled(reference, before.as_ref(), &image.target);
        self.sharing.add(
            &full,
            &image.target,
            provenance.grant,
            provenance.is_resolved,
        );
        self.sharing.offer(reference, &image.target);
        tracing::info!(image = %reference, digest = %image.target, "pulled an image");
        if let Ok(size_bytes) = stored::size(&*self.library, &image).await {
            progress::report(Progress::Pulled { size_bytes });
        }
        Ok(image)
    }

    /// Whether the name leads to an image that no pull of this node has brought.
    pub async fn is_loaded(&self, reference: &Reference) -> bool {
        let target = self.target_of(reference).await.ok().flatten();
        target.is_some_and(|target| !self.cache.has(reference, &target))
    }

    fn grant(
        &self,
        reference: &Reference,
        target: &Digest,
        login: Option<&Login>,
    ) -> Result<(), RuntimeError> {
        let written = self.grants.add(&reference.place(), target, login);
        written.map_err(|error| unavailable(format!("remember who may use {reference}: {error}")))
    }

    /// Reads an archive. Who may load one may give its images to all.
    pub async fn load(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<Loaded>, RuntimeError> {
        let _loading = self.cache.loading.read().await;
        let scratch = &self.settings.state;
        let made = tokio::fs::create_dir_all(scratch).await;
        made.map_err(|error| unavailable(format!("make {}: {error}", scratch.display())))?;
        let loaded = archive::load(&*self.library, archive, scratch, &self.node).await;
        let loaded: Vec<Loaded> = loaded.map_err(refuse_archive)?;
        for image in &loaded {
            self.cache.forget(&image.name).map_err(unavailable)?;
            self.grant(&image.name, &image.target, None)?;
        }
        Ok(loaded)
    }

    pub async fn remove(&self, name: &str, reference: &Reference) -> Result<(), RuntimeError> {
        let before: Vec<(String, Digest)> = self.names().await?;
        let full: String = reference.to_string();
        match self.library.forget(&full).await {
            Ok(()) => {}
            Err(LibraryError::Absent(_)) => {
                return Err(RuntimeError::NotFound {
                    what: format!("image {name:?}"),
                });
            }
            Err(error) => return Err(unavailable(error)),
        }
        self.cache.forget(reference).map_err(unavailable)?;
        self.sharing.forget(&full);
        let own = before.iter().find(|(other, _)| *other == full);
        let Some((_, target)) = own else {
            return Ok(());
        };
        let named = before
            .iter()
            .any(|(other, also)| other != &full && also == target);
        if !named && let Err(error) = self.grants.remove(&reference.place(), target) {
            tracing::warn!(image = full, %error, "who may use a removed image is still remembered");
        }
        Ok(())
    }

    /// The packed size of the layers that only these names lead to.
    pub async fn own_layer_bytes(&self, names: &[String]) -> Result<u64, RuntimeError> {
        let mut layers: BTreeMap<Digest, u64> = BTreeMap::new();
        for (name, target) in self.names().await? {
            let image = match stored::image(&*self.library, &target, &self.node).await {
                Ok(image) => image,
                Err(ImageError::Library(error @ LibraryError::Node { .. })) => {
                    return Err(unavailable(error));
                }
                Err(_) => continue,
            };
            let stays = !names.contains(&name);
            for layer in image.layers {
                let bytes = layers.entry(layer.diff_id).or_insert(layer.size);
                if stays {
                    *bytes = 0;
                }
            }
        }
        Ok(layers.into_values().fold(0, u64::saturating_add))
    }

    /// The size of an image; 0 when it is not whole.
    pub async fn size(&self, target: &Digest) -> Result<u64, RuntimeError> {
        match stored::image(&*self.library, target, &self.node).await {
            Ok(image) => {
                let size = stored::size(&*self.library, &image).await;
                size.map_err(unavailable)
            }
            Err(ImageError::Library(error @ LibraryError::Node { .. })) => Err(unavailable(error)),
            Err(_) => Ok(0),
        }
    }
}

/// What a name leads to. An exact name also finds the image of a tag of the same repository.
fn lookup(names: &[(String, Digest)], reference: &Reference) -> Option<Digest> {
    let wanted: String = reference.to_string();
    let exact = names.iter().find(|(name, _)| *name == wanted);
    let same = |(name, target): &&(String, Digest)| match reference.version() {
        Version::Digest(digest) if digest == target => {
            let other: Option<Reference> = name.parse().ok();
            other.is_some_and(|other| other.place() == reference.place())
        }
        _ => false,
    };
    let found = exact.or_else(|| names.iter().find(same));
    found.map(|(_, target)| target.clone())
}

/// The logins of a pod in their order, and then those in the file of the node.
pub async fn logins(secrets: &[Bytes], node: Option<&Path>) -> Result<Vec<Logins>, RuntimeError> {
    let mut logins: Vec<Logins> = Vec::new();
    for secret in secrets {
        let read = Logins::parse(secret, Owner::Pod);
        let read = read.map_err(|error| unavailable(format!("a pull secret: {error}")))?;
        logins.push(read);
    }
    let Some(file) = node else {
        return Ok(logins);
    };
    let own = match tokio::fs::read(file).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(logins),
        text => text
            .map_err(|error| error.to_string())
            .and_then(|text| Logins::parse(&text, Owner::Node).map_err(|bad| bad.to_string())),
    };
    let place = |error| unavailable(format!("{}: {error}", file.display()));
    logins.push(own.map_err(place)?);
    Ok(logins)
}
