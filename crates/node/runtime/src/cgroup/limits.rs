//! Limits as the interface files of both versions want them.

use crate::contract::spec::ResourceLimits;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::{Group, Hierarchy};

/// Length of the period over which a cpu quota is counted, in microseconds: the kernel's default.
const CPU_PERIOD_MICROS: u64 = 100_000;

/// Smallest cpu quota the kernel takes, in microseconds.
const CPU_QUOTA_MIN_MICROS: u64 = 1_000;

/// Shares for thousandths of a core: kubelet's MilliCPUToShares.
pub fn shares(millis: u64) -> u64 {
    (millis.saturating_mul(1024) / 1000).clamp(2, 262_144)
}

/// Weight for shares: kubelet's CPUSharesToCPUWeight (KEP-2254).
pub(super) fn weight(shares: u64) -> u64 {
    1 + (shares - 2) * 9999 / 262_142
}

/// The quota for thousandths of a core, in microseconds of the kernel's default period.
pub fn quota_micros(millis: u64) -> u64 {
    (millis.saturating_mul(CPU_PERIOD_MICROS) / 1000).max(CPU_QUOTA_MIN_MICROS)
}

/// Less than this is no amount of memory that somebody means.
const PLAUSIBLE_MEMORY_BYTES: u64 = 1 << 20;

/// A limit that is not in force.
#[derive(Debug)]
pub(super) struct Unenforced {
    pub(super) message: String,
    /// The node has such limits, and the kernel refused this one.
    pub(super) is_refused: bool,
}

/// Writes every limit asked for. `failures` are the groups that could not be made.
pub(super) fn write(
    group: &Group,
    bounds: &ResourceLimits,
    failures: &[(&Hierarchy, io::Error)],
) -> Vec<Unenforced> {
    let mut unenforced = Vec::new();
    let mut enforce =
        |what: String, controller: &str, write: &dyn Fn(bool, &Path) -> io::Result<()>| {
            let failure = failures
                .iter()
                .find(|it| it.0.controllers.contains(controller));
            let error = match (group.directory_of(controller), failure) {
                (Some((hierarchy, directory)), _) => write(hierarchy.unified, directory).err(),
                (None, Some((hierarchy, error))) => {
                    let message = format!("{}: {error}", hierarchy.mount.display());
                    Some(io::Error::new(error.kind(), message))
                }
                (None, None) => {
                    let message = format!("the node offers no {controller} cgroup");
                    Some(io::Error::new(ErrorKind::NotFound, message))
                }
            };
            unenforced.extend(error.map(|error| match error.kind() {
                ErrorKind::NotFound
                | ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem => Unenforced {
                    message: format!("{what} is not enforced: {error}"),
                    is_refused: false,
                },
                _ => Unenforced {
                    message: format!("the kernel refuses the {what}: {error}"),
                    is_refused: true,
                },
            }));
        };
    if let Some(bytes) = bounds.memory_limit_bytes {
        let hint = match bytes < PLAUSIBLE_MEMORY_BYTES {
            true => " (megabytes are `Mi`, and `m` is a thousandth)",
            false => "",
        };
        enforce(
            format!("memory limit of {bytes} bytes{hint}"),
            "memory",
            &|unified, directory| memory(unified, directory, bytes),
        );
    }
    if let Some(millis) = bounds.cpu_limit_millis {
        enforce(
            format!("cpu limit of {millis}m"),
            "cpu",
            &|unified, directory| {
                let quota = quota_micros(millis);
                if unified {
                    return fs::write(
                        directory.join("cpu.max"),
                        format!("{quota} {CPU_PERIOD_MICROS}"),
                    );
                }
                fs::write(
                    directory.join("cpu.cfs_period_us"),
                    CPU_PERIOD_MICROS.to_string(),
                )?;
                fs::write(directory.join("cpu.cfs_quota_us"), quota.to_string())
            },
        );
    }
    if let Some(millis) = bounds.cpu_request_millis {
        enforce(
            format!("cpu request of {millis}m"),
            "cpu",
            &|unified, directory| share(unified, directory, millis),
        );
    } else if let Some((hierarchy, directory)) = group.directory_of("cpu") {
        // The kernel's default would count as a request of a whole core. Nobody asked, so a
        // refusal is not told.
        let _ = share(hierarchy.unified, directory, 0);
    }
    if let Some(most) = bounds.pids_limit {
        enforce(
            format!("limit of {most} processes"),
            "pids",
            &|_, directory| fs::write(directory.join("pids.max"), most.to_string()),
        );
    }
    unenforced
}

