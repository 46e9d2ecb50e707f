//! The devices that a container has, and those that it may open.

use nix::sys::stat::{major, minor};
use oci_spec::runtime::{LinuxDevice, LinuxDeviceCgroup, LinuxDeviceType};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::ContainerSpec;

/// Parts of /dev that each container has of its own.
const OWN: [&str; 6] = ["console", "fd", "mqueue", "ptmx", "pts", "shm"];

/// The character devices that every container may open, by major and minor number (the kernel's
/// `devices.txt`): null, zero, full, random, urandom, tty, ptmx, and all pseudo-terminals.
const USUAL: [(i64, Option<i64>); 8] = [
    (1, Some(3)),
    (1, Some(5)),
    (1, Some(7)),
    (1, Some(8)),
    (1, Some(9)),
    (5, Some(0)),
    (5, Some(2)),
    (136, None),
];

/// The rules of a container's control group. The first is for all devices, and the others are
/// exceptions from it.
#[must_use]
pub fn rules(spec: &ContainerSpec) -> Vec<LinuxDeviceCgroup> {
    let rule = |kind, major, minor, access: &str| {
        let mut rule = LinuxDeviceCgroup::default();
        rule.set_allow(true)
            .set_typ(kind)
            .set_major(major)
            .set_minor(minor)
            .set_access(Some(access.to_owned()));
        rule
    };
    let mut all = rule(None, None, None, "rwm");
    if spec.privileges.privileged {
        return vec![all];
    }
    all.set_allow(false);
    let (character, block) = (Some(LinuxDeviceType::C), Some(LinuxDeviceType::B));
    // A program may make any device file, as it does when it unpacks an archive.
    let making = [character, block].map(|kind| rule(kind, None, None, "m"));
    let usual = USUAL.map(|(major, minor)| rule(character, Some(major), minor, "rwm"));
    let granted = spec.devices().into_iter().map(|device| {
        let kind = if device.kind == 'b' { block } else { character };
        let number = |number: u64| Some(number.cast_signed());
        rule(
            kind,
            number(device.major),
            number(device.minor),
            device.access,
        )
    });
    let rules = [all].into_iter().chain(making).chain(usual);
    rules.chain(granted).collect()
}

/// The file of a device in the node's /dev. `kind` is `c` or `b`.
#[must_use]
pub fn find(kind: &str, major: i64, minor: i64) -> Option<PathBuf> {
    let is_it =
        |it: &LinuxDevice| (it.typ().as_str(), it.major(), it.minor()) == (kind, major, minor);
    Some(of_node().into_iter().find(is_it)?.path().clone())
}

/// The node's devices, which a privileged container has.
pub(super) fn of_node() -> Vec<LinuxDevice> {
    below(Path::new("/dev"))
}

/// All device files below a directory. What vanishes meanwhile is left out.
fn below(directory: &Path) -> Vec<LinuxDevice> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let Ok(metadata) = entry.metadata() else {
            continue;
        };
        if directory == Path::new("/dev") && OWN.iter().any(|own| path.ends_with(own)) {
            continue;
        }
        let kind = match metadata.file_type() {
            kind if kind.is_char_device() => LinuxDeviceType::C,
            kind if kind.is_block_device() => LinuxDeviceType::B,
            kind if kind.is_dir() => {
                found.extend(below(&path));
                continue;
            }
            _ => continue,
        };
        let mut device = LinuxDevice::default();
        device
            .set_path(path)
            .set_typ(kind)
            .set_major(major(metadata.rdev()).cast_signed())
            .set_minor(minor(metadata.rdev()).cast_signed())
            .set_file_mode(Some(metadata.mode() & 0o7777))
            .set_uid(Some(metadata.uid()))
            .set_gid(Some(metadata.gid()));
        found.push(device);
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_nodes_devices_are_found_without_its_terminals() {
        let found = of_node();
        let null = found.iter().find(|one| one.path().ends_with("null"));
        let null = null.unwrap();
        assert_eq!(
            (null.typ(), null.major(), null.minor()),
            (LinuxDeviceType::C, 1, 3)
        );
        assert!(!found.iter().any(|one| one.path().starts_with("/dev/pts")));
    }
}
