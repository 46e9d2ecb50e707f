//! Volumes that can fail after they were prepared: a container starts only on those that work.

use super::{Current, Driver};
use crate::metrics::Operation;
use crate::volumes::{self, VolumeError, claims, nfs, plugin, published};
use k8s_openapi::api::core::v1::Container;
use pontoon_types::volume::{self, local};

impl Driver {
    /// The local volumes that a container mounts.
    pub(crate) fn local_volumes_of(&self, container: &str) -> Vec<String> {
        let Current { pod, references } = self.snapshot();
        let Some(container) = Self::container_spec(&pod, container) else {
            return Vec::new();
        };
        let names = volumes::mounted(&pod, &container).filter_map(|(_, source)| {
            let claim = volume::claim_name(&pod, source)?;
            let (_, volume) = claims::bound(&pod, &references, source, &claim).ok()?;
            let name = volume.metadata.name.clone();
            name.filter(|_| local::is_local(volume))
        });
        names.collect()
    }

    /// Puts the pod and its volumes into kubelet's directory. The pod runs also where that fails.
    pub(super) async fn publish(&self) {
        let root = self.context.options.kubelet_dir.as_ref();
        let Some(root) = root.filter(|_| self.view.runtime.uses_files()) else {
            return;
        };
        let _turn = self.publishing.lock().await;
        let (uid, current) = (&self.view.pod.uid, self.snapshot());
        let (own, place) = (self.context.pod_directory(uid), root.join("pods").join(uid));
        let made = tokio::task::spawn_blocking(move || {
            published::make(&own, &place, &current.pod, &current.references)
        });
        if let Err(error) = made.await.unwrap_or_else(|panicked| Err(panicked.into())) {
            let message = format!(
                "programs that read volumes below {}, such as Velero, miss some: {error}",
                root.display()
            );
            self.warn("VolumesNotPublished", message, None);
        }
    }

    pub(super) async fn mount_nfs(&self, current: &Current) -> Result<(), VolumeError> {
        for share in nfs::shares(current) {
            let operation = Operation::begin();
            let mounted = share.mount(&self.volumes_directory()).await;
            operation.end_of_mount(plugin::NFS, &mounted);
            mounted.map_err(|error| VolumeError {
                volume: share.volume.to_owned(),
                message: error.to_string(),
            })?;
        }
        Ok(())
    }

    /// Waits for the repair of a local volume, and asks NFS servers whether they answer.
    pub(super) async fn check_volumes(
        &self,
        current: &Current,
        container: &Container,
    ) -> Result<(), String> {
        if !self.view.runtime.uses_files() {
            return Ok(());
        }
        let local = self.local_volumes_of(&container.name);
        for name in &local {
            let copy = name.clone();
            let mounted = self.context.with_volumes(move |it| it.mount(&copy)).await;
            mounted.map_err(|error| format!("volume {name}: {error}"))?;
        }
        if !local.is_empty() {
            // A repair has taken the volume out of kubelet's directory.
            self.publish().await;
        }
        for share in nfs::shares(current) {
            if volumes::mounted(&current.pod, container).any(|(_, it)| it.name == share.volume) {
                let answered = share.ask(&self.volumes_directory(), &self.nfs_turn).await;
                answered.map_err(|error| format!("volume {}: {error}", share.volume))?;
            }
        }
        Ok(())
    }
}
