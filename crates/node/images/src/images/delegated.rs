//! Images of an engine that fetches and keeps them by itself, such as Docker. Names, pull policies,
//! logins and the rights to private images are the same as with a library.

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::BoxStream;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pontoon_runtime::progress::{self, Progress};
use pontoon_runtime::{ImageRequest, ImageStatus, PullPolicy, RuntimeError};

use super::refusal::{absent, refuse_archive, remark, unavailable};
use super::{ALWAYS_LOADED, NEVER_ABSENT, NEVER_PRIVATE, flight, read, store, user};
use crate::archive::repack::repack;
use crate::cache::Cache;
use crate::flights::Flights;
use crate::grants::Grants;
use crate::image::{Digest, ImageConfig};
use crate::keyring::Keyring;
use crate::logins::{Login, Logins, Owner};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::sharing::Sharing;

mod inspect;
mod loaded;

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
    state: PathBuf,
    logins: Option<PathBuf>,
    pulls: Flights<Result<Kept, RuntimeError>>,
}

impl<E: Engine> Delegated<E> {
    /// `state` and `logins` are as in [`crate::ImageSettings`].
    #[must_use]
    pub fn new(engine: Arc<E>, state: PathBuf, logins: Option<PathBuf>) -> Self {
        Self {
            engine,
            grants: Arc::new(Grants::new(&state)),
            cache: Arc::new(Cache::new(&state)),
            sharing: Sharing::new(&state),
            state,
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
            Ok(kept) => Ok(status(kept)),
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
    }

    /// The image of a container that is about to start. Nothing is fetched.
    pub async fn find(&self, image: &str) -> Result<Kept, RuntimeError> {
        let found = self.engine.find(&read(image)?).await?;
        found.ok_or_else(|| absent(image, "it is not on this node"))
    }

    /// Reads images from an archive, for all pods, and returns their names.
    pub async fn load(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        let made = tokio::fs::create_dir_all(&self.state).await;
        made.map_err(|error| unavailable(format!("make {}: {error}", self.state.display())))?;
        let repacked = repack(archive, &self.state, &Platform::of_this_node()).await;
        let (names, archive) = repacked.map_err(refuse_archive)?;
        let _loading = self.cache.loading.read().await;
        for name in &names {
            self.cache.forget(name).map_err(unavailable)?;
        }
        self.engine.load(archive).await?;
        for name in &names {
            let kept = self.find(&name.to_string()).await?;
            grant(&self.grants, name, &kept.id, None)?;
        }
        Ok(names.iter().map(ToString::to_string).collect())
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

    /// Forgets a name of an image.
    pub async fn remove(&self, name: &str) -> Result<(), RuntimeError> {
        let name = read(name)?;
        self.engine.forget(&name).await?;
        self.cache.forget(&name).map_err(unavailable)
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
