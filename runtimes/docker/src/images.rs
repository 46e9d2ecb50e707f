//! Docker's images. Docker fetches them with its own mirrors and certificates.

use async_trait::async_trait;
use bollard::auth::DockerCredentials;
use bollard::models::ImageSummary;
use bollard::query_parameters::{
    CreateImageOptions, ImportImageOptions, InspectImageOptions, ListImagesOptions,
    RemoveImageOptions, TagImageOptions,
};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http_body_util::BodyDataStream;
use pontoon_images::logins::Login;
use pontoon_images::reference::Version;
use pontoon_images::{Digest, Engine, ImageConfig, Kept, Reference};
use pontoon_runtime::progress::{self, Progress};
use pontoon_runtime::{RuntimeError, StoredImage};
use std::io;

use crate::daemon::{CallError, Daemon};
use crate::limits::{LOAD_WAIT, PULL_SILENCE};
use crate::pause;

mod steps;

/// The images that have a name, in order of name.
pub(crate) async fn list(daemon: &Daemon) -> Result<Vec<StoredImage>, CallError> {
    let client = daemon.ready().await?;
    let mut images = Vec::new();
    for image in daemon
        .call(client.list_images(None::<ListImagesOptions>))
        .await?
    {
        let mut names = names_of(&image);
        names.sort();
        if names.iter().any(|name| name != pause::IMAGE) {
            images.push(StoredImage {
                names,
                digest: image.id,
                size_bytes: u64::try_from(image.size).unwrap_or_default(),
            });
        }
    }
    images.sort_by(|one, other| one.names.cmp(&other.names));
    Ok(images)
}

/// The bytes of the images that have only these names, without the layers that any two images share.
pub(crate) async fn own_bytes(daemon: &Daemon, of: &[String]) -> Result<u64, CallError> {
    if of.is_empty() {
        return Ok(0);
    }
    let client = daemon.ready().await?;
    let options = ListImagesOptions {
        shared_size: true,
        ..Default::default()
    };
    let mut bytes = 0;
    for image in daemon.call(client.list_images(Some(options))).await? {
        let names = names_of(&image);
        // Before API 1.42 the shared size is -1.
        if image.shared_size >= 0 && !names.is_empty() && names.iter().all(|it| of.contains(it)) {
            bytes += u64::try_from(image.size - image.shared_size).unwrap_or_default();
        }
    }
    Ok(bytes)
}

fn names_of(image: &ImageSummary) -> Vec<String> {
    let mut names = full(&image.repo_tags);
    if names.is_empty() {
        names = full(&image.repo_digests);
    }
    names.iter().map(ToString::to_string).collect()
}

/// Docker shortens names, and writes `<none>` where an image has none.
fn full(names: &[String]) -> Vec<Reference> {
    names.iter().filter_map(|name| name.parse().ok()).collect()
}

/// bollard writes a login in the standard alphabet of Base64. Docker reads the one for URLs, and
/// pulls without a login that it cannot read.
fn url_safe_login<B>(mut request: hyper::Request<B>) -> hyper::Request<B> {
    if let Some(login) = request.headers_mut().get_mut("x-registry-auth")
        && let Ok(text) = login.to_str()
        && let Ok(safe) = text.replace('+', "-").replace('/', "_").parse()
    {
        *login = safe;
    }
    request
}

fn credentials_of(name: &Reference, login: Option<&Login>) -> Option<DockerCredentials> {
    login.map(|login| DockerCredentials {
        username: Some(login.user.clone()),
        password: Some(login.password.clone()),
        identitytoken: login.identity_token.clone(),
        serveraddress: Some(name.registry().to_owned()),
        ..Default::default()
    })
}

fn refusal(name: &Reference, error: CallError) -> RuntimeError {
    match error {
        CallError::Gone(_) => error.into(),
        _ => RuntimeError::ImageNotFound {
            image: name.to_string(),
            message: format!("Docker: {error}"),
        },
    }
}

#[async_trait]
impl Engine for Daemon {
    async fn find(&self, name: &Reference) -> Result<Option<Kept>, RuntimeError> {
        let client = self.ready().await?;
        let image = match self
            .call(client.inspect_image(&name.to_string(), None::<InspectImageOptions>))
            .await
        {
            Err(CallError::Absent(_)) => return Ok(None),
            answer => answer?,
        };
        let exact = full(&image.repo_digests.unwrap_or_default());
        let target = [name]
            .into_iter()
            .chain(&exact)
            .find_map(|other| match other.version() {
                Version::Digest(digest) if other.place() == name.place() => Some(digest.clone()),
                _ => None,
            });
        let config = image.config.unwrap_or_default();
        Ok(Some(Kept {
            id: image
                .id
                .unwrap_or_default()
                .parse()
                .map_err(CallError::gone)?,
            target,
            config: ImageConfig {
                entrypoint: config.entrypoint.unwrap_or_default(),
                cmd: config.cmd.unwrap_or_default(),
                user: config.user.unwrap_or_default(),
                stop_signal: config.stop_signal,
                // Docker applies the environment and the working directory by itself.
                ..ImageConfig::default()
            },
        }))
    }

