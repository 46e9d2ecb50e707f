//! The claims of a pod. Each is a symbolic link among the pod's volumes, so removing the pod never
//! touches the data, and the links on the disk say which volumes are in use.
//!
//! Claims and volumes come with the assignment and are in the ledger: no server is needed here.

use super::local::LocalVolumes;
use super::ownership::{self, GroupMay};
use super::{Problem, VolumeError, disk, host_path, plugin};
use crate::environment::{ConfigError, Facts};
use crate::metrics::Operation;
use crate::references::References;
use k8s_openapi::api::core::v1::{Container, PersistentVolume, PersistentVolumeClaim, Pod, Volume};
use pontoon_runtime::Mount;
use pontoon_types::volume::{self, local};
use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};

/// Makes the volume of each claim ready, and links it in `directory`. Idempotent.
pub(crate) fn attach(
    directory: &Path,
    facts: &Facts<'_>,
    own: &LocalVolumes,
) -> Result<(), VolumeError> {
    volume::claims_of(facts.pod).try_for_each(|(source, claim)| {
        let operation = Operation::begin();
        let attached = attach_one(directory, facts, own, source, &claim);
        match plugin::of(facts.pod, facts.references, source) {
            // These are counted where they are mounted.
            plugin::CSI | plugin::NFS => {}
            other => operation.end_of_mount(other, &attached),
        }
        attached.map_err(|problem| VolumeError {
            volume: source.name.clone(),
            message: problem.to_string(),
        })
    })
}

/// Whether the volume is a link to data that lies elsewhere.
pub(crate) fn is_linked(source: &Volume) -> bool {
    source.persistent_volume_claim.is_some() || source.ephemeral.is_some() || source.csi.is_some()
}

pub(crate) fn is_read_only(source: &Volume) -> bool {
    source
        .persistent_volume_claim
        .as_ref()
        .is_some_and(|claim| claim.read_only == Some(true))
        || source
            .csi
            .as_ref()
            .is_some_and(|inline| inline.read_only == Some(true))
}

/// The `volumeDevices` of a container.
pub(super) fn devices(
    directory: &Path,
    pod: &Pod,
    container: &Container,
) -> Result<Vec<Mount>, ConfigError> {
    let device_of = |name: &str| {
        let path = fs::read_link(directory.join(name)).ok()?;
        (path.starts_with("/dev") && path.metadata().ok()?.file_type().is_block_device())
            .then_some(path)
    };
    let misplaced = |name: &str, mode: &str, list: &str| ConfigError {
        message: format!("volume {name:?} has volumeMode {mode}: name it in {list}"),
    };
    let mut devices = Vec::new();
    for (source, _) in volume::claims_of(pod) {
        let name = &source.name;
        if container
            .volume_mounts
            .iter()
            .flatten()
            .any(|it| it.name == *name)
            && device_of(name).is_some()
        {
            return Err(misplaced(name, "Block", "volumeDevices"));
        }
        for device in container
            .volume_devices
            .iter()
            .flatten()
            .filter(|it| it.name == *name)
        {
            devices.push(Mount {
                host_path: device_of(name)
                    .ok_or_else(|| misplaced(name, "Filesystem", "volumeMounts"))?,
                container_path: PathBuf::from(&device.device_path),
                read_only: is_read_only(source),
            });
        }
    }
    Ok(devices)
}

/// Where the claims of all pods lead.
pub(super) fn links(pods: &Path) -> io::Result<Vec<PathBuf>> {
    let mut targets = Vec::new();
    for pod in entries(pods)? {
        targets.extend(links_in(&pod.join("volumes"))?);
    }
    Ok(targets)
}

fn links_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(entries(directory)?
        .iter()
        .filter_map(|entry| fs::read_link(entry).ok())
        .collect())
}

/// What is in a directory, which need not exist.
pub(crate) fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed?.map(|entry| Ok(entry?.path())).collect(),
    }
}

