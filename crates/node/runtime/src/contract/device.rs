//! Devices of the node that a container may open without being privileged.

use nix::sys::stat::{major, minor};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use super::spec::{ContainerSpec, Mount};

/// A device, in the terms of the kernel's device controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Device {
    /// `c` for a character device, `b` for a block device.
    pub kind: char,
    /// Its major number.
    pub major: u64,
    /// Its minor number.
    pub minor: u64,
    /// `r` or `rw`.
    pub access: &'static str,
}

impl ContainerSpec {
    /// The devices that the container may open beside the usual ones: each mount of one device
    /// file in the node's /dev.
    pub fn devices(&self) -> Vec<Device> {
        self.mounts.iter().filter_map(Device::of).collect()
    }
}

impl Device {
    /// The device that a mount gives, if any.
    pub fn of(mount: &Mount) -> Option<Self> {
        // A pod can make device files and links in its volumes, and mount them by `subPath`. They
        // must not give it a device.
        if !mount.host_path.starts_with("/dev") || mount.host_path.starts_with("/dev/shm") {
            return None;
        }
        let file = fs::metadata(&mount.host_path).ok()?;
        let kind = match file.file_type() {
            kind if kind.is_char_device() => 'c',
            kind if kind.is_block_device() => 'b',
            _ => return None,
        };
        Some(Self {
            kind,
            major: major(file.rdev()),
            minor: minor(file.rdev()),
            access: if mount.read_only { "r" } else { "rw" },
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::path::PathBuf;

    #[test]
    fn only_a_device_file_of_the_node_gives_a_device() {
        let of = |host_path: PathBuf| {
            Device::of(&Mount {
                host_path,
                container_path: "/inside".into(),
                read_only: true,
            })
        };
        let null = of("/dev/null".into()).unwrap();
        assert_eq!(
            (null.kind, null.major, null.minor, null.access),
            ('c', 1, 3, "r")
        );
        assert_eq!(of("/dev".into()), None);
        let volume = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/dev/null", volume.path().join("link")).unwrap();
        assert_eq!(of(volume.path().join("link")), None);
    }
}
