//! What servers take of memory and disk while a run lasts, and whether that has an end.
//!
//! Growth is judged between the second and the last quarter of a steady run: caches fill and logs
//! reach their size before that. A short run is held against the ceilings alone.

use crate::cluster::Cluster;
use crate::limits::{
    DISK_CEILING_BYTES, GROWTH_BYTES, GROWTH_PERCENT, GROWTH_SAMPLES, MEMORY_CEILING_BYTES,
};
use pontoon_launcher::procfs;
use std::path::Path;

/// One of the amounts in use.
type Amount = fn(&Usage) -> u64;

/// What one server took at one moment, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Usage {
    pub(crate) memory: u64,
    pub(crate) disk: u64,
}

impl Usage {
    /// Of a server that runs.
    pub(crate) fn of(cluster: &Cluster, number: usize) -> Option<Self> {
        let machine = cluster.machines.machine(number);
        let status = procfs::read(machine.program.pid()?, "status");
        Some(Self {
            memory: resident(&status)?,
            disk: size_of(machine.disk().backing()),
        })
    }
}

/// Resident memory, as `/proc/PID/status` tells it.
fn resident(status: &str) -> Option<u64> {
    Some(procfs::number(status, "VmRSS")? * 1_024)
}

/// All that is below a folder. Files come and go meanwhile.
fn size_of(folder: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(folder) else {
        return 0;
    };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => size_of(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    });
    sizes.sum()
}

/// What is wrong with what each server took over time.
pub(crate) fn complaints(servers: &[Vec<Usage>]) -> Vec<String> {
    let mut complaints = Vec::new();
    for (number, samples) in servers.iter().enumerate() {
        let kinds: [(&str, Amount, u64); 2] = [
            ("memory", |usage| usage.memory, MEMORY_CEILING_BYTES),
            ("disk", |usage| usage.disk, DISK_CEILING_BYTES),
        ];
        for (what, of, ceiling) in kinds {
            let taken: Vec<u64> = samples.iter().map(of).collect();
            let why = judged(&taken, ceiling);
            complaints.extend(why.map(|why| format!("server {number}: {what} {why}")));
        }
    }
    complaints
}

fn judged(taken: &[u64], ceiling: u64) -> Option<String> {
    let most = taken.iter().max()?;
    let megabytes = |bytes: u64| bytes >> 20;
    if *most > ceiling {
        let (most, ceiling) = (megabytes(*most), megabytes(ceiling));
        return Some(format!("reached {most} MB; the ceiling is {ceiling} MB"));
    }
    if taken.len() < GROWTH_SAMPLES {
        return None;
    }
    let quarter = taken.len() / 4;
    let (early, late) = (
        middle(&taken[quarter..2 * quarter]),
        middle(&taken[taken.len() - quarter..]),
    );
    (late > early + early * GROWTH_PERCENT / 100 + GROWTH_BYTES).then(|| {
        let (early, late) = (megabytes(early), megabytes(late));
        format!("grows: {early} MB in the second quarter of the run, {late} MB in the last")
    })
}

fn middle(taken: &[u64]) -> u64 {
    let mut sorted = taken.to_vec();
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    #[test]
    fn what_goes_on_growing_is_told_and_what_has_reached_its_size_is_not() {
        let grown = |nth: usize, by: u64| 100 * MB + nth as u64 * by;
        let over =
            |by: u64| -> Vec<u64> { (0..GROWTH_SAMPLES).map(|nth| grown(nth, by)).collect() };
        let leaks = judged(&over(10 * MB), u64::MAX);
        assert!(leaks.is_some_and(|why| why.starts_with("grows: ")));
        assert_eq!(judged(&over(0), u64::MAX), None);
        let mut filling = vec![0; GROWTH_SAMPLES / 4];
        filling.resize(GROWTH_SAMPLES, 400 * MB);
        assert_eq!(judged(&filling, u64::MAX), None, "a cache that fills");
        assert_eq!(
            judged(&over(10 * MB)[1..], u64::MAX),
            None,
            "too short to tell"
        );
        assert!(judged(&[MB, 9 * MB, MB], 8 * MB).is_some());
    }

    #[test]
    fn memory_is_read_from_what_the_kernel_says() {
        let status = "Name:\tpontoon\nVmRSS:\t    2048 kB\nThreads:\t9\n";
        assert_eq!(resident(status), Some(2 * MB));
    }
}
