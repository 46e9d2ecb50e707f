//! What the machine has and uses at this moment.

use crate::cgroup::{Counters, TICK_NANOS, field};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// How much there is of something. Both are 0 where the kernel does not say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stock {
    pub capacity: u64,
    pub available: u64,
}

impl Stock {
    pub fn used(self) -> u64 {
        self.capacity.saturating_sub(self.available)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileSystem {
    pub device: u64,
    pub bytes: Stock,
    pub inodes: Stock,
}

fn stock(capacity: Option<u64>, available: Option<u64>) -> Stock {
    let (capacity, available) = capacity.zip(available).unwrap_or_default();
    Stock {
        capacity,
        available,
    }
}

/// Names the running kernel instance. Processes and namespaces of another boot are gone.
pub fn boot_id() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id");
    id.unwrap_or_default().trim().to_owned()
}

/// In bytes. What the kernel can drop at once is available.
pub fn memory() -> Stock {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    stock(meminfo(&text, "MemTotal:"), meminfo(&text, "MemAvailable:"))
}

/// What a cgroup counts of memory, for the whole machine.
pub fn memory_counters() -> Counters {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let unused = stock(meminfo(&text, "MemTotal:"), meminfo(&text, "MemFree:"));
    let events = Path::new("/proc/vmstat");
    Counters {
        memory_bytes: Some(unused.used()),
        rss_bytes: meminfo(&text, "AnonPages:"),
        faults: field(events, "pgfault"),
        major_faults: field(events, "pgmajfault"),
        ..Counters::default()
    }
}

/// A line of /proc/meminfo, in bytes.
fn meminfo(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(rest.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}

/// Processes and threads.
pub fn pids() -> Stock {
    let number = |file: &str, position: usize| {
        let text = fs::read_to_string(file).ok()?;
        text.trim()
            .split([' ', '/'])
            .nth(position)?
            .parse::<u64>()
            .ok()
    };
    let bounds = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"];
    let most = bounds.into_iter().filter_map(|file| number(file, 0)).min();
    let both = most.zip(number("/proc/loadavg", 4));
    stock(
        most,
        both.map(|(most, running)| most.saturating_sub(running)),
    )
}

/// The file system that holds `path`.
pub fn file_system(path: &Path) -> FileSystem {
    let (Ok(stat), Ok(file)) = (rustix::fs::statvfs(path), path.metadata()) else {
        return FileSystem::default();
    };
    let bytes = |blocks: u64| blocks.checked_mul(stat.f_frsize);
    FileSystem {
        device: file.dev(),
        bytes: stock(bytes(stat.f_blocks), bytes(stat.f_bavail)),
        inodes: Stock {
            capacity: stat.f_files,
            available: stat.f_favail,
        },
    }
}

/// Processor time since the boot.
pub fn cpu_nanos() -> Option<u64> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    let words = text.split_whitespace().skip(1);
    let ticks: Vec<u64> = words.map_while(|it| it.parse().ok()).collect();
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = ticks[..] else {
        return None;
    };
    Some((user + nice + system + irq + softirq).saturating_mul(TICK_NANOS))
}

/// The bytes that this process can take before a memory limit of its cgroups is reached.
pub fn own_memory_headroom() -> Option<u64> {
    let own = fs::read_to_string("/proc/self/cgroup").ok()?;
    memory_headroom(Path::new("/sys/fs/cgroup"), &own)
}

/// The memory of the machine, or the lowest limit of this process's cgroups if that is less.
pub fn own_memory_bytes() -> u64 {
    let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = memory_limit(Path::new("/sys/fs/cgroup"), &own);
    memory().capacity.min(limit.unwrap_or(u64::MAX))
}

fn memory_headroom(root: &Path, memberships: &str) -> Option<u64> {
    lowest_of_limited(root, memberships, u64::saturating_sub)
}

fn memory_limit(root: &Path, memberships: &str) -> Option<u64> {
    lowest_of_limited(root, memberships, |limit, _| limit)
}

/// The lowest figure among a process's memory cgroups and their parents. `figure` gets the limit,
/// and the use without the page cache.
fn lowest_of_limited(root: &Path, memberships: &str, figure: fn(u64, u64) -> u64) -> Option<u64> {
    let of_hierarchy = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (limit, usage, prefix) = match controllers {
            "" => ("memory.max", "memory.current", ""),
            "memory" => ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_"),
            _ => return None,
        };
        let of_group = |path: &Path| {
            let group = root.join(controllers).join(path);
            let number = |file: &str| {
                fs::read_to_string(group.join(file))
                    .ok()?
                    .trim()
                    .parse::<u64>()
                    .ok()
            };
            let stat = |name: &str| field(&group.join("memory.stat"), &format!("{prefix}{name}"));
            let limit = number(limit)?;
            let cache = stat("active_file").unwrap_or(0) + stat("inactive_file").unwrap_or(0);
            Some(figure(limit, number(usage)?.saturating_sub(cache)))
        };
        Path::new(path).ancestors().filter_map(of_group).min()
    };
    memberships.lines().filter_map(of_hierarchy).min()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_limit_of_a_parent_cgroup_counts_and_its_page_cache_is_free() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("slice/agent")).unwrap();
        let headroom = || memory_headroom(root.path(), "1:cpu:/\n0::/slice/agent\n");
        assert_eq!(headroom(), None);
        for (file, text) in [
            ("slice/agent/memory.max", "max\n"),
            ("slice/memory.max", "1000\n"),
            ("slice/memory.current", "900\n"),
            ("slice/memory.stat", "inactive_file 20\nactive_file 3\n"),
        ] {
            fs::write(root.path().join(file), text).unwrap();
        }
        assert_eq!(headroom(), Some(123));
        assert_eq!(memory_limit(root.path(), "0::/slice/agent\n"), Some(1000));
    }
}
