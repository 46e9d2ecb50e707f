//! A driver on this node. The specification makes each call idempotent.

use crate::call::{CallError, call};
use crate::limits::{REGISTRATION_CALL_TIMEOUT, VOLUME_CALL_TIMEOUT};
use crate::messages::node_service_capability::rpc::Type as Ability;
use crate::messages::volume_capability::{
    AccessMode, AccessType, BlockVolume, MountVolume, access_mode::Mode,
};
use crate::messages::{self, NodeGetCapabilitiesResponse, NodeGetInfoResponse, PluginInfo};
use crate::notes::{Grant, Registration};
use prost::Message;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// A driver that has introduced itself.
#[derive(Debug)]
pub struct Plugin {
    /// What it says of the node.
    pub registration: Registration,
    endpoint: PathBuf,
    abilities: Vec<Ability>,
}

/// What a socket in `plugins_registry` says of its plugin.
#[derive(Debug)]
#[non_exhaustive]
pub struct Introduction {
    /// Such as `CSIPlugin`.
    pub kind: String,
    /// The driver's name.
    pub name: String,
    /// The driver's own socket.
    pub endpoint: PathBuf,
    /// The versions of its protocol.
    pub versions: Vec<String>,
}

/// Where a volume is mounted for one pod.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PodMount {
    /// The driver's name for the volume.
    pub handle: String,
    /// The directory that all pods of the node share, if the volume is staged.
    pub staging: Option<PathBuf>,
    /// The pod's own directory or device file.
    pub target: PathBuf,
}

/// How a pod uses a volume.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// As a device, without a file system.
    pub block: bool,
    /// The pod's `fsGroup`.
    pub group: Option<i64>,
    /// Without writing.
    pub read_only: bool,
}

/// Tells the owner of a registration socket that its driver is accepted, or why it is not.
pub async fn answer_registration(socket: &Path, refusal: Option<&str>) {
    let status = messages::RegistrationStatus {
        plugin_registered: refusal.is_none(),
        error: refusal.unwrap_or_default().to_owned(),
    };
    let path = "/pluginregistration.Registration/NotifyRegistrationStatus";
    // A registrar that is refused exits without an answer.
    let _ = call::<()>(socket, path, REGISTRATION_CALL_TIMEOUT, status).await;
}

async fn ask<A: Message + Default + 'static>(
    socket: &Path,
    path: &'static str,
) -> Result<A, String> {
    let answer = call(socket, path, REGISTRATION_CALL_TIMEOUT, ()).await;
    answer.map_err(|error| error.to_string())
}

impl Introduction {
    /// Asks a socket for it.
    ///
    /// # Errors
    /// Why it gives none, in words that begin with `GetInfo`.
    pub async fn of(socket: &Path) -> Result<Self, String> {
        let info: PluginInfo = ask(socket, "/pluginregistration.Registration/GetInfo").await?;
        Ok(Self {
            endpoint: match info.endpoint.trim_start_matches("unix://") {
                "" => socket.to_owned(),
                path => path.into(),
            },
            kind: info.r#type,
            name: info.name,
            versions: info.supported_versions,
        })
    }
}

impl Plugin {
    /// Asks a socket in `plugins_registry` for its driver, and the driver for the node.
    ///
    /// # Errors
    /// Why there is no usable driver, in words.
    pub async fn greet(socket: &Path) -> Result<Self, String> {
        Self::introduced(Introduction::of(socket).await?).await
    }

