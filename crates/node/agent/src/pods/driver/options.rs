//! What only some containers need at their start: a target, kernel parameters, propagation, and
//! images as volumes.

use super::{ContainerError, Driver};
use crate::pods::privileges;
use crate::pods::protections;
use k8s_openapi::api::core::v1::{Container, ImageVolumeSource, Pod};
use pontoon_lifecycle::ephemeral;
use pontoon_lifecycle::internal::PodObjects;
use pontoon_runtime::{ContainerId, ProcessScope, Propagation, SandboxId, StartOptions};
use pontoon_volumes::internal::mounts;

impl Driver {
    pub(super) fn start_options(
        &self,
        current: &PodObjects,
        container: &Container,
    ) -> Result<StartOptions, ContainerError> {
        let (pod, mut options) = (&*current.pod, StartOptions::default());
        let Some(spec) = pod.spec.as_ref().filter(|_| self.view.runtime.uses_files()) else {
            return Ok(options);
        };
        options.handler = self.other_handler(current)?;
        let runtime = self.view.runtime.capabilities();
        protections::ask(pod, container, runtime, &mut options);
        protections::check(&options, runtime)?;
        protections::check_selinux(pod, container, protections::selinux_enforces)?;
        if let Some(name) = container
            .lifecycle
            .as_ref()
            .and_then(|it| it.stop_signal.as_deref())
        {
            let number = pontoon_runtime::signals::number(name);
            options.stop_signal = Some(number.ok_or_else(|| ContainerError::NoSignal {
                name: name.to_owned(),
            })?);
        }
        options.host_ipc = spec.host_ipc == Some(true);
        options.sysctls = self.node.admission.sysctls(pod);
        options.target = self.target(pod, &container.name)?;
        for (mount, volume) in mounts::mounted(pod, container) {
            let way = match mount.mount_propagation.as_deref() {
                Some("HostToContainer") => Propagation::HostToContainer,
                Some("Bidirectional") => Propagation::Bidirectional,
                _ => continue,
            };
            let Err(error) = self.volumes.share(volume) else {
                options
                    .propagation
                    .insert(mounts::mount_path(&mount.mount_path), way);
                continue;
            };
            let error = ContainerError::Propagation {
                volume: volume.name.clone(),
                error,
            };
            // A storage driver whose mounts nobody sees would lose data. A reader only misses some.
            if way == Propagation::Bidirectional {
                return Err(error);
            }
            self.warn(
                "MountsNotPropagated",
                error.to_string(),
                Some(&container.name),
            );
        }
        Ok(options)
    }

    /// A pod that asks for a stronger isolation must never fall back to the runtime's own.
    fn other_handler(&self, current: &PodObjects) -> Result<Option<String>, ContainerError> {
        let (runtime, spec) = (&self.view.runtime, current.pod.spec.as_ref());
        let Some(class) = spec.and_then(|spec| spec.runtime_class_name.as_ref()) else {
            return Ok(None);
        };
        let named = current.references.handlers.get(class);
        match named.map(|handler| self.node.host.resolve_alias(handler)) {
            Some(handler) => Ok((handler != runtime.handler()).then(|| handler.clone())),
            None if runtime.other_handlers().is_empty() => Ok(None),
            None => Err(ContainerError::NoClass {
                class: class.clone(),
            }),
        }
    }

    fn target(&self, pod: &Pod, container: &str) -> Result<Option<ContainerId>, ContainerError> {
        let own = ephemeral::of(pod).find(|one| one.name == container);
        let name = own
            .and_then(|own| own.target_container_name.as_deref())
            .unwrap_or_default();
        if name.is_empty() || privileges::scope(pod) != ProcessScope::Container {
            return Ok(None);
        }
        match self.view.attempt(name) {
            Some(attempt) if attempt.running => Ok(Some(attempt.id)),
            _ => Err(ContainerError::TargetNotRunning {
                name: name.to_owned(),
            }),
        }
    }

    /// Makes each image volume of a container a link to the runtime's directory with its files.
    pub(super) async fn link_images(
        &self,
        sandbox: &SandboxId,
        pod: &Pod,
        container: &Container,
    ) -> Result<(), ContainerError> {
        let (runtime, directory) = (&self.view.runtime, self.volumes.directory());
        if !runtime.uses_files() {
            return Ok(());
        }
        for (name, source) in images(pod, container) {
            let _turn = self.volumes_turn.lock().await;
            let image = source.reference.as_deref().unwrap_or_default();
            let root = runtime.image_volume(sandbox, name, image).await;
            let root = root.map_err(|error| ContainerError::ImageVolume {
                name: name.to_owned(),
                error,
            })?;
            let link = directory.join(name);
            if tokio::fs::read_link(&link)
                .await
                .is_ok_and(|known| known == root)
            {
                continue;
            }
            // That of an earlier sandbox, if there was one.
            let _ = tokio::fs::remove_file(&link).await;
            let made = tokio::fs::create_dir_all(&directory).await;
            made.and(tokio::fs::symlink(root, link).await)
                .map_err(|error| ContainerError::ImageLink {
                    name: name.to_owned(),
                    error,
                })?;
        }
        Ok(())
    }
}

pub(super) fn images<'a>(
    pod: &'a Pod,
    container: &'a Container,
) -> Vec<(&'a str, &'a ImageVolumeSource)> {
    let all = mounts::mounted(pod, container);
    all.filter_map(|(_, volume)| Some((&*volume.name, volume.image.as_ref()?)))
        .collect()
}
