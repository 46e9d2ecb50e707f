//! Disk IO of a group: the controller `io` of version 2, and `blkio` of version 1.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use super::Group;

/// Transfers to and from one disk: totals where they are counted, and per second in a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskIo {
    /// Bytes read.
    pub read_bytes: u64,
    /// Bytes written.
    pub written_bytes: u64,
    /// Requests to read.
    pub reads: u64,
    /// Requests to write.
    pub writes: u64,
}

/// The names of the node's disks by `MAJOR:MINOR`. Disks in memory and empty drives are left out.
#[must_use]
pub fn disks() -> BTreeMap<String, String> {
    let entries = fs::read_dir("/sys/block").into_iter().flatten().flatten();
    let disks = entries.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let read = |file| {
            Some(
                fs::read_to_string(entry.path().join(file))
                    .ok()?
                    .trim()
                    .to_owned(),
            )
        };
        let in_memory = name.starts_with("zram") || name.starts_with("ram");
        (!in_memory && read("size")? != "0").then_some((read("dev")?, name))
    });
    disks.collect()
}

impl Group {
    /// Limits the group on each disk of the node. 0 lifts a limit. Blocks.
    ///
    /// # Errors
    /// When the kernel has no such limits, or refuses them for every disk.
    pub fn limit_disk_io(&self, most: DiskIo) -> io::Result<()> {
        let found = self.directory_of("io").or(self.directory_of("blkio"));
        let (hierarchy, directory) =
            found.ok_or_else(|| io::Error::other("the node offers no io or blkio cgroup"))?;
        let mut outcome = Err(io::Error::other("the node has no disks in /sys/block"));
        // A disk may go meanwhile, and some drivers take no limits.
        for disk in disks().keys() {
            outcome = outcome.or(limit(hierarchy.unified, directory, disk, most));
        }
        outcome
    }

    /// What the group has transferred, by `MAJOR:MINOR`. Blocks.
    #[must_use]
    pub fn disk_io(&self) -> BTreeMap<String, DiskIo> {
        let mut all: BTreeMap<String, DiskIo> = BTreeMap::new();
        for (controller, file, bytes) in [
            ("io", "io.stat", false),
            ("blkio", "blkio.throttle.io_service_bytes", true),
            ("blkio", "blkio.throttle.io_serviced", false),
        ] {
            // `8:0 rbytes=1 wbytes=2 ...` in version 2, `8:0 Read 1` in version 1.
            let text = self.text(controller, file);
            for (disk, rest) in text.lines().filter_map(|line| line.split_once(' ')) {
                let io = all.entry(disk.to_owned()).or_default();
                let mut words = rest.split([' ', '=']);
                while let Some((name, number)) = words.next().zip(words.next()) {
                    let counter = match (name, bytes) {
                        ("rbytes", _) | ("Read", true) => &mut io.read_bytes,
                        ("wbytes", _) | ("Write", true) => &mut io.written_bytes,
                        ("rios" | "Read", _) => &mut io.reads,
                        ("wios" | "Write", _) => &mut io.writes,
                        _ => continue,
                    };
                    *counter = number.parse().unwrap_or(0);
                }
            }
        }
        all.retain(|_, io| *io != DiskIo::default());
        all
    }
}

fn limit(unified: bool, directory: &Path, disk: &str, most: DiskIo) -> io::Result<()> {
    let limits = [
        ("read_bps", "rbps", most.read_bytes),
        ("write_bps", "wbps", most.written_bytes),
        ("read_iops", "riops", most.reads),
        ("write_iops", "wiops", most.writes),
    ];
    if unified {
        let words = limits.map(|(_, key, most)| match most {
            0 => format!("{key}=max"),
            _ => format!("{key}={most}"),
        });
        return fs::write(
            directory.join("io.max"),
            format!("{disk} {}", words.join(" ")),
        );
    }
    limits.iter().try_for_each(|(name, _, most)| {
        fs::write(
            directory.join(format!("blkio.throttle.{name}_device")),
            format!("{disk} {most}"),
        )
    })
}
