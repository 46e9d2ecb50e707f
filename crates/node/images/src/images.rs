//! What a runtime embeds: images by name, fetched when they are missing.

use bytes::Bytes;
use futures::FutureExt;
use futures::stream::BoxStream;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pontoon_runtime::internal::LoadedImage;
use pontoon_runtime::internal::sharing::needs_registry;
use pontoon_runtime::{
    ImageRequest, ImageStatus, ImageUser, PullPolicy, RuntimeError, StoredImage,
};

use crate::archive::Loaded;
use crate::flights::Flights;
use crate::image::{Digest, Image};
use crate::library::Library;
use crate::limits::SILENCE_TIME;
use crate::logins::{Login, Logins};
use crate::reference::{BadReference, Reference};

pub mod delegated;
mod refusal;
mod store;

use refusal::{absent, remark};
use store::Store;

const NEVER_ABSENT: &str = "it is not on this node, and its pull policy is Never";
const NEVER_PRIVATE: &str = "it is on this node, but it is private and this pod has no login for \
                             it; its pull policy Never forbids to ask the registry";
const NOT_LOADED: &str = "this node has no loaded image with this name and digest";
const ALWAYS_LOADED: &str = "the node has a loaded image of this name, but a pod uses it only with \
                             imagePullPolicy IfNotPresent or Never";

/// Where this node keeps what images need besides the library.
#[derive(Clone, Debug)]
pub struct ImageSettings {
    /// The settings of registries: `DIR/HOST/hosts.toml`. It may be missing.
    pub registries: PathBuf,
    /// The node's own logins, in the form of Docker's `config.json`. All pods may use them.
    pub logins: Option<PathBuf>,
    /// A directory of this runtime alone. It remembers here who may use private images, and has
    /// archives here while it reads them.
    pub state: PathBuf,
}

/// The images of a runtime.
#[derive(Debug)]
pub struct Images<L> {
    store: Arc<Store<L>>,
    pulls: Flights<Result<Image, RuntimeError>>,
}

impl<L: Library> Images<L> {
    /// Images in a library.
    #[must_use]
    pub fn new(library: Arc<L>, settings: ImageSettings) -> Self {
        Self::with_silence(library, settings, SILENCE_TIME)
    }

    /// As [`Images::new`], for registries that may send nothing for so long.
    #[must_use]
    pub fn with_silence(library: Arc<L>, settings: ImageSettings, silence: Duration) -> Self {
        Self {
            store: Arc::new(Store::new(library, settings, silence)),
            pulls: Flights::default(),
        }
    }

    /// Makes sure that an image is on this node and unpacked, and fetches it when the policy asks.
    /// All pods that want the same image at once with the same logins share one pull. It reports
    /// its [progress](pontoon_runtime::progress) to each of them.
    ///
    /// A private image that is there is given to a pod without a question only if the pod has a
    /// login with which it was fetched before. Else its registry is asked, as kubelet does.
    ///
    /// # Errors
    /// [`RuntimeError::InvalidImageName`], [`RuntimeError::ImageNotFound`],
    /// [`RuntimeError::Unavailable`].
    pub async fn ensure(
        &self,
        request: &ImageRequest,
    ) -> Result<(Image, ImageStatus), RuntimeError> {
        let name: &str = &request.image;
        let reference: Reference = read(name)?;
        self.store.cache.touch(&reference);
        let logins: Vec<Logins> = self.store.logins(&request.logins).await?;
        self.store
            .sharing
            .fetch_loaded(self, &reference, request.policy)
            .await;
        let _hold = self.store.hold().await?;
        let mut message = NEVER_ABSENT;
        if request.policy != PullPolicy::Always
            && let Some(image) = self.store.ready(name, &reference).await?
        {
            if self.store.permits(&reference, &image, &logins)? {
                // A node speaks for a tag only once it has a pod with it.
                self.store.sharing.offer(&reference, &image.target);
                let status = status(&reference, &image);
                return Ok((image, status));
            }
            message = NEVER_PRIVATE;
        }
        if request.policy == PullPolicy::Never {
            return Err(absent(name, message));
        }
        let may_fall_back = !needs_registry();
        let key = format!("{} {may_fall_back}", flight(&reference, &logins));
        let pull = self.pulls.join(key, || {
            let (store, reference) = (Arc::clone(&self.store), reference.clone());
            let name: String = name.to_owned();
            async move { store.pull(&name, &reference, logins, may_fall_back).await }.boxed()
        });
        let image: Image = match pull.await {
            Ok(image) => image,
            Err(error) => {
                let is_always = request.policy == PullPolicy::Always;
                let is_ignored = is_always && self.store.is_loaded(&reference).await;
                return Err(remark(
                    error,
                    is_ignored.then_some(ALWAYS_LOADED).as_slice(),
                ));
            }
        };
        let status = status(&reference, &image);
        Ok((image, status))
    }

    /// The image of a container that is about to start. Nothing is fetched.
    ///
    /// # Errors
    /// As [`Images::ensure`].
    pub async fn find(&self, image: &str) -> Result<Image, RuntimeError> {
        let reference: Reference = read(image)?;
        let found = self.store.present(image, &reference).await?;
        found.ok_or_else(|| absent(image, "it is not on this node"))
    }