fn attach_one(
    directory: &Path,
    facts: &Facts<'_>,
    own: &LocalVolumes,
    source: &Volume,
    claim: &str,
) -> Result<(), Problem> {
    let refused = |why: &str| Problem::Words(format!("persistentvolumeclaim {claim:?} {why}"));
    let (found, volume) = bound(facts.pod, facts.references, source, claim).map_err(refused)?;
    let name = volume.metadata.name.as_deref().unwrap_or("");
    let spec = volume.spec.clone().unwrap_or_default();
    let has_driver = spec
        .csi
        .as_ref()
        .is_some_and(|it| it.driver != local::DRIVER);
    if has_driver || (spec.nfs.is_some() && spec.volume_mode.as_deref() != Some("Block")) {
        // `csi` or `nfs` has mounted and linked it.
        return Ok(());
    }
    let link = directory.join(&source.name);
    if spec.volume_mode.as_deref() == Some("Block") {
        return Err(refused("has volumeMode Block, which needs a CSI driver"));
    }
    // It stays locked until the link is there.
    let home = local::is_local(volume)
        .then(|| own.open(name))
        .transpose()
        .map_err(disk(name))?;
    if let Some(home) = &home {
        own.admit(home, found).map_err(disk(name))?;
    }
    let path = match (&home, &spec.host_path, &spec.local) {
        (Some(home), ..) => home.attach().map_err(disk(name))?,
        (_, Some(source), _) => host_path(source).map(|()| PathBuf::from(&source.path))?,
        (.., Some(source)) => PathBuf::from(&source.path),
        _ => {
            return Err(refused(
                "has a kind of volume that this node does not support: it knows csi, nfs, local and hostPath",
            ));
        }
    };
    if !path.is_absolute() || (spec.host_path.is_none() && !path.is_dir()) {
        return Err(refused(&format!(
            "needs the directory {}, which this node lacks",
            path.display()
        )));
    }
    if link.is_symlink() {
        return Ok(());
    }
    if found.metadata.deletion_timestamp.is_some() {
        return Err(refused("is being deleted"));
    }
    let is_shared = own.is_used(&path).map_err(disk(name))?;
    let is_exclusive = spec
        .access_modes
        .iter()
        .flatten()
        .any(|mode| mode == "ReadWriteOncePod");
    if is_shared && is_exclusive && !links_in(directory).map_err(disk(name))?.contains(&path) {
        return Err(refused("is ReadWriteOncePod and another pod uses it"));
    }
    // Kubelet too leaves the owners of a hostPath alone, and those of a volume that is in use.
    if spec.host_path.is_none() && !is_shared && !is_read_only(source) {
        give_to_group(&path, facts.pod).map_err(disk(name))?;
    }
    fs::create_dir_all(directory)
        .and_then(|()| symlink(&path, &link))
        .map_err(disk(name))
}

/// A claim and its volume, if each names the other.
pub(crate) fn bound<'a>(
    pod: &Pod,
    references: &'a References,
    source: &Volume,
    claim: &str,
) -> Result<(&'a PersistentVolumeClaim, &'a PersistentVolume), &'static str> {
    let claim = references.claims.get(claim).ok_or("not found")?;
    if source.ephemeral.is_some() && !volume::is_made_for(claim, pod) {
        return Err("was not made for this pod");
    }
    let volume = volume::bound_volume(claim).and_then(|name| references.volumes.get(name));
    let volume = volume.filter(|volume| {
        let named = volume
            .spec
            .as_ref()
            .and_then(|spec| spec.claim_ref.as_ref());
        named.is_some_and(|named| named.uid == claim.metadata.uid)
    });
    Ok((claim, volume.ok_or("is not bound")?))
}

/// Gives a volume to the pod's `fsGroup`, as its `fsGroupChangePolicy` says.
pub(crate) fn give_to_group(path: &Path, pod: &Pod) -> io::Result<()> {
    let security = pod
        .spec
        .as_ref()
        .and_then(|spec| spec.security_context.as_ref());
    let Some(group) = security.and_then(|it| u32::try_from(it.fs_group?).ok()) else {
        return Ok(());
    };
    let policy = security.and_then(|it| it.fs_group_change_policy.as_deref());
    let root = fs::metadata(path)?;
    let matches = root.gid() == group && GroupMay::Write.mode(root.mode(), true) == root.mode();
    if matches && policy == Some("OnRootMismatch") {
        return Ok(());
    }
    ownership::give(&path.canonicalize()?, group, GroupMay::Write)
}