    async fn pull(&self, name: &Reference, login: Option<&Login>) -> Result<(), RuntimeError> {
        let options = CreateImageOptions {
            from_image: Some(name.to_string()),
            ..Default::default()
        };
        let credentials = credentials_of(name, login);
        let client = self.ready().await?.with_request_modifier(url_safe_login);
        let image = name.to_string();
        let refused = |error| refusal(name, error);
        // For a digest that it has, Docker's pull succeeds with any login.
        if matches!(name.version(), Version::Digest(_)) && self.find(name).await?.is_some() {
            let asked = client.inspect_registry_image(&image, credentials);
            self.call(asked).await.map_err(refused)?;
        } else {
            let mut messages = client
                .create_image(Some(options), None, credentials)
                .boxed();
            let mut steps = steps::Steps::default();
            loop {
                let next = self.call_within(PULL_SILENCE, messages.try_next()).await;
                let Some(message) = next.map_err(refused)? else {
                    break;
                };
                steps.take(message).into_iter().for_each(progress::report);
            }
        }
        if let Ok(pulled) = self
            .call(client.inspect_image(&image, None::<InspectImageOptions>))
            .await
            && let Some(Ok(size_bytes)) = pulled.size.map(u64::try_from)
        {
            progress::report(Progress::Pulled { size_bytes });
        }
        Ok(())
    }

    async fn config(&self, id: &Digest) -> Result<serde_json::Value, RuntimeError> {
        let client = self.ready().await?;
        let image = self
            .call(client.inspect_image(id.as_str(), None::<InspectImageOptions>))
            .await?;
        Ok(serde_json::to_value(image.config).map_err(CallError::gone)?)
    }

    async fn resolve(
        &self,
        name: &Reference,
        login: Option<&Login>,
    ) -> Result<Digest, RuntimeError> {
        let client = self.ready().await?.with_request_modifier(url_safe_login);
        let image = name.to_string();
        let asked = client.inspect_registry_image(&image, credentials_of(name, login));
        let found = self
            .call(asked)
            .await
            .map_err(|error| refusal(name, error))?;
        let digest = found.descriptor.digest.unwrap_or_default();
        Ok(digest.parse::<Digest>().map_err(CallError::gone)?)
    }

    async fn tag(&self, id: &Digest, place: &str, tag: &str) -> Result<(), RuntimeError> {
        let client = self.ready().await?;
        let options = TagImageOptions {
            repo: Some(place.to_owned()),
            tag: Some(tag.to_owned()),
        };
        self.call(client.tag_image(id.as_str(), Some(options)))
            .await?;
        Ok(())
    }

    async fn load(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<(), RuntimeError> {
        let client = self.ready().await?;
        let progress = client.import_image_stream(ImportImageOptions::default(), archive, None);
        let progress: BoxStream<'_, _> = progress.map_ok(drop).boxed();
        match self.call_within(LOAD_WAIT, progress.try_collect()).await {
            Ok(()) => Ok(()),
            Err(CallError::Refused(why)) => Err(RuntimeError::StartError {
                message: format!("Docker refuses the archive: {why}"),
            }),
            Err(error) => Err(error.into()),
        }
    }

    async fn names(&self) -> Result<Vec<Reference>, RuntimeError> {
        let images = list(self).await?;
        Ok(images.iter().flat_map(|it| full(&it.names)).collect())
    }

    async fn save(
        &self,
        name: &Reference,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, RuntimeError> {
        let body = self.download_image(&name.to_string()).await?;
        Ok(BodyDataStream::new(body).map_err(io::Error::other).boxed())
    }

    async fn forget_unused(&self, name: &Reference) -> Result<bool, RuntimeError> {
        let (client, name) = (self.ready().await?, name.to_string());
        match self
            .call(client.remove_image(&name, None::<RemoveImageOptions>, None))
            .await
        {
            Err(CallError::Absent(_) | CallError::Conflict(_)) => Ok(false),
            answer => Ok(answer.map(|_| true)?),
        }
    }

    async fn forget(&self, name: &Reference) -> Result<(), RuntimeError> {
        let (client, name) = (self.ready().await?, name.to_string());
        // Without force, Docker keeps the name of an image that a container uses.
        let options = RemoveImageOptions {
            force: true,
            ..Default::default()
        };
        match self
            .call(client.remove_image(&name, Some(options), None))
            .await
        {
            Err(CallError::Absent(_)) => Err(RuntimeError::NotFound {
                what: format!("image {name:?}"),
            }),
            answer => Ok(answer.map(drop)?),
        }
    }
}
