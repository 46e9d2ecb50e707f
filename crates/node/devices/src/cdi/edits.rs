//! From `containerEdits` to what a runtime is asked for.

use super::files::{BindMount, DeviceNode};
use pontoon_runtime::{Capabilities, ContainerSpec, Hook, Protection, RunAs, StartOptions};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// The image that stands for the node's own files.
const HOST: &str = "host";

/// What a device, or a file of devices, asks of a container.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Edits {
    env: Option<Vec<String>>,
    device_nodes: Option<Vec<DeviceNode>>,
    mounts: Option<Vec<BindMount>>,
    hooks: Option<Vec<Hook>>,
    additional_gids: Option<Vec<u32>>,
    /// Such as `intelRdt` and `netDevices`.
    #[serde(flatten)]
    others: BTreeMap<String, Option<IgnoredAny>>,
}

/// A container that is being edited.
pub(super) struct Target<'a> {
    pub(super) spec: &'a mut ContainerSpec,
    pub(super) options: &'a mut StartOptions,
    /// Why it cannot have [`pontoon_runtime::DeviceEdits`].
    pub(super) obstacle: Option<&'a str>,
}

impl Edits {
    /// Its variables stand over the pod's. A mount that the container has already stays, and the
    /// caller sorts all mounts afterwards.
    ///
    /// # Errors
    /// A sentence, for an edit that is wrong or that this container cannot get.
    pub fn apply(
        self,
        spec: &mut ContainerSpec,
        options: &mut StartOptions,
        runtime: &Capabilities,
    ) -> Result<(), String> {
        if let Some((field, _)) = self.others.iter().find(|(_, it)| it.is_some()) {
            return Err(format!("containerEdits.{field} is not supported"));
        }
        for entry in self.env.into_iter().flatten() {
            let parts = entry.split_once('=').filter(|(name, _)| !name.is_empty());
            let (name, value) = parts.ok_or("an entry of env is not NAME=VALUE")?;
            spec.env.push((name.to_owned(), value.to_owned()));
        }
        // The specification leaves out root's group.
        for group in self
            .additional_gids
            .into_iter()
            .flatten()
            .filter(|it| *it != 0)
        {
            let uid = if spec.image == HOST {
                rustix::process::geteuid().as_raw()
            } else {
                RunAs::IMAGE_USER
            };
            let unnamed = RunAs {
                uid,
                gid: None,
                groups: Vec::new(),
                strict: false,
            };
            spec.run_as.get_or_insert(unnamed).groups.push(group);
        }
        let obstacle = if spec.image == HOST {
            Some("the container has image: host")
        } else if options.own_users {
            Some("the pod has hostUsers: false")
        } else {
            runtime.enforces(Protection::DeviceEdits).err()
        };
        for hook in self.hooks.into_iter().flatten() {
            if let Some(why) = obstacle.or(hook
                .path
                .is_relative()
                .then_some("its path is not absolute"))
            {
                return Err(format!("hook {} cannot run: {why}", hook.path.display()));
            }
            options.edits.hooks.push(hook);
        }
        let mut target = Target {
            spec,
            options,
            obstacle,
        };
        for it in self.mounts.into_iter().flatten() {
            it.apply(&mut target)
                .map_err(|why| format!("mount at {}: {why}", it.container_path.display()))?;
        }
        for it in self.device_nodes.into_iter().flatten() {
            it.apply(&mut target)
                .map_err(|why| format!("device node {}: {why}", it.path.display()))?;
        }
        Ok(())
    }
}
