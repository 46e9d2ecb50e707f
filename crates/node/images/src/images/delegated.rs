//! Images of an engine that fetches and keeps them by itself, such as Docker. Names, pull policies,
//! logins and the rights to private images are the same as with a library.
//!
//! Loaded images are in a library of the node, whose names come before the engine's. The engine gets
//! these names too, for its other users.

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::BoxStream;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pontoon_runtime::internal::LoadedImages as _;
use pontoon_runtime::progress::{self, Progress};
use pontoon_runtime::{ImageRequest, ImageStatus, PullPolicy, RuntimeError, StoredImage};

use super::refusal::{absent, remark, unavailable};
use super::{
    ALWAYS_LOADED, ImageSettings, Images, NEVER_ABSENT, NEVER_PRIVATE, flight, read, store, user,
};
use crate::cache::Cache;
use crate::flights::Flights;
use crate::grants::Grants;
use crate::image::{Digest, ImageConfig};
use crate::keyring::Keyring;
use crate::logins::{Login, Logins, Owner};
use crate::reference::{Reference, Version};
use crate::sharing::Sharing;

mod aliases;
mod backing;
mod inspect;
mod loaded;

use aliases::Aliases;
use backing::{Backing, copy_name, is_copy};

/// An image that an engine has.
#[derive(Clone, Debug)]
pub struct Kept {
    /// The engine's own name for it.
    pub id: Digest,
    /// Its digest at the registry, if it came from one.
    pub target: Option<Digest>,
    /// What it says of its programs.
    pub config: ImageConfig,
}

