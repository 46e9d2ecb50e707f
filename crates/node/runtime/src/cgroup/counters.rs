//! What the kernel counts for a group beside [`Group::usage`], in the same units for both versions.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::Group;

/// The unit of `cpuacct.stat` and /proc/stat: `USER_HZ` is 100 wherever Pontoon runs.
pub const TICK_NANOS: u64 = 10_000_000;

/// Each is `None` where the kernel does not count it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Processor time in the programs.
    pub user_nanos: Option<u64>,
    /// Processor time in the kernel.
    pub system_nanos: Option<u64>,
    /// Periods of the cpu quota in which the group ran.
    pub periods: Option<u64>,
    /// Those in which it used up the quota.
    pub throttled_periods: Option<u64>,
    /// How long it has waited for the next period.
    pub throttled_nanos: Option<u64>,
    /// Memory, with all of the file cache.
    pub memory_bytes: Option<u64>,
    /// The most that was.
    pub peak_bytes: Option<u64>,
    /// Anonymous memory.
    pub rss_bytes: Option<u64>,
    /// The file cache.
    pub cache_bytes: Option<u64>,
    /// Memory in swap.
    pub swap_bytes: Option<u64>,
    /// Page faults.
    pub faults: Option<u64>,
    /// Those that needed a disk.
    pub major_faults: Option<u64>,
    /// Processes that were killed for want of memory.
    pub oom_kills: Option<u64>,
}

/// A file of `NAME NUMBER` lines.
fn table(text: &str) -> BTreeMap<&str, u64> {
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    pairs
        .filter_map(|(name, number)| Some((name, number.parse().ok()?)))
        .collect()
}

impl Group {
    /// Its path below the root of a hierarchy.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        let (hierarchy, directory) = self.directories.first()?;
        directory.strip_prefix(&hierarchy.mount).ok()
    }

    /// Reads the counters. Blocks.
    #[must_use]
    pub fn counters(&self) -> Counters {
        let texts =
            ["cpu", "cpuacct", "memory"].map(|name| self.text(name, &format!("{name}.stat")));
        let [cpu, ticks, memory] = texts.each_ref().map(|text| table(text));
        let micros = |name: &str| cpu.get(name).map(|it| it.saturating_mul(1000));
        let ticks = |name: &str| ticks.get(name).map(|it| it.saturating_mul(TICK_NANOS));
        let either = |v1: &str, v2: &str| memory.get(v1).or(memory.get(v2)).copied();
        let swap = || {
            self.text("memory", "memory.swap.current")
                .trim()
                .parse()
                .ok()
        };
        Counters {
            user_nanos: ticks("user").or(micros("user_usec")),
            system_nanos: ticks("system").or(micros("system_usec")),
            periods: cpu.get("nr_periods").copied(),
            throttled_periods: cpu.get("nr_throttled").copied(),
            throttled_nanos: cpu
                .get("throttled_time")
                .copied()
                .or(micros("throttled_usec")),
            memory_bytes: self.number("memory", "memory.usage_in_bytes", "memory.current"),
            peak_bytes: self.number("memory", "memory.max_usage_in_bytes", "memory.peak"),
            rss_bytes: either("total_rss", "anon"),
            cache_bytes: either("total_cache", "file"),
            swap_bytes: memory.get("total_swap").copied().or_else(swap),
            faults: either("total_pgfault", "pgfault"),
            major_faults: either("total_pgmajfault", "pgmajfault"),
            oom_kills: (!memory.is_empty()).then(|| self.oom_kills()),
        }
    }

    /// A file of a controller; empty if it is not there.
    pub(super) fn text(&self, controller: &str, file: &str) -> String {
        let directory = self.directory_of(controller);
        let text = directory.and_then(|(_, path)| fs::read_to_string(path.join(file)).ok());
        text.unwrap_or_default()
    }
}
