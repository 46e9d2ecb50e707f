//! The sources of volumes whose drivers are, or were, a part of Kubernetes. Pontoon runs none of
//! them, so it checks only that they have their required fields.

use crate::validation::{FieldError, Path};

/// Takes a `Volume` or a `PersistentVolumeSpec`: their sources have the same fields in other types.
macro_rules! required {
    ($volume:ident, $path:ident, $errors:ident) => {
        $crate::kinds::in_tree::required!($volume, $path, $errors, it;
            gce_persistent_disk: it.pd_name.is_empty() => "persistentDisk.pdName",
            aws_elastic_block_store: it.volume_id.is_empty() => "awsElasticBlockStore.volumeID",
            iscsi: it.target_portal.is_empty() => "iscsi.targetPortal",
            iscsi: it.iqn.is_empty() => "iscsi.iqn",
            glusterfs: it.endpoints.is_empty() => "glusterfs.endpoints",
            glusterfs: it.path.is_empty() => "glusterfs.path",
            flocker: it.dataset_name.is_none() && it.dataset_uuid.is_none() => "flocker",
            rbd: it.monitors.is_empty() => "rbd.monitors",
            rbd: it.image.is_empty() => "rbd.image",
            cinder: it.volume_id.is_empty() => "cinder.volumeID",
            cephfs: it.monitors.is_empty() => "cephfs.monitors",
            quobyte: it.registry.is_empty() => "quobyte.registry",
            quobyte: it.volume.is_empty() => "quobyte.volume",
            fc: it.target_wwns.is_none() && it.wwids.is_none() => "fc.targetWWNs",
            flex_volume: it.driver.is_empty() => "flexVolume.driver",
            azure_file: it.secret_name.is_empty() => "azureFile.secretName",
            azure_file: it.share_name.is_empty() => "azureFile.shareName",
            vsphere_volume: it.volume_path.is_empty() => "vsphereVolume.volumePath",
            photon_persistent_disk: it.pd_id.is_empty() => "photonPersistentDisk.pdID",
            portworx_volume: it.volume_id.is_empty() => "portworxVolume.volumeID",
            azure_disk: it.disk_name.is_empty() => "azureDisk.diskName",
            azure_disk: it.disk_uri.is_empty() => "azureDisk.diskURI",
            storageos: it.volume_name.is_none() => "storageos.volumeName",
            scale_io: it.gateway.is_empty() => "scaleIO.gateway",
            scale_io: it.system.is_empty() => "scaleIO.system",
            scale_io: it.volume_name.is_none() => "scaleIO.volumeName",
        )
    };
    ($volume:ident, $path:ident, $errors:ident, $it:ident; $($source:ident: $lacks:expr => $field:literal,)+) => {
        for (lacks, field) in [$(($volume.$source.as_ref().is_some_and(|$it| $lacks), $field)),+] {
            if lacks {
                $errors.push($crate::FieldError::required(&$path.child(field), ""));
            }
        }
    };
}
pub(super) use required;

/// Whether the error is about what is inside this source of the volume at `path`.
pub(super) fn is_inside(error: &FieldError, source: &str, path: &Path<'_>) -> bool {
    // Kubernetes has two spellings of these.
    let source = match source {
        "gcePersistentDisk" => "persistentDisk",
        "cephFS" => "cephfs",
        other => other,
    };
    error.field.starts_with(&path.child(source).to_string())
}
