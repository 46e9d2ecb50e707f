//! The pull for a pod. A loaded name never goes to a registry, where it may be a stranger's image.
//! A container that restarts in an outage may keep its image, also one too old for new pods.

use super::{is_alone, locate_loaded};
use crate::cluster::Cluster;
use crate::limits::{IMAGE_CALL_ATTEMPTS, IMAGE_CALL_TIMEOUT};
use pontoon_runtime::{ImageRequest, ImageStatus, PullPolicy, Runtime, RuntimeError};

const NOT_COPIED: &str = "it is a loaded image, and no node has sent it, so no registry is asked; \
                          see the Node's Event ImageCopyFailed, or load it again";

/// `last_id` is the image that the container ran before.
pub(crate) async fn pull(
    cluster: &Cluster,
    runtime: &dyn Runtime,
    request: &ImageRequest,
    last_id: Option<&str>,
) -> Result<ImageStatus, RuntimeError> {
    let Some(store) = runtime.loaded_images().filter(|_| request.image != "host") else {
        return runtime.pull_image(request).await;
    };
    super::pins::name_locally(store, &request.image).await;
    let needs_copy = request.policy == PullPolicy::IfNotPresent
        && !store.has(&request.image).await.unwrap_or(false)
        && is_loaded(cluster, &request.image).await?;
    let pull = |policy: PullPolicy| async move {
        let request = ImageRequest {
            policy,
            ..request.clone()
        };
        runtime.pull_image(&request).await
    };
    pull_with(request.policy, needs_copy, last_id, pull).await
}

/// With the policy `Never`, a runtime still copies a loaded image from other nodes.
async fn pull_with<F: Future<Output = Result<ImageStatus, RuntimeError>>>(
    policy: PullPolicy,
    needs_copy: bool,
    last_id: Option<&str>,
    pull: impl Fn(PullPolicy) -> F,
) -> Result<ImageStatus, RuntimeError> {
    let policy = if needs_copy {
        PullPolicy::Never
    } else {
        policy
    };
    match pull(policy).await {
        Err(RuntimeError::ImageNotFound { image, .. }) if needs_copy => {
            let message = NOT_COPIED.to_owned();
            Err(RuntimeError::ImageNotFound { image, message })
        }
        Err(error @ RuntimeError::Unavailable { .. })
            if policy == PullPolicy::Always && last_id.is_some() =>
        {
            match pull(PullPolicy::Never).await {
                Ok(own) if Some(own.id.as_str()) == last_id => {
                    tracing::warn!(image = own.id, %error, "a container restarts with its earlier image");
                    Ok(own)
                }
                _ => Err(error),
            }
        }
        other => other,
    }
}

async fn is_loaded(cluster: &Cluster, name: &str) -> Result<bool, RuntimeError> {
    let mut attempt = 1;
    loop {
        match locate_loaded(cluster, name).await {
            Ok(found) => return Ok(found.is_some()),
            Err(error) if is_alone(cluster, &error) => return Ok(false),
            Err(error) if attempt >= IMAGE_CALL_ATTEMPTS => {
                let message = format!(
                    "no server says whether it is a loaded image: {}",
                    error.message()
                );
                return Err(RuntimeError::Unavailable { message });
            }
            Err(_) => attempt += 1,
        }
        tokio::time::sleep(IMAGE_CALL_TIMEOUT).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_runtime::ImageUser;
    use std::future::ready;

    fn image(id: &str) -> ImageStatus {
        ImageStatus {
            id: id.to_owned(),
            user: ImageUser::Unknown,
        }
    }

    fn absent() -> RuntimeError {
        RuntimeError::ImageNotFound {
            image: "shop".to_owned(),
            message: String::new(),
        }
    }

    #[tokio::test]
    async fn a_loaded_name_that_no_node_sends_is_not_taken_from_a_registry() {
        let pull = |policy: PullPolicy| {
            ready(match policy {
                PullPolicy::Never => Err(absent()),
                _ => Ok(image("a stranger's")),
            })
        };
        let policy = PullPolicy::IfNotPresent;
        assert!(pull_with(policy, false, None, pull).await.is_ok());
        let error = pull_with(policy, true, None, pull)
            .await
            .expect_err("it waits");
        assert!(error.to_string().contains("ImageCopyFailed"), "{error}");
    }

    #[tokio::test]
    async fn only_a_container_that_ran_the_nodes_image_keeps_it_and_not_after_a_refusal() {
        let down = || RuntimeError::Unavailable {
            message: String::new(),
        };
        for (error, last_id, starts) in [
            (down(), Some("1"), true),
            (down(), Some("2"), false),
            (down(), None, false),
            (absent(), Some("1"), false),
        ] {
            let pull = |policy: PullPolicy| {
                ready(match policy {
                    PullPolicy::Never => Ok(image("1")),
                    _ => Err(error.clone()),
                })
            };
            let pulled = pull_with(PullPolicy::Always, false, last_id, pull).await;
            assert_eq!(pulled.is_ok(), starts, "{error} {last_id:?}");
        }
    }
}
