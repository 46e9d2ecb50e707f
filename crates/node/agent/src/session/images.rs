//! Orders for the images of the node: list, load, pull and remove.

use crate::host::Host;
use crate::pods::driver::pulls::cause;
use crate::sharing::Sharing;
use bytes::Bytes;
use futures::StreamExt as _;
use pontoon_runtime::internal::sharing::with_registry;
use pontoon_runtime::progress::Progress;
use pontoon_runtime::{ImageRequest, PullPolicy, Runtime, RuntimeError, StoredImage};
use pontoon_wire::internal::node::v1::images_tunnel::Order;
use pontoon_wire::internal::pontoon::v1::{Image, ImagesResponse, PullProgress};
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Why an order about images is not carried out.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImagesError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Copy(#[from] io::Error),
    #[error("this node does not know the order")]
    UnknownOrder,
    #[error("failed to pull image {image:?}: {}", cause(error))]
    Pull { image: String, error: RuntimeError },
    #[error("this node has no runtime {runtime:?}; it has {}", known.join(", "))]
    NoRuntime { runtime: String, known: Vec<String> },
    #[error("image {name} is not on this node")]
    NotFound { name: String },
}

/// An archive on its way in.
pub(crate) type Archive = mpsc::Receiver<io::Result<Bytes>>;

/// Carries out an order. Gives the images that it concerns.
///
/// # Errors
/// A message for the person who gave the order.
pub(crate) async fn carry_out(
    host: &Host,
    sharing: &Sharing,
    runtime: &str,
    order: Option<Order>,
    archive: Archive,
) -> Result<ImagesResponse, ImagesError> {
    let changes = !matches!(order, Some(Order::List(_)));
    let images = match order {
        Some(Order::List(_)) => list(host, runtime).await?,
        Some(Order::Remove(name)) => remove(host, runtime, &name).await?,
        Some(Order::Load(_)) => {
            let runtime = keeper(host, runtime)?;
            let archive = ReceiverStream::new(archive).boxed();
            let names = runtime.load_images(archive).await?;
            let shared = sharing.loaded(&*runtime).await;
            let images = names.into_iter().map(|name| {
                let found = shared.iter().find(|it| it.name == name);
                Image {
                    digest: found.map(|it| it.digest.clone()).unwrap_or_default(),
                    ..named(&*runtime, vec![name])
                }
            });
            images.collect()
        }
        Some(Order::Pull(image)) => {
            let runtime = keeper(host, runtime)?;
            vec![Box::pin(pull(sharing, &*runtime, image)).await?]
        }
        None => return Err(ImagesError::UnknownOrder),
    };
    if changes {
        let names = Vec::from_iter(images.iter().flat_map(|it| it.names.clone()));
        sharing.renew_images(&names);
        sharing.backups.report_change(names).await;
    }
    Ok(ImagesResponse { images })
}

async fn pull(
    sharing: &Sharing,
    runtime: &dyn Runtime,
    image: String,
) -> Result<Image, ImagesError> {
    if let Some(copied) = sharing.pull_loaded(runtime, &image).await {
        return Ok(named(runtime, vec![copied?]));
    }
    let request = ImageRequest {
        image: image.clone(),
        policy: PullPolicy::Always,
        logins: Vec::new(),
    };
    let failed = |error| ImagesError::Pull {
        image: image.clone(),
        error,
    };
    let pulled = with_registry(runtime.pull_image(&request))
        .await
        .map_err(failed)?;
    Ok(Image {
        digest: pulled.id,
        ..named(runtime, vec![image])
    })
}

/// The progress of a pull as a client gets it.
pub(crate) fn for_client(progress: Progress) -> PullProgress {
    let (done_bytes, total_bytes) = match progress {
        Progress::Downloading {
            done_bytes,
            total_bytes,
        } => (done_bytes, total_bytes.unwrap_or_default()),
        _ => (0, 0),
    };
    PullProgress {
        text: progress.to_string(),
        done_bytes,
        total_bytes,
    }
}

fn named(runtime: &dyn Runtime, names: Vec<String>) -> Image {
    Image {
        runtime: runtime.handler().to_owned(),
        names,
        digest: String::new(),
        size_bytes: 0,
    }
}

/// The runtimes that an order concerns: the one that it names, or all.
fn concerned(host: &Host, runtime: &str) -> Result<Vec<Arc<dyn Runtime>>, ImagesError> {
    if runtime.is_empty() {
        return Ok(host.runtimes.values().cloned().collect());
    }
    let known = || host.runtimes.keys().cloned().collect::<Vec<_>>();
    match host.runtimes.get(runtime) {
        Some(runtime) => Ok(vec![Arc::clone(runtime)]),
        None => Err(ImagesError::NoRuntime {
            runtime: runtime.to_owned(),
            known: known(),
        }),
    }
}

/// The runtime that takes an image: the one that is named, or the node's default.
fn keeper(host: &Host, runtime: &str) -> Result<Arc<dyn Runtime>, ImagesError> {
    if runtime.is_empty() {
        return Ok(host.default_runtime());
    }
    let mut concerned = concerned(host, runtime)?;
    Ok(concerned.remove(0))
}

async fn list(host: &Host, runtime: &str) -> Result<Vec<Image>, ImagesError> {
    let mut found = Vec::new();
    for runtime in concerned(host, runtime)? {
        let images = runtime.images().await?;
        found.extend(images.into_iter().map(|image| stored(&*runtime, image)));
    }
    Ok(found)
}

fn stored(runtime: &dyn Runtime, image: StoredImage) -> Image {
    Image {
        digest: image.digest,
        size_bytes: image.size_bytes,
        ..named(runtime, image.names)
    }
}

/// Removes the name from every runtime that has it.
async fn remove(host: &Host, runtime: &str, name: &str) -> Result<Vec<Image>, ImagesError> {
    let mut removed = Vec::new();
    let mut refusal = ImagesError::NotFound {
        name: name.to_owned(),
    };
    for runtime in concerned(host, runtime)? {
        match runtime.remove_image(name).await {
            Ok(()) => removed.push(named(&*runtime, vec![name.to_owned()])),
            Err(RuntimeError::NotFound { .. } | RuntimeError::Unsupported { .. }) => {}
            Err(error) => refusal = error.into(),
        }
    }
    if removed.is_empty() {
        return Err(refusal);
    }
    Ok(removed)
}