    /// All images with their names, in order of the first name.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`].
    pub async fn list(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        let _hold = self.store.hold().await?;
        let mut images: BTreeMap<Digest, StoredImage> = BTreeMap::new();
        for (name, target) in self.store.names().await? {
            if let Some(image) = images.get_mut(&target) {
                image.names.push(name);
                continue;
            }
            let image = StoredImage {
                names: vec![name],
                digest: target.to_string(),
                size_bytes: self.store.size(&target).await?,
            };
            images.insert(target, image);
        }
        let mut images: Vec<StoredImage> = images.into_values().collect();
        images.sort_by(|one, other| one.names.cmp(&other.names));
        Ok(images)
    }

    /// Reads images from an archive: an OCI layout or what `docker save` writes, compressed or not.
    /// Returns their names.
    ///
    /// # Errors
    /// [`RuntimeError::StartError`] when the archive is not whole or has no image for this node,
    /// [`RuntimeError::Unavailable`] when this node cannot keep it.
    pub async fn load(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        let _hold = self.store.hold().await?;
        let loaded: Vec<Loaded> = self.store.load(archive).await?;
        Ok(loaded.iter().map(|image| image.name.to_string()).collect())
    }

    /// The names that [`Images::remove_unused`] would remove.
    #[doc(hidden)]
    pub async fn unused(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Vec<String>, RuntimeError> {
        let cache = &self.store.cache;
        let targets = BTreeMap::from_iter(self.store.names().await?);
        let mut names = cache.unused(needed, idle);
        names.retain(|name| {
            targets
                .get(&name.to_string())
                .is_some_and(|it| cache.has(name, it))
        });
        Ok(names.iter().map(ToString::to_string).collect())
    }

    /// The least that their removal frees: a layer is stored packed, and is no smaller unpacked.
    #[doc(hidden)]
    pub async fn unused_bytes(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<u64, RuntimeError> {
        let unused = self.unused(needed, idle).await?;
        if unused.is_empty() {
            return Ok(0);
        }
        Ok(self.store.own_layer_bytes(&unused).await?.saturating_mul(2))
    }

    /// See [`Runtime::remove_unused_image`](pontoon_runtime::Runtime::remove_unused_image).
    pub async fn remove_unused(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        let cache = &self.store.cache;
        let Ok(_alone) = cache.loading.try_write() else {
            return Ok(None);
        };
        for name in cache.unused(needed, idle) {
            let target = self.store.target_of(&name).await?;
            if target.is_some_and(|target| cache.has(&name, &target)) {
                let full = name.to_string();
                self.store.remove(&full, &name).await?;
                return Ok(Some(full));
            }
        }
        Ok(None)
    }

    /// Forgets a name of an image. Containers that run keep their files.
    ///
    /// # Errors
    /// [`RuntimeError::InvalidImageName`], [`RuntimeError::NotFound`],
    /// [`RuntimeError::Unavailable`].
    pub async fn remove(&self, name: &str) -> Result<(), RuntimeError> {
        let reference: Reference = read(name)?;
        self.store.remove(name, &reference).await
    }
}

/// What an inspection tells of the section `config`. Its variables may hold secrets.
fn declarations(config: &serde_json::Value) -> Bytes {
    let kept = ["ExposedPorts", "Healthcheck", "Volumes"].map(|key| (key, config[key].clone()));
    serde_json::Value::from_iter(kept).to_string().into()
}

/// Reads a further name for an image. Grants are by repository, so it must be of the same one.
fn second_name(first: &Reference, name: &str) -> Result<Reference, RuntimeError> {
    let second = read(name)?;
    if second.place() != first.place() {
        return Err(absent(
            name,
            format!("it is not a name in {}", first.place()),
        ));
    }
    Ok(second)
}

fn status(reference: &Reference, image: &Image) -> ImageStatus {
    ImageStatus {
        id: reference.at(&image.target),
        user: user(&image.config.user),
    }
}

/// The user without the group. An image that names none has root.
fn user(named: &str) -> ImageUser {
    let user: &str = named.split(':').next().unwrap_or_default();
    match user.parse() {
        _ if user.is_empty() => ImageUser::Id(0),
        Ok(id) => ImageUser::Id(id),
        Err(_) => ImageUser::Name(user.to_owned()),
    }
}

fn read(image: &str) -> Result<Reference, RuntimeError> {
    image
        .parse()
        .map_err(|error: BadReference| RuntimeError::InvalidImageName {
            image: image.to_owned(),
            message: error.to_string(),
        })
}

/// What makes a difference to a pull: the image, and who asks.
fn flight(reference: &Reference, logins: &[Logins]) -> String {
    let place: String = reference.place();
    let logins = logins.iter().flat_map(|file| file.matching(&place));
    let asking: Vec<String> = logins.map(Login::fingerprint).collect();
    format!("{reference} {}", asking.join(" "))
}

/// Fails if the name of an arriving image has got a third one. That may be the only copy of a newer load.
fn check_not_reloaded(
    image: &LoadedImage,
    before: &[LoadedImage],
    now: &[LoadedImage],
) -> Result<(), RuntimeError> {
    if now
        .iter()
        .any(|it| it.name == image.name && it != image && !before.contains(it))
    {
        let message = format!("{} was loaded again during the copy", image.name);
        return Err(refusal::unavailable(message));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