    /// The second half of [`Plugin::greet`], with its errors.
    pub async fn introduced(info: Introduction) -> Result<Self, String> {
        if info.kind != "CSIPlugin" {
            return Err(format!(
                "plugins of type {:?} cannot register here",
                info.kind
            ));
        }
        let (versions, endpoint) = (&info.versions, &info.endpoint);
        if !versions
            .iter()
            .any(|it| it.trim_start_matches('v').starts_with("1."))
        {
            return Err(format!(
                "the driver has CSI versions {versions:?}; the node needs 1.x"
            ));
        }
        let node: NodeGetInfoResponse = ask(endpoint, "/csi.v1.Node/NodeGetInfo").await?;
        let can: NodeGetCapabilitiesResponse =
            ask(endpoint, "/csi.v1.Node/NodeGetCapabilities").await?;
        Ok(Self {
            endpoint: endpoint.to_owned(),
            abilities: can
                .capabilities
                .iter()
                .filter_map(|it| Some(it.rpc?.r#type()))
                .collect(),
            registration: Registration {
                name: info.name,
                node_id: node.node_id,
                max_volumes: i32::try_from(node.max_volumes_per_node)
                    .ok()
                    .filter(|count| *count > 0),
                topology: node.accessible_topology.unwrap_or_default().segments,
            },
        })
    }

    /// Whether persistent volumes are staged before they are published.
    #[must_use]
    pub fn stages(&self) -> bool {
        self.abilities.contains(&Ability::StageUnstageVolume)
    }

    /// Whether the driver sees to `fsGroup` itself.
    #[must_use]
    pub fn sets_group(&self) -> bool {
        self.abilities.contains(&Ability::VolumeMountGroup)
    }

    /// Makes a volume ready for the node.
    pub async fn stage(
        &self,
        place: &PodMount,
        usage: Usage,
        grant: &Grant,
    ) -> Result<(), CallError> {
        let request = messages::NodeStageVolumeRequest {
            volume_id: place.handle.clone(),
            publish_context: grant.attachment.clone().unwrap_or_default(),
            staging_target_path: place.staging_text(),
            volume_capability: Some(self.capability(usage, grant)),
            secrets: grant.stage_secrets.clone(),
            volume_context: grant.attributes.clone(),
        };
        self.order("/csi.v1.Node/NodeStageVolume", request).await
    }

    /// Mounts a volume for a pod.
    pub async fn publish(
        &self,
        place: &PodMount,
        usage: Usage,
        grant: &Grant,
    ) -> Result<(), CallError> {
        let mut volume_context = grant.attributes.clone();
        volume_context.extend(grant.pod_attributes.clone());
        let request = messages::NodePublishVolumeRequest {
            volume_id: place.handle.clone(),
            publish_context: grant.attachment.clone().unwrap_or_default(),
            staging_target_path: place.staging_text(),
            target_path: place.target.display().to_string(),
            volume_capability: Some(self.capability(usage, grant)),
            readonly: usage.read_only,
            secrets: grant.publish_secrets.clone(),
            volume_context,
        };
        self.order("/csi.v1.Node/NodePublishVolume", request).await
    }

    /// Grows a published volume, if the driver has anything to do for that on nodes.
    pub async fn expand(
        &self,
        place: &PodMount,
        usage: Usage,
        grant: &Grant,
        bytes: i64,
    ) -> Result<(), CallError> {
        if !self.abilities.contains(&Ability::ExpandVolume) {
            return Ok(());
        }
        let request = messages::NodeExpandVolumeRequest {
            volume_id: place.handle.clone(),
            volume_path: place.target.display().to_string(),
            capacity_range: Some(messages::CapacityRange {
                required_bytes: bytes,
            }),
            staging_target_path: place.staging_text(),
            volume_capability: Some(self.capability(usage, grant)),
            secrets: grant.expand_secrets.clone(),
        };
        self.order("/csi.v1.Node/NodeExpandVolume", request).await
    }

    /// Undoes [`Plugin::publish`]. A volume that the driver does not know is no error.
    pub async fn unpublish(&self, place: &PodMount) -> Result<(), CallError> {
        let request = messages::NodeUnpublishVolumeRequest {
            volume_id: place.handle.clone(),
            target_path: place.target.display().to_string(),
        };
        self.order("/csi.v1.Node/NodeUnpublishVolume", request)
            .await
            .or_else(CallError::unless_not_found)
    }

    /// Undoes [`Plugin::stage`]. A volume that the driver does not know is no error.
    pub async fn unstage(&self, place: &PodMount) -> Result<(), CallError> {
        let request = messages::NodeUnstageVolumeRequest {
            volume_id: place.handle.clone(),
            staging_target_path: place.staging_text(),
        };
        self.order("/csi.v1.Node/NodeUnstageVolume", request)
            .await
            .or_else(CallError::unless_not_found)
    }

    async fn order(
        &self,
        path: &'static str,
        request: impl Message + 'static,
    ) -> Result<(), CallError> {
        call(&self.endpoint, path, VOLUME_CALL_TIMEOUT, request).await
    }

    fn capability(&self, usage: Usage, grant: &Grant) -> messages::VolumeCapability {
        let mode = match grant.access_mode.as_str() {
            "ReadOnlyMany" => Mode::MultiNodeReaderOnly,
            "ReadWriteMany" => Mode::MultiNodeMultiWriter,
            _ if !self.abilities.contains(&Ability::SingleNodeMultiWriter) => {
                Mode::SingleNodeWriter
            }
            "ReadWriteOncePod" => Mode::SingleNodeSingleWriter,
            _ => Mode::SingleNodeMultiWriter,
        };
        let group = usage.group.filter(|_| self.sets_group());
        let access = if usage.block {
            AccessType::Block(BlockVolume {})
        } else {
            AccessType::Mount(MountVolume {
                fs_type: grant.fs_type.clone(),
                mount_flags: grant.mount_options.clone(),
                volume_mount_group: group.map(|group| group.to_string()).unwrap_or_default(),
            })
        };
        messages::VolumeCapability {
            access_type: Some(access),
            access_mode: Some(AccessMode { mode: mode.into() }),
        }
    }
}

impl PodMount {
    fn staging_text(&self) -> String {
        self.staging
            .as_ref()
            .map(|path| path.display().to_string())
            .unwrap_or_default()
    }
}
