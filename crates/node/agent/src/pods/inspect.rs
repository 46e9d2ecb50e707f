//! Tells which image a pod that is yet to come should run, and what that image declares.
//!
//! A workload leaves its image only for a loaded one, for the cluster's last pull, or for what the
//! registry says today. A node's own tag may be older than what runs, and an older program can damage
//! its data. Servers name the last pull in `running`, unless that tells of a pod without `current`.

use super::driver::pulls::cause;
use super::{BadAssignment, Pods, assignment, prefetch};
use crate::sharing::pins::{follow_tag, held, like};
use pontoon_runtime::internal::{ImageDetails, LoadedImage, LoadedImages};
use pontoon_runtime::{ImageRequest, PullPolicy, Runtime, RuntimeError};
use pontoon_wire::internal::node::v1::InspectTunnel;
use pontoon_wire::internal::pontoon::v1::{InspectedImage, RegistryUse};

/// Why the image of a pod cannot be inspected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InspectError {
    #[error(transparent)]
    Assignment(#[from] BadAssignment),
    #[error("{}", cause(.0))]
    Runtime(#[from] RuntimeError),
    #[error("its runtime keeps no images")]
    NoStore,
    #[error("the pod has no image")]
    NoImage,
}

impl Pods {
    /// # Errors
    /// A message for the person who waits.
    pub(crate) async fn inspect_image(
        &self,
        order: &InspectTunnel,
    ) -> Result<InspectedImage, InspectError> {
        let pod = order.pod.clone().unwrap_or_default();
        let assigned = Box::new(assignment(pod, false)?);
        let runtime = self.runtime_for(&assigned, None);
        let store = runtime.loaded_images().ok_or(InspectError::NoStore)?;
        let (image, policy) = prefetch::images(&assigned.pod)
            .pop()
            .ok_or(InspectError::NoImage)?;
        let request = ImageRequest {
            image: image.to_owned(),
            policy,
            logins: assigned.references.logins(&assigned.pod),
        };
        if order.keep_as.is_empty() {
            return Ok(answer(&*runtime, store, &request, order).await?);
        }
        let image = LoadedImage {
            name: request.image,
            digest: order.keep_digest.clone(),
        };
        store.add_name(&image, &order.keep_as).await?;
        self.node.images.report_change(Vec::new()).await;
        Ok(InspectedImage::default())
    }
}

async fn answer(
    runtime: &dyn Runtime,
    store: &dyn LoadedImages,
    request: &ImageRequest,
    order: &InspectTunnel,
) -> Result<InspectedImage, RuntimeError> {
    let mut answer = InspectedImage {
        is_current: true,
        ..InspectedImage::default()
    };
    let Some(found) = choose(store, request, order).await? else {
        return Ok(answer);
    };
    if order.registry() == RegistryUse::Download && !found.is_loaded {
        let name = request.image.split('@').next().unwrap_or_default();
        let exact = like(
            request,
            &format!("{name}@{}", found.digest),
            PullPolicy::IfNotPresent,
        );
        runtime.pull_image(&exact).await?;
        follow_tag(runtime, &exact).await?;
    }
    answer.is_loaded = found.is_loaded;
    if !means(store, request, &order.current, &found).await? {
        answer.is_current = false;
        answer.digest = found.digest;
        answer.id = found.id;
        answer.config = found.config;
    }
    Ok(answer)
}

/// `None` if the workload stays on its current image.
async fn choose(
    store: &dyn LoadedImages,
    request: &ImageRequest,
    order: &InspectTunnel,
) -> Result<Option<ImageDetails>, RuntimeError> {
    let own = held(store, request, &request.image).await?;
    let newest = like(request, &request.image, PullPolicy::Always);
    let is_local = own
        .as_ref()
        .is_some_and(|it| it.is_loaded || request.policy == PullPolicy::Never);
    let policy = match order.registry() {
        RegistryUse::Always => return store.inspect(&newest).await.map(Some),
        _ if is_local => return Ok(own),
        RegistryUse::Refresh | RegistryUse::Download => {
            return store.inspect(&newest).await.map(Some);
        }
        RegistryUse::Missing => PullPolicy::IfNotPresent,
        RegistryUse::Never => PullPolicy::Never,
    };
    let present = match (order.current.as_str(), order.running.as_str()) {
        ("", "") => {
            return store
                .inspect(&like(request, &request.image, policy))
                .await
                .map(Some);
        }
        ("", present) | (present, _) => present,
    };
    if let Some(own) = own {
        if means(store, request, present, &own).await? {
            return Ok(Some(own));
        }
        if policy != PullPolicy::Never
            && (means(store, request, &order.running, &own).await?
                || store.inspect(&newest).await?.id == own.id)
        {
            return Ok(Some(own));
        }
    }
    if order.current.is_empty() {
        return store
            .inspect(&like(request, present, policy))
            .await
            .map(Some);
    }
    Ok(None)
}

/// Whether a name leads to this image. One image has several digests, by runtime and architecture.
async fn means(
    store: &dyn LoadedImages,
    request: &ImageRequest,
    name: &str,
    image: &ImageDetails,
) -> Result<bool, RuntimeError> {
    if name.is_empty() {
        return Ok(false);
    }
    Ok(name.ends_with(&image.digest)
        || held(store, request, name)
            .await?
            .is_some_and(|it| it.id == image.id))
}

#[cfg(test)]
mod tests;