/// An OOM kill takes the whole container and no other of its pod, as in Kubernetes on version 2.
pub(super) fn kill_together(container: &Group) {
    if let Some((hierarchy, directory)) = container.directory_of("memory")
        && hierarchy.unified
    {
        // A container that has just ended has no cgroup.
        if let Err(error) = fs::write(directory.join("memory.oom.group"), "1")
            && error.kind() != ErrorKind::NotFound
        {
            let cgroup = directory.display();
            tracing::warn!(%cgroup, %error, "memory.oom.group is not set, so an OOM kill may end only one process");
        }
    }
}

pub(super) fn share(unified: bool, directory: &Path, millis: u64) -> io::Result<()> {
    let shares = shares(millis);
    if unified {
        fs::write(directory.join("cpu.weight"), weight(shares).to_string())
    } else {
        fs::write(directory.join("cpu.shares"), shares.to_string())
    }
}

/// Memory, and no swap beyond it: a limit that swaps is no limit.
fn memory(unified: bool, directory: &Path, bytes: u64) -> io::Result<()> {
    let if_present = |name: &str, value: String| match fs::write(directory.join(name), value) {
        // Swap accounting may be compiled out or off.
        Err(error)
            if error.kind() != ErrorKind::NotFound
                && error.kind() != ErrorKind::PermissionDenied =>
        {
            Err(error)
        }
        _ => Ok(()),
    };
    if unified {
        fs::write(directory.join("memory.max"), bytes.to_string())?;
        return if_present("memory.swap.max", "0".to_owned());
    }
    fs::write(directory.join("memory.limit_in_bytes"), bytes.to_string())?;
    if_present("memory.memsw.limit_in_bytes", bytes.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn group(root: &Path, unified: bool) -> Group {
        let controllers = ["cpu", "memory", "pids"]
            .iter()
            .map(|name| (*name).to_owned())
            .collect();
        Group {
            directories: vec![(
                Hierarchy {
                    mount: root.to_owned(),
                    controllers,
                    unified,
                },
                root.to_owned(),
            )],
        }
    }

    const BOUNDS: ResourceLimits = ResourceLimits {
        cpu_request_millis: Some(500),
        cpu_limit_millis: Some(1500),
        memory_limit_bytes: Some(64 << 20),
        pids_limit: Some(100),
    };

    #[test]
    fn both_versions_get_their_files() {
        for (unified, wanted) in [
            (
                true,
                vec![
                    ("cpu.max", "150000 100000"),
                    ("cpu.weight", "20"),
                    ("memory.max", "67108864"),
                    ("pids.max", "100"),
                ],
            ),
            (
                false,
                vec![
                    ("cpu.cfs_quota_us", "150000"),
                    ("cpu.shares", "512"),
                    ("memory.limit_in_bytes", "67108864"),
                ],
            ),
        ] {
            let directory = tempfile::tempdir().unwrap();
            assert!(write(&group(directory.path(), unified), &BOUNDS, &[]).is_empty());
            for (file, value) in wanted {
                assert_eq!(
                    fs::read_to_string(directory.path().join(file)).unwrap(),
                    value,
                    "{file}"
                );
            }
        }
    }

    #[test]
    fn what_cannot_be_enforced_is_said() {
        let nowhere = Group {
            directories: Vec::new(),
        };
        let (hierarchy, _) = group(Path::new("/sys/fs/cgroup"), true)
            .directories
            .remove(0);
        for (kind, is_refused, words) in [
            (
                ErrorKind::PermissionDenied,
                false,
                "67108864 bytes is not enforced: /sys/fs/cgroup: permission denied",
            ),
            (
                ErrorKind::OutOfMemory,
                true,
                "the kernel refuses the memory limit",
            ),
        ] {
            let unenforced = write(&nowhere, &BOUNDS, &[(&hierarchy, kind.into())]);
            assert_eq!(unenforced.len(), 4);
            assert_eq!(unenforced[0].is_refused, is_refused);
            assert!(unenforced[0].message.contains(words), "{unenforced:?}");
        }
        assert!(write(&nowhere, &ResourceLimits::UNLIMITED, &[]).is_empty());
    }

    #[test]
    fn extremes_stay_in_the_kernels_range() {
        assert_eq!(
            (shares(0), shares(1), shares(u64::MAX / 2048)),
            (2, 2, 262_144)
        );
        assert_eq!((weight(2), weight(262_144)), (1, 10_000));
        assert_eq!(quota_micros(1), CPU_QUOTA_MIN_MICROS);
    }
}
