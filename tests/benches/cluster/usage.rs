//! What processes have used, from /proc.

use anyhow::{Context as _, Result};
use pontoon_launcher::procfs;
use std::time::Duration;

/// What processes have taken so far, in microseconds.
pub fn processor_time(pids: &[u32]) -> Result<f64> {
    let times = pids.iter().map(|pid| ticks(*pid, 2));
    Ok(times.sum::<Result<Duration>>()?.as_micros() as f64)
}

/// What a process and its ended children have taken so far.
pub fn time_with_children(pid: u32) -> Result<Duration> {
    ticks(pid, 4)
}

/// Bytes that processes made the system send to the disk.
pub fn written_bytes(pids: &[u32]) -> Result<f64> {
    sum(pids, "io", "write_bytes")
}

/// In megabytes.
pub fn resident(pids: &[u32]) -> Result<f64> {
    Ok(sum(pids, "status", "VmRSS")? / 1e3)
}

/// A size of /proc/PID/status, in 10^6 bytes.
pub fn megabytes(pid: u32, field: &str) -> Result<f64> {
    Ok(sum(&[pid], "status", field)? * 1024.0 / 1e6)
}

/// The proportional set size, which counts shared pages once, in 10^6 bytes.
pub fn proportional_megabytes(pid: u32) -> Result<f64> {
    Ok(sum(&[pid], "smaps_rollup", "Pss")? * 1024.0 / 1e6)
}

/// The sum of so many fields of /proc/PID/stat from field 14 on. A tick is 10 ms (proc(5)).
fn ticks(pid: u32, fields: usize) -> Result<Duration> {
    let stat = procfs::stat(pid).with_context(|| format!("{pid} has ended"))?;
    let ticks = stat[11..][..fields].iter().map(|it| it.parse::<u64>());
    Ok(Duration::from_millis(10 * ticks.sum::<Result<u64, _>>()?))
}

fn sum(pids: &[u32], file: &str, field: &str) -> Result<f64> {
    let number = |pid: &u32| {
        let number = procfs::number(&procfs::read(*pid, file), field);
        number.with_context(|| format!("no {field} of {pid}"))
    };
    Ok(pids.iter().map(number).sum::<Result<u64>>()? as f64)
}