/// The port to an engine. Each call fails with [`RuntimeError::Unavailable`] while it is away.
#[async_trait]
pub trait Engine: Send + Sync + 'static {
    /// The image of a name, if the engine has it.
    async fn find(&self, name: &Reference) -> Result<Option<Kept>, RuntimeError>;

    /// Fetches an image. The refusal of a registry is [`RuntimeError::ImageNotFound`]. The engine
    /// may [report](progress::report) how far it is.
    async fn pull(&self, name: &Reference, login: Option<&Login>) -> Result<(), RuntimeError>;

    /// Reads an archive in the form of `docker save` with `manifest.json`.
    async fn load(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<(), RuntimeError>;

    /// The names of all images.
    #[doc(hidden)]
    async fn names(&self) -> Result<Vec<Reference>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Writes what `docker save` writes.
    #[doc(hidden)]
    async fn save(
        &self,
        _name: &Reference,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RuntimeError> {
        Err(unavailable("this runtime cannot export images"))
    }

    /// The section `config` of an image's configuration.
    #[doc(hidden)]
    async fn config(&self, _id: &Digest) -> Result<serde_json::Value, RuntimeError> {
        Err(unavailable("this runtime cannot inspect images"))
    }

    /// Asks the registry what a name means. Errors are those of [`Engine::pull`].
    #[doc(hidden)]
    async fn resolve(
        &self,
        _name: &Reference,
        _login: Option<&Login>,
    ) -> Result<Digest, RuntimeError> {
        Err(unavailable("this runtime cannot inspect images"))
    }

    /// Gives an image a further name.
    #[doc(hidden)]
    async fn tag(&self, _id: &Digest, _place: &str, _tag: &str) -> Result<(), RuntimeError> {
        Err(unavailable("this runtime cannot name images"))
    }

    /// Takes a name away, or fails with [`RuntimeError::NotFound`].
    async fn forget(&self, name: &Reference) -> Result<(), RuntimeError>;

    /// Takes a name away unless a container of anybody needs the image. Says whether it did.
    async fn forget_unused(&self, _name: &Reference) -> Result<bool, RuntimeError> {
        Ok(false)
    }
}

/// The images of a runtime with an engine. Calls and errors are those of [`crate::Images`].
#[derive(Debug)]
pub struct Delegated<E> {
    engine: Arc<E>,
    grants: Arc<Grants>,
    cache: Arc<Cache>,
    sharing: Sharing,
    backing: Arc<Backing<E>>,
    /// The loaded images. It never asks a registry.
    own: Images<Backing<E>>,
    aliases: Aliases,
    logins: Option<PathBuf>,
    pulls: Flights<Result<Kept, RuntimeError>>,
}

impl<E: Engine> Delegated<E> {
    /// `state` and `logins` are as in [`crate::ImageSettings`].
    #[must_use]
    pub fn new(engine: Arc<E>, state: PathBuf, logins: Option<PathBuf>) -> Self {
        let loaded = state.join("loaded");
        let backing = Arc::new(Backing::new(Arc::clone(&engine), loaded.join("library")));
        let aliases = Aliases::new(&loaded);
        let settings = ImageSettings {
            registries: PathBuf::new(),
            logins: None,
            state: loaded,
        };
        Self {
            own: Images::new(Arc::clone(&backing), settings),
            aliases,
            backing,
            engine,
            grants: Arc::new(Grants::new(&state)),
            cache: Arc::new(Cache::new(&state)),
            sharing: Sharing::new(&state),
            logins,
            pulls: Flights::default(),
        }
    }

    /// Makes sure that the engine has an image, and that this pod may use it.
    pub async fn ensure(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        let name = read(&request.image)?;
        self.cache.touch(&name);
        let logins = store::logins(&request.logins, self.logins.as_deref()).await?;
        self.sharing.fetch_loaded(self, &name, request.policy).await;
        if request.policy != PullPolicy::Always && self.own.has(&request.image).await? {
            return Ok(self.own.ensure(&locally(&request.image)).await?.1);
        }
        let status = |kept: Kept| ImageStatus {
            id: name.at(kept.target.as_ref().unwrap_or(&kept.id)),
            user: user(&kept.config.user),
        };
        let mut message = NEVER_ABSENT;
        if request.policy != PullPolicy::Always
            && let Some(kept) = self.engine.find(&name).await?
        {
            if self.permits(&name.place(), &kept, &logins)? {
                return Ok(status(kept));
            }
            message = NEVER_PRIVATE;
        }
        if request.policy == PullPolicy::Never {
            return Err(absent(&request.image, message));
        }
        let pulled = self.pulls.join(flight(&name, &logins), || {
            let (engine, grants) = (Arc::clone(&self.engine), Arc::clone(&self.grants));
            let (name, cache) = (name.clone(), Arc::clone(&self.cache));
            async move {
                progress::report(Progress::Resolving);
                let before = engine.find(&name).await?.map(|kept| kept.id);
                let mut keyring = Keyring::new(logins);
                let logins: Vec<Login> = keyring.logins(&name.place()).await;
                let kept = pull(&*engine, &grants, &name, &logins).await;
                let kept = kept.map_err(|error| remark(error, keyring.failures()))?;
                cache.pulled(&name, before.as_ref(), &kept.id);
                Ok(kept)
            }
            .boxed()
        });
        match pulled.await {
            Ok(kept) => {
                self.forget_own(&request.image).await?;
                Ok(status(kept))
            }
            Err(error) => {
                let is_always = request.policy == PullPolicy::Always;
                let is_ignored = is_always && self.is_loaded(&name).await;
                Err(remark(
                    error,
                    is_ignored.then_some(ALWAYS_LOADED).as_slice(),
                ))
            }
        }
    }

    /// Whether the name leads to an image that no pull of this node has brought.
    async fn is_loaded(&self, name: &Reference) -> bool {
        let kept = self.engine.find(name).await.ok().flatten();
        kept.is_some_and(|kept| !self.cache.has(name, &kept.id))
            || self.own.has(&name.to_string()).await.unwrap_or(false)
    }

    /// The image of a container that is about to start. Nothing is fetched.
    pub async fn find(&self, image: &str) -> Result<Kept, RuntimeError> {
        let name = if self.own.has(image).await? {
            copy_name(&self.own.ensure(&locally(image)).await?.0)?
        } else {
            read(image)?
        };
        let found = self.engine.find(&name).await?;
        found.ok_or_else(|| absent(image, "it is not on this node"))
    }

    /// All images, given those that the engine lists.
    #[doc(hidden)]
    pub async fn list(
        &self,
        mut of_engine: Vec<StoredImage>,
    ) -> Result<Vec<StoredImage>, RuntimeError> {
        let mut all = Vec::<StoredImage>::new();
        for image in self.own.list().await? {
            for name in &image.names {
                let digest = self.alias(name).await?;
                let digest = digest.unwrap_or_else(|| image.digest.clone());
                match all.iter_mut().find(|it| it.digest == digest) {
                    Some(known) => known.names.push(name.clone()),
                    None => all.push(StoredImage {
                        names: vec![name.clone()],
                        digest,
                        size_bytes: image.size_bytes,
                    }),
                }
            }
        }
        let own = BTreeSet::from_iter(all.iter().flat_map(|it| it.names.clone()));
        for image in &mut of_engine {
            image.names.retain(|it| !is_copy(it) && !own.contains(it));
        }
        all.extend(of_engine.into_iter().filter(|it| !it.names.is_empty()));
        all.sort_by(|one, other| one.names.cmp(&other.names));
        Ok(all)
    }

    /// Reads images from an archive, for all pods, and returns their names.
    pub async fn load(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        let loading = self.cache.loading.read().await;
        let names = self.own.load(archive).await?;
        for name in &names {
            self.aliases.forget(&read(name)?)?;
            self.name_in_engine(name).await?;
        }
        drop(loading);
        self.collect().await;
        Ok(names)
    }

    /// Gives the engine's copy of a loaded image that image's name.
    async fn name_in_engine(&self, image: &str) -> Result<(), RuntimeError> {
        let (name, kept) = (read(image)?, self.find(image).await?);
        let Version::Tag(tag) = name.version() else {
            return Ok(());
        };
        self.cache.forget(&name).map_err(unavailable)?;
        self.engine.tag(&kept.id, &name.place(), tag).await?;
        grant(&self.grants, &name, &kept.id, None)
    }

    /// Takes a name from a loaded image, and says whether one had it.
    async fn forget_own(&self, name: &str) -> Result<bool, RuntimeError> {
        match self.own.remove(name).await {
            Err(RuntimeError::NotFound { .. }) => return Ok(false),
            removed => removed?,
        }
        self.aliases.forget(&read(name)?)?;
        self.collect().await;
        Ok(true)
    }

    /// During a load it does nothing, because the end of that load calls it again.
    async fn collect(&self) {
        if let Ok(_alone) = self.cache.loading.try_write()
            && let Err(error) = self.backing.collect().await
        {
            tracing::warn!(%error, "images without a name keep their disk space");
        }
    }

    /// The names that this node has pulled and does not need.
    #[doc(hidden)]
    pub fn unused(&self, needed: &[String], idle: Duration) -> Vec<String> {
        let names = self.cache.unused(needed, idle);
        names.iter().map(ToString::to_string).collect()
    }

    /// See [`Runtime::remove_unused_image`](pontoon_runtime::Runtime::remove_unused_image).
    pub async fn remove_unused(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        self.collect().await;
        let Ok(_alone) = self.cache.loading.try_write() else {
            return Ok(None);
        };
        for name in self.cache.unused(needed, idle) {
            let kept = self.engine.find(&name).await?;
            if !kept.is_some_and(|kept| self.cache.has(&name, &kept.id)) {
                // Another user of the engine has removed the name, or given it to their own image.
                self.cache.forget(&name).map_err(unavailable)?;
            } else if self.engine.forget_unused(&name).await? {
                self.cache.forget(&name).map_err(unavailable)?;
                return Ok(Some(name.to_string()));
            }
        }
        Ok(None)
    }

    /// Forgets a name of an image. If another user of the engine has given a loaded image's name to an
    /// image of their own, the engine keeps that.
    pub async fn remove(&self, name: &str) -> Result<(), RuntimeError> {
        let reference = read(name)?;
        // A migration that is under way would bring the name back.
        let loading = self.cache.loading.read().await;
        let is_foreign = |kept: Kept| !self.grants.knows(&reference.place(), &kept.id);
        let mut forgotten = Ok(());
        if !(self.own.has(name).await?
            && self.engine.find(&reference).await?.is_some_and(is_foreign))
        {
            forgotten = match self.engine.forget(&reference).await {
                Err(error) if !matches!(error, RuntimeError::NotFound { .. }) => return Err(error),
                answer => answer,
            };
        }
        drop(loading);
        if !self.forget_own(name).await? {
            forgotten?;
        }
        self.cache.forget(&reference).map_err(unavailable)
    }

    fn permits(&self, place: &str, kept: &Kept, logins: &[Logins]) -> Result<bool, RuntimeError> {
        if !self.grants.knows(place, &kept.id) {
            return Ok(!self.grants.knows(place, &private()));
        }
        let own = logins.iter().flat_map(|file| file.matching(place));
        let permitted = self.grants.permits(place, &kept.id, own);
        permitted.map_err(|error| unavailable(format!("who may use {place}: {error}")))
    }
}

/// The request for an image that the node has.
fn locally(image: &str) -> ImageRequest {
    ImageRequest {
        image: image.to_owned(),
        policy: PullPolicy::Never,
        logins: Vec::new(),
    }
}

/// An engine names an image before its grant can be written. So a grant for this digest marks the
/// repository before a pull with a pod's login: its images without a grant are for nobody.
fn private() -> Digest {
    Digest::of(b"")
}

fn grant(
    grants: &Grants,
    name: &Reference,
    id: &Digest,
    login: Option<&Login>,
) -> Result<(), RuntimeError> {
    let written = grants.add(&name.place(), id, login);
    written.map_err(|error| unavailable(format!("remember who may use {name}: {error}")))
}

/// Tries each login in turn, and then none. The first refusal is the one that is told.
async fn pull(
    engine: &impl Engine,
    grants: &Grants,
    name: &Reference,
    logins: &[Login],
) -> Result<Kept, RuntimeError> {
    let gone = || absent(&name.to_string(), "it was removed right after its pull");
    let mut first = None;
    for index in 0..=logins.len() {
        let login = logins.get(index);
        if login.is_some_and(|login| login.owner == Owner::Pod) {
            grant(grants, name, &private(), login)?;
        }
        match engine.pull(name, login).await {
            Ok(()) => {
                let kept = engine.find(name).await?.ok_or_else(gone)?;
                grant(grants, name, &kept.id, login)?;
                return Ok(kept);
            }
            Err(refusal @ RuntimeError::ImageNotFound { .. }) => first = first.or(Some(refusal)),
            Err(error) => return Err(error),
        }
    }
    Err(first.unwrap_or_else(gone))
}
