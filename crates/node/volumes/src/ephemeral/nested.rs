//! Places in a volume where other volumes are mounted. A container cannot make them in a volume
//! that it only reads, so they are made before, as kubelet does.

use super::Payload;
use crate::mounts::{has_sub_path, is_made, mount_path, volume_mounts};
use k8s_openapi::api::core::v1::{Pod, VolumeMount};
use pontoon_lifecycle::internal::{containers, volumes};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Paths below the volume's root, and whether a file is mounted there.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct MountPoints(BTreeMap<PathBuf, bool>);

/// Finds the mounts of any container that lie inside this volume.
pub(super) fn mount_points(pod: &Pod, volume: &str) -> MountPoints {
    let mut found = MountPoints::default();
    for container in containers(pod) {
        let own = volume_mounts(container).filter(|mount| mount.name == volume);
        for outer in own.filter(|mount| !has_sub_path(mount)) {
            for inner in volume_mounts(container) {
                let path = mount_path(&inner.mount_path);
                let below = path.strip_prefix(mount_path(&outer.mount_path));
                if let Some(below) = below.ok().filter(|it| !it.as_os_str().is_empty()) {
                    let is_file = has_sub_path(inner) && is_of_files(pod, inner);
                    found.0.insert(below.to_owned(), is_file);
                }
            }
        }
    }
    found
}

/// Whether a part of the volume is a file: one key of a ConfigMap or Secret.
fn is_of_files(pod: &Pod, mount: &VolumeMount) -> bool {
    volumes(pod).any(|volume| volume.name == mount.name && is_made(volume))
}

impl MountPoints {
    /// Makes those that are missing in a volume of these files.
    pub(super) fn make(&self, root: &Path, payload: &Payload) -> io::Result<()> {
        for (below, is_file) in &self.0 {
            let path = root.join(below);
            // One that lies inside another nested volume is made there when it is mounted.
            let covered = below
                .ancestors()
                .skip(1)
                .any(|outer| self.0.contains_key(outer));
            // The volume's own names are links, and what they lead to is replaced with each
            // version.
            let first = below.components().next();
            let taken = payload.keys().any(|name| name.components().next() == first);
            if covered || taken || fs::symlink_metadata(&path).is_ok() {
                continue;
            }
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent)?;
            }
            if *is_file {
                File::create_new(&path)?;
            } else {
                fs::create_dir(&path)?;
            }
        }
        Ok(())
    }
}
