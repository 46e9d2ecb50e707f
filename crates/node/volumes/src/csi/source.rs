//! The CSI volumes of a pod, and the paths that kubelet would give them. It is pure.

use crate::claims;
use k8s_openapi::api::core::v1::{Container, PersistentVolume, PersistentVolumeClaim, Volume};
use pontoon_csi::notes::PodVolume;
use pontoon_csi::{PodMount, Usage};
use pontoon_lifecycle::internal::{PodObjects, security, volumes};
use pontoon_types::volume::{self, local};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::path::{Path, PathBuf};

pub(super) struct Source<'a> {
    pub(super) owner: PodVolume,
    /// Its names in the pod, which may name a claim twice.
    pub(super) names: Vec<&'a str>,
    pub(super) driver: &'a str,
    pub(super) handle: String,
    pub(super) usage: Usage,
    /// `None` for an inline volume.
    pub(super) bound: Option<(&'a PersistentVolumeClaim, &'a PersistentVolume)>,
}

/// The directory with the targets of a pod.
pub(super) fn pod_directory(root: &Path, uid: &str) -> PathBuf {
    root.join("pods")
        .join(uid)
        .join("volumes/kubernetes.io~csi")
}

impl<'a> Source<'a> {
    pub(super) fn all(current: &'a PodObjects) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for source in volumes(&current.pod).filter_map(|it| Self::of(current, it)) {
            let is_same = |it: &&mut Self| it.handle == source.handle && it.name() == source.name();
            if let Some(first) = all.iter_mut().find(is_same) {
                first.names.extend(source.names);
                first.usage.read_only &= source.usage.read_only;
            } else {
                all.push(source);
            }
        }
        all
    }

    fn of(current: &'a PodObjects, volume: &'a Volume) -> Option<Self> {
        let pod = &*current.pod;
        let owner = PodVolume {
            namespace: pod.metadata.namespace.clone()?,
            pod: pod.metadata.name.clone()?,
            uid: pod.metadata.uid.clone()?,
            volume: volume.name.clone(),
        };
        let mut usage = Usage {
            block: false,
            group: security(pod).and_then(|it| it.fs_group),
            read_only: claims::is_read_only(volume),
        };
        let (driver, handle, bound) = if let Some(inline) = &volume.csi {
            let digest = Sha256::digest(format!("{}{}", owner.uid, volume.name));
            (&inline.driver, format!("csi-{}", hex::encode(digest)), None)
        } else {
            let claim = volume::claim_name(pod, volume)?;
            let (claim, found) = claims::bound(pod, &current.references, volume, &claim).ok()?;
            let spec = found.spec.as_ref()?;
            let source = spec.csi.as_ref().filter(|it| it.driver != local::DRIVER)?;
            usage.block = spec.volume_mode.as_deref() == Some("Block");
            usage.read_only |= source.read_only == Some(true);
            (
                &source.driver,
                source.volume_handle.clone(),
                Some((claim, found)),
            )
        };
        Some(Self {
            owner,
            names: vec![&volume.name],
            driver,
            handle,
            usage,
            bound,
        })
    }

    /// Whether a container has it as a mount or as a device.
    pub(super) fn is_used_by(&self, container: &Container) -> bool {
        let mounts = container.volume_mounts.iter().flatten().map(|it| &it.name);
        let devices = container.volume_devices.iter().flatten().map(|it| &it.name);
        mounts
            .chain(devices)
            .any(|name| self.names.contains(&name.as_str()))
    }

    fn name(&self) -> &str {
        let persistent = self
            .bound
            .and_then(|(_, volume)| volume.metadata.name.as_deref());
        persistent.unwrap_or(&self.owner.volume)
    }

    pub(super) fn place(&self, root: &Path) -> PodMount {
        let (shared, name, uid) = (
            root.join("plugins/kubernetes.io/csi"),
            self.name(),
            &self.owner.uid,
        );
        let home = shared.join(format!(
            "{}/{}",
            self.driver,
            hex::encode(Sha256::digest(&self.handle))
        ));
        let target = if self.usage.block {
            shared.join(format!("volumeDevices/publish/{name}/{uid}"))
        } else {
            pod_directory(root, uid).join(name).join("mount")
        };
        PodMount {
            handle: self.handle.clone(),
            staging: self.bound.map(|_| home.join("globalmount")),
            target,
        }
    }

    /// The content of `vol_data.json`.
    pub(super) fn description(&self, node: &str) -> Option<String> {
        let mode = if self.bound.is_some() {
            "Persistent"
        } else {
            "Ephemeral"
        };
        let description = json!({
            "specVolID": self.name(), "volumeHandle": self.handle, "driverName": self.driver,
            "nodeName": node, "volumeLifecycleMode": mode,
        });
        (!self.usage.block).then(|| description.to_string())
    }

    /// The size to which this node must grow the volume, if it has seen to `known` bytes.
    pub(super) fn growth(&self, known: i64) -> Option<i64> {
        let (claim, volume) = self.bound.filter(|_| !self.usage.read_only)?;
        let (status, bytes) = (claim.status.as_ref()?, volume::capacity(volume).units());
        let step = status
            .allocated_resource_statuses
            .as_ref()
            .and_then(|it| it.get("storage"));
        let is_due = match step.map(String::as_str) {
            Some(step) => matches!(step, "NodeResizePending" | "NodeResizeInProgress"),
            // Older resizers set only the condition.
            None if volume::granted(claim).units() < bytes => status
                .conditions
                .iter()
                .flatten()
                .any(|it| it.type_ == "FileSystemResizePending"),
            // Another node has finished the claim, but each node must follow.
            None => {
                let exempt = volume::annotation(
                    &claim.metadata,
                    "volume.kubernetes.io/node-expansion-not-required",
                );
                known < bytes
                    && exempt.is_none()
                    && status
                        .access_modes
                        .iter()
                        .flatten()
                        .any(|it| it == "ReadWriteMany")
            }
        };
        is_due.then_some(bytes)
    }
}
