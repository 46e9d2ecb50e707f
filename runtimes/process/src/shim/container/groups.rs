//! /sys/fs/cgroup of a container on a node with control groups of version 1.
//!
//! Java and Go read their limits there, and Java ignores all if one hierarchy is missing. The
//! unified hierarchy of a hybrid node is left out, as runc does: it has no controllers, and programs
//! that find it look nowhere else.
//!
//! libcontainer has its own code for this, but it mounts every hierarchy writable.

use nix::mount::{MsFlags, mount};
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::plan::CgroupPlan;

/// Where hierarchies are mounted, on the node and in a container.
pub(super) const ROOT: &str = "/sys/fs/cgroup";

/// Whether the node has only version 2. libcontainer then mounts it.
pub(super) fn is_unified() -> bool {
    Path::new(ROOT).join("cgroup.controllers").exists()
}

/// Makes a directory that shows the caller's own group of each hierarchy.
pub(super) fn show(place: &Path, own: &CgroupPlan) -> io::Result<()> {
    fs::create_dir(place)?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("tmpfs"), place, Some("tmpfs"), flags, Some("mode=755"))?;
    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    for (controllers, path) in memberships.lines().filter_map(membership) {
        let Some(hierarchy) = mount_of(controllers) else {
            continue;
        };
        let joined = own.procs.iter().filter_map(|procs| procs.parent());
        let mut joined = joined.filter(|group| group.starts_with(&hierarchy));
        let group = joined.next().map_or(hierarchy.join(path), Path::to_owned);
        // A node that is itself a container has its own group as the root.
        let group = if group.is_dir() { group } else { hierarchy };
        let (at, none) = (place.join(controllers), None::<&str>);
        fs::create_dir(&at)?;
        mount(Some(&group), &at, none, MsFlags::MS_BIND, none)?;
        // `cpu,cpuacct` is also found as `cpu` and as `cpuacct`.
        for part in controllers.split(',').filter(|part| *part != controllers) {
            symlink(controllers, place.join(part))?;
        }
    }
    Ok(())
}

/// A line of /proc/PID/cgroup (cgroups(7)): the controllers or the name of a hierarchy of version 1,
/// and a relative path.
fn membership(line: &str) -> Option<(&str, &str)> {
    let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
    let controllers = controllers.trim_start_matches("name=");
    (!controllers.is_empty()).then_some((controllers, path.trim_start_matches('/')))
}

fn mount_of(controllers: &str) -> Option<PathBuf> {
    let names = std::iter::once(controllers).chain(controllers.split(','));
    let mut mounts = names.filter_map(|name| Path::new(ROOT).join(name).canonicalize().ok());
    mounts.find(|mount| mount.join("cgroup.procs").exists())
}
