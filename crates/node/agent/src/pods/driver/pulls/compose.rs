//! What the pods of compose projects ask of their images.

use crate::pods::driver::{ContainerError, Driver};
use crate::sharing::pins;
use k8s_openapi::api::core::v1::{Container, Pod};
use pontoon_runtime::{ImageRequest, PullPolicy};
use serde::{Deserialize, de::IgnoredAny};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// An apply has chosen the image's digest.
const IMAGE: &str = "compose.pontoon/image";
/// The apply could not read the image, so the pod may lack a volume.
const IMAGE_UNKNOWN: &str = "compose.pontoon/image-unknown";

/// The section `config` of an image.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ImageConfig {
    volumes: Option<BTreeMap<String, Option<IgnoredAny>>>,
}

impl Driver {
    /// See [`pins::follow_tag`]. The container does not wait for the registry.
    pub(super) fn follow_tag(&self, pod: &Pod, request: ImageRequest) {
        if !is_annotated(pod, IMAGE) {
            return;
        }
        let runtime = Arc::clone(&self.view.runtime);
        tokio::spawn(async move {
            if let Err(error) = pins::follow_tag(&*runtime, &request).await {
                tracing::warn!(image = request.image, %error, "the node's tag stays as it was");
            }
        });
    }

    /// Refuses a container that would write the data of a VOLUME to its writable layer.
    pub(crate) async fn check_image_volumes(
        &self,
        pod: &Pod,
        container: &Container,
    ) -> Result<(), ContainerError> {
        let image = container.image.clone().unwrap_or_default();
        if !is_annotated(pod, IMAGE_UNKNOWN) || image == "host" {
            return Ok(());
        }
        let Some(store) = self.view.runtime.loaded_images() else {
            return Ok(());
        };
        let request = ImageRequest {
            image,
            policy: PullPolicy::Never,
            logins: self.snapshot().references.logins(pod),
        };
        let details = store.inspect(&request).await;
        let details = details.map_err(ContainerError::ImageVolumes)?;
        let config: Option<ImageConfig> = serde_json::from_slice(&details.config)?;
        match config.as_ref().and_then(|it| unmounted(it, container)) {
            None => Ok(()),
            Some(path) => Err(ContainerError::UnknownVolume {
                path: path.to_owned(),
            }),
        }
    }
}

fn is_annotated(pod: &Pod, key: &str) -> bool {
    pod.metadata
        .annotations
        .as_ref()
        .is_some_and(|it| it.contains_key(key))
}

fn unmounted<'a>(config: &'a ImageConfig, container: &Container) -> Option<&'a String> {
    config.volumes.as_ref()?.keys().find(|volume| {
        let path = Path::new("/").join(volume);
        let mut mounts = container.volume_mounts.iter().flatten();
        !mounts.any(|it| path.starts_with(&it.mount_path))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_mount_at_or_above_a_volume_covers_it() {
        let config = json!({"Volumes": {"/var/db/": {}}});
        let config: ImageConfig = serde_json::from_value(config).expect("a configuration");
        for (path, covers) in [
            ("/var/db", true),
            ("/var", true),
            ("/var/db/data", false),
            ("/var/d", false),
        ] {
            let container =
                json!({"name": "c", "volumeMounts": [{"name": "v", "mountPath": path}]});
            let container: Container = serde_json::from_value(container).expect("a container");
            assert_eq!(unmounted(&config, &container).is_none(), covers, "{path}");
        }
    }
}
