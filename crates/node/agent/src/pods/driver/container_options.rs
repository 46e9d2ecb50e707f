//! Carries out the annotations for the options of Docker's containers. A container that cannot get
//! one waits with the reason.

use super::{ContainerError, Driver, device_mappings, sandbox::LAYERS};
use k8s_openapi::api::core::v1::{Container, Pod};
use pontoon_runtime::internal::{AccountFiles, ulimits};
use pontoon_runtime::{Capability, ContainerSpec, Protection, RunAs, SandboxId, StartOptions};
use pontoon_types::internal::container_options::ContainerOptions;
use pontoon_types::quantity::Quantity;
use pontoon_volumes::internal::mounts;

impl Driver {
    pub(super) async fn add_options(
        &self,
        sandbox: &SandboxId,
        pod: &Pod,
        container: &Container,
        spec: &mut ContainerSpec,
        options: &mut StartOptions,
    ) -> Result<(), ContainerError> {
        let is_regular = pod
            .spec
            .as_ref()
            .is_some_and(|all| all.containers.iter().any(|it| it.name == spec.name));
        if !is_regular || !self.view.runtime.uses_files() {
            return Ok(());
        }
        let asked = ContainerOptions::of(pod.metadata.annotations.as_ref())
            .map_err(ContainerError::Annotation)?;
        self.add_limits(&asked, pod, spec, options)?;
        add_tmpfs(&asked, pod, container, options)?;
        let makes_files = self
            .view
            .runtime
            .capabilities()
            .enforces(Protection::DeviceEdits)
            .is_ok()
            && !options.own_users
            && spec.image != "host";
        device_mappings::add(
            &asked.devices,
            pod,
            &mut spec.mounts,
            makes_files.then_some(&mut options.edits),
        )?;
        if asked.keeps_writable_layer {
            let directory = self.node.host.pod_directory(&self.view.pod.uid);
            options.kept_layer = Some(directory.join(LAYERS).join(&spec.name));
        }
        if !asked.groups.is_empty() {
            let ids = self.group_ids(sandbox, container, &asked.groups).await;
            let run_as = spec.run_as.get_or_insert(RunAs {
                uid: RunAs::IMAGE_USER,
                gid: None,
                groups: Vec::new(),
                strict: false,
            });
            run_as
                .groups
                .extend(ids.map_err(|why| ContainerError::Groups { why: Box::new(why) })?);
        }
        Ok(())
    }

    fn add_limits(
        &self,
        asked: &ContainerOptions,
        pod: &Pod,
        spec: &mut ContainerSpec,
        options: &mut StartOptions,
    ) -> Result<(), ContainerError> {
        if let Some(most) = asked.pids_limit {
            if !self.view.runtime.capabilities().has(Capability::PidsLimit) {
                return Err(ContainerError::PidsLimit);
            }
            // In Docker it replaces the node's limit for the pod, which it must not raise.
            let of_pod = self.sandbox_limits(pod).pids_limit;
            spec.limits.pids_limit = Some(most.min(of_pod.unwrap_or(most)));
        }
        for (name, limit) in &asked.ulimits {
            let given = ulimits::within_node(name, limit.soft, limit.hard);
            let given = given.map_err(|error| ContainerError::Ulimit {
                name: name.to_owned(),
                error,
            })?;
            if given.hard() < limit.hard {
                let message = format!(
                    "the ulimit {name} is {}: the agent may not raise it further",
                    given.hard()
                );
                self.warn("RuntimeWarning", message, Some(&spec.name));
            }
            options.ulimits.push(given);
        }
        Ok(())
    }

    async fn group_ids(
        &self,
        sandbox: &SandboxId,
        container: &Container,
        names: &[String],
    ) -> Result<Vec<u32>, ContainerError> {
        let root = self.image_root(sandbox, container).await?;
        let read = tokio::task::spawn_blocking(move || AccountFiles::read(&root)).await??;
        read.gids(names).map_err(ContainerError::UnknownGroup)
    }
}

fn add_tmpfs(
    asked: &ContainerOptions,
    pod: &Pod,
    container: &Container,
    options: &mut StartOptions,
) -> Result<(), ContainerError> {
    for (mount, volume) in mounts::mounted(pod, container) {
        let Some(mut words) = asked.tmpfs.get(&volume.name).cloned() else {
            continue;
        };
        let source = volume.empty_dir.as_ref();
        let Some(source) = source.filter(|it| it.medium.as_deref() == Some("Memory")) else {
            return Err(ContainerError::TmpfsVolume {
                volume: volume.name.clone(),
            });
        };
        if container.image.as_deref() == Some("host") {
            return Err(ContainerError::TmpfsOnHost);
        }
        let size = source
            .size_limit
            .as_ref()
            .and_then(|it| it.0.parse::<Quantity>().ok());
        words.extend(
            size.filter(|it| !it.is_zero())
                .map(|it| format!("size={}", it.units())),
        );
        words.extend((mount.read_only == Some(true)).then(|| "ro".to_owned()));
        words.push("nodev".to_owned());
        options
            .tmpfs
            .insert(mounts::mount_path(&mount.mount_path), words.join(","));
    }
    Ok(())
}
