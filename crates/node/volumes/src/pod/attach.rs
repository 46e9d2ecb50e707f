//! Links the claims of a pod to their data on this node.

use crate::claims::{
    IN_EXCLUSIVE_USE, bound, give_to_group, is_read_only, is_replicated, links_in,
};
use crate::csi::paths;
use crate::disks::{self, Disk, holders};
use crate::ephemeral::host_path;
use crate::error::{Problem, VolumeError, disk, of_volume};
use crate::local::process::NotServed;
use crate::metrics::Operation;
use crate::plugin;
use crate::storage::Storage;
use k8s_openapi::api::core::v1::{
    LocalVolumeSource, PersistentVolumeClaim, PersistentVolumeSpec, Volume,
};
use pontoon_lifecycle::internal::Facts;
use pontoon_types::internal::suggest;
use pontoon_types::internal::volume_annotations::{self, ENFORCED_SIZE};
use pontoon_types::volume::{self, local};
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// Makes the volume of each claim ready, and links it in `directory`. Idempotent.
pub(super) fn attach(
    directory: &Path,
    facts: &Facts<'_>,
    storage: &Storage,
    not_enforced: &dyn Fn(String),
    staying: &dyn Fn(&str) -> Option<String>,
) -> Result<(), VolumeError> {
    volume::claims_of(facts.pod).try_for_each(|(source, claim)| {
        let operation = Operation::begin();
        let attached = attach_one(
            directory,
            facts,
            storage,
            not_enforced,
            staying,
            source,
            &claim,
        );
        match plugin::of(facts.pod, facts.references, source) {
            // These are counted where they are mounted.
            plugin::CSI | plugin::NFS => {}
            other => operation.end_of_mount(other, &attached),
        }
        attached.map_err(of_volume(&source.name))
    })
}

fn attach_one(
    directory: &Path,
    facts: &Facts<'_>,
    storage: &Storage,
    not_enforced: &dyn Fn(String),
    staying: &dyn Fn(&str) -> Option<String>,
    source: &Volume,
    claim: &str,
) -> Result<(), Problem> {
    let own = &storage.local;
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
    let is_raw = spec.volume_mode.as_deref() == Some("Block");
    if is_raw && spec.local.is_none() {
        return Err(refused(
            "has volumeMode Block, which needs a CSI driver or a volume of the kind local",
        ));
    }
    if local::is_local(volume)
        && !is_replicated(volume)
        && own.was_replicated(name)
        && own.check_served(name).is_err()
    {
        let namespace = found.metadata.namespace.as_deref().unwrap_or("");
        return Err(refused(&format!(
            "has replicas that the cluster does not know, as after its restore. Next: run `{command}`",
            command = suggest!("pontoon volume replicate {} -n {}", claim, namespace)
        )));
    }
    if local::is_local(volume) && link.is_symlink() && own.is_replica(name) {
        // The start of each container mounts it. The pod's other volumes must not wait for it.
        return Ok(());
    }
    // It stays locked until the link is there.
    let home = local::is_local(volume)
        .then(|| own.open(name))
        .transpose()
        .map_err(disk(name))?;
    if let Some(home) = &home {
        own.admit(home, found).map_err(disk(name))?;
        if own.must_be_replica(name, volume) && !home.is_replica() && !link.is_symlink() {
            return Err(disk(name)(NotServed::NotConverted.into()));
        }
        own.drop_conversion(name, home).map_err(disk(name))?;
        own.reserve_again(home).map_err(disk(name))?;
        let size = enforced_size(found);
        if size.is_none() {
            home.set_size_error(None);
        }
        if let Some(bytes) = size.filter(|_| !link.is_symlink())
            && let Some(why) = own
                .enforce_size(
                    name,
                    home,
                    bytes,
                    staying(name).as_deref(),
                    crate::moves::copy,
                )
                .map_err(disk(name))?
        {
            home.set_size_error(Some(&why));
            not_enforced(format!("the PVC {claim} did not get its size: {why}"));
        }
    }
    // A disk too stays locked until the link is there.
    let (path, _disk) = match (&home, &spec.host_path, &spec.local) {
        (Some(home), ..) => (home.attach().map_err(disk(name))?, None),
        (_, Some(source), _) => host_path(source).map(|()| (PathBuf::from(&source.path), None))?,
        (.., Some(place)) => {
            local_path(storage, name, &spec, place, source, directory).map_err(disk(name))?
        }
        _ => {
            return Err(refused(
                "has a kind of volume that this node does not support: it knows csi, nfs, local and hostPath",
            ));
        }
    };
    if !path.is_absolute() || (spec.host_path.is_none() && !is_raw && !path.is_dir()) {
        return Err(refused(&format!(
            "needs the directory or disk {}, which this node lacks",
            path.display()
        )));
    }
    if link.is_symlink() {
        if spec.local.is_some() {
            // A disk may have another name after a reboot.
            paths::link(&path, &link).map_err(disk(name))?;
        }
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
        return Err(Problem::Words(IN_EXCLUSIVE_USE.to_owned()));
    }
    // Kubelet too leaves the owners of a hostPath alone, and those of a volume that is in use.
    if spec.host_path.is_none() && !is_raw && !is_shared && !is_read_only(source) {
        give_to_group(&path, facts.pod).map_err(disk(name))?;
    }
    fs::create_dir_all(directory)
        .and_then(|()| symlink(&path, &link))
        .map_err(disk(name))
}

/// What a pod gets of a `local` PersistentVolume: a raw device, a directory, or a mounted disk.
fn local_path(
    storage: &Storage,
    name: &str,
    spec: &PersistentVolumeSpec,
    place: &LocalVolumeSource,
    source: &Volume,
    directory: &Path,
) -> io::Result<(PathBuf, Option<Disk>)> {
    let path = Path::new(&place.path);
    let is_raw = spec.volume_mode.as_deref() == Some("Block");
    let is_disk = is_raw || (path.is_absolute() && disks::is_device(path));
    if !is_disk {
        return Ok((path.to_owned(), None));
    }
    let device = paths::device(path)?;
    let locked = Disk::open(&storage.config.directory, &device)?;
    locked.check_free_for(&storage.config.directory, name)?;
    if is_raw {
        holders::record(directory, name, path)?;
        return Ok((device, Some(locked)));
    }
    let fs_type = place.fs_type.as_deref().filter(|it| !it.is_empty());
    let options = spec.mount_options.as_deref().unwrap_or_default();
    let mut flags = options.iter().flat_map(|it| it.split(','));
    let format_ban = if directory.join(&source.name).is_symlink() {
        Some("this pod had one: check that local.path still names the same disk")
    } else if is_read_only(source) || flags.any(|it| it == "ro") {
        Some("is read-only")
    } else if storage.local.is_used(&device)? {
        Some("is in use as a raw device")
    } else {
        None
    };
    let point = locked.mount(fs_type, options, format_ban)?;
    holders::record(directory, name, path)?;
    Ok((point, Some(locked)))
}

/// Quotas count the request, so the annotation cannot ask for more.
fn enforced_size(claim: &PersistentVolumeClaim) -> Option<u64> {
    let bytes = volume_annotations::bytes(volume::annotation(&claim.metadata, ENFORCED_SIZE)?)?;
    Some(bytes.min(volume::requested(claim).units().unsigned_abs()))
}
