//! What a pod takes from the files of its image when it asks to: a user by name, and the first
//! content of its claims. Containers of Docker get both, so compose files count on them.

use super::{ContainerError, Driver};
use k8s_openapi::api::core::v1::{Container, Pod, Volume};
use pontoon_runtime::SandboxId;
use pontoon_runtime::runc::account::{Account, Accounts};
use pontoon_runtime::runc::volumes::read_below;
use pontoon_types::volume::annotation;
use pontoon_volumes::internal::mounts::mount_path;
use pontoon_volumes::internal::mounts::{self, fill};
use sha2::{Digest, Sha256};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// `USER[:GROUP]` in place of the image's. `runAsUser` goes before it, and `runAsNonRoot` checks it.
pub(super) const USER: &str = "pontoon/user";
/// Volumes of the pod, with commas between them.
pub(super) const FILL: &str = "pontoon/fill-volumes";
const PROJECT_LABEL: &str = "compose.pontoon/project";

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, ContainerError> {
    Ok(tokio::task::spawn_blocking(work).await??)
}

impl Driver {
    /// Fills the container's empty claims. Gives a changed container if the pod names its user.
    pub(super) async fn use_image_files(
        &self,
        sandbox: &SandboxId,
        pod: &Pod,
        container: &Container,
    ) -> Result<Option<Box<Container>>, ContainerError> {
        let Some(spec) = pod.spec.as_ref() else {
            return Ok(None);
        };
        let is_main = spec.containers.iter().any(|it| it.name == container.name);
        if is_main {
            Box::pin(self.check_image_volumes(pod, container)).await?;
        }
        if !is_main || !self.view.runtime.uses_files() {
            return Ok(None);
        }
        for (volume, path) in self.fillable(pod, container) {
            let shown = path.clone();
            let failed = |error| ContainerError::Fill {
                path: shown.clone(),
                error: Box::new(error),
            };
            let looked_at = volume.clone();
            if blocking(move || fill::is_due(&looked_at))
                .await
                .map_err(failed)?
            {
                let image = self.image_root(sandbox, container).await.map_err(failed)?;
                blocking(move || fill::from_image(&image, &path, &volume))
                    .await
                    .map_err(failed)?;
            }
        }
        let (all, own) = (
            spec.security_context.as_ref(),
            container.security_context.as_ref(),
        );
        let number = own
            .and_then(|it| it.run_as_user)
            .or(all.and_then(|it| it.run_as_user));
        let (None, Some(user)) = (number, annotation(&pod.metadata, USER).map(str::to_owned))
        else {
            return Ok(None);
        };
        let failed = |error| ContainerError::User {
            error: Box::new(error),
        };
        let image = self.image_root(sandbox, container).await.map_err(failed)?;
        let account = blocking(move || account(&image, &user))
            .await
            .map_err(failed)?;
        let mut changed = Box::new(container.clone());
        let context = changed.security_context.get_or_insert_default();
        let group = context.run_as_group.or(all.and_then(|it| it.run_as_group));
        context.run_as_user = Some(i64::from(account.uid));
        context.run_as_group = group.or(Some(i64::from(account.gid)));
        Ok(Some(changed))
    }

    /// The named volumes that the pod may write to, and where the container has them as a whole.
    fn fillable(&self, pod: &Pod, container: &Container) -> Vec<(PathBuf, PathBuf)> {
        let (names, mut all) = (
            annotation(&pod.metadata, FILL).unwrap_or_default(),
            Vec::new(),
        );
        for (mount, volume) in mounts::mounted(pod, container) {
            if names.split(',').any(|it| it.trim() == volume.name)
                && can_be_filled(volume)
                && !mounts::is_read_only(volume)
                && (mount.read_only != Some(true) || self.is_of_own_project(pod, volume))
                && mount.sub_path.is_none()
                && mount.sub_path_expr.is_none()
            {
                all.push((
                    mounts::path_of(&self.volumes.directory(), volume),
                    mount_path(&mount.mount_path),
                ));
            }
        }
        all
    }

    /// Docker fills a volume also through a read-only mount. The PVC's label allows that.
    fn is_of_own_project(&self, pod: &Pod, volume: &Volume) -> bool {
        let references = self.snapshot().references;
        let source = volume.persistent_volume_claim.as_ref();
        let Some(claim) = source.and_then(|it| references.claims.get(&it.claim_name)) else {
            return false;
        };
        let [owner, user] =
            [&claim.metadata, &pod.metadata].map(|it| it.labels.as_ref()?.get(PROJECT_LABEL));
        owner.is_some() && owner == user
    }

    pub(super) async fn image_root(
        &self,
        sandbox: &SandboxId,
        container: &Container,
    ) -> Result<PathBuf, ContainerError> {
        let image = container.image.as_deref().unwrap_or_default();
        if image == "host" {
            return Err(ContainerError::HostImage);
        }
        let name = format!("image-{}", hex::encode(&Sha256::digest(image)[..16]));
        let _turn = self.volumes_turn.lock().await;
        Ok(self
            .view
            .runtime
            .image_volume(sandbox, &name, image)
            .await?)
    }
}

/// A pod that may mount a host path for writing could put the files there itself.
fn can_be_filled(volume: &Volume) -> bool {
    let host_type = volume.host_path.as_ref().and_then(|it| it.type_.as_deref());
    volume.persistent_volume_claim.is_some()
        || volume.empty_dir.is_some()
        || host_type == Some("Directory")
}

fn account(image: &Path, user: &str) -> io::Result<Account> {
    let root = OwnedFd::from(std::fs::File::open(image)?);
    let users = read_below(&root, Path::new("/etc/passwd"))?;
    let groups = read_below(&root, Path::new("/etc/group"))?;
    let accounts = Accounts {
        users: &users,
        groups: &groups,
    };
    accounts.resolve(None, user).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::HostPathVolumeSource;

    #[test]
    fn a_host_path_is_filled_only_if_it_is_an_existing_directory() {
        for (kind, expected) in [("Directory", true), ("", false), ("File", false)] {
            let volume = Volume {
                host_path: Some(HostPathVolumeSource {
                    path: "/srv/data".to_owned(),
                    type_: Some(kind.to_owned()),
                }),
                ..Volume::default()
            };
            assert_eq!(can_be_filled(&volume), expected, "{kind}");
        }
    }
}
