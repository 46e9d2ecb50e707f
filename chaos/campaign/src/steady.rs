//! A steady run: clients work at a fixed rate, nothing is broken, and memory and disk are watched.
//!
//! The key that stored data is sealed with is replaced now and then. At the end all servers are
//! ended and started: with keys forgotten and the log purged meanwhile, they must find all that
//! they need.

use crate::cluster::Cluster;
use crate::limits::{LOOK, RECOVERY_PATIENCE, ROTATION_PERIOD, USAGE_PERIOD};
use crate::schedule::Scheduled;
use crate::usage::{self, Usage};
use anyhow::{Result, anyhow};
use pontoon_launcher::retry;
use std::time::{Duration, Instant};

/// Watches a cluster for so long.
pub(crate) fn run(cluster: &mut Cluster, length: Duration) -> Scheduled {
    let mut scheduled = Scheduled::default();
    let mut servers = vec![Vec::new(); cluster.machines.count()];
    if let Err(error) = watch(cluster, length, &mut servers).and_then(|()| restart(cluster)) {
        scheduled.failures.push(format!("{error:#}"));
    }
    tell(&servers);
    scheduled.failures.extend(usage::complaints(&servers));
    scheduled
}

fn watch(cluster: &mut Cluster, length: Duration, servers: &mut [Vec<Usage>]) -> Result<()> {
    let begun = Instant::now();
    // The first one early, so that it is forgotten before a run of half an hour ends.
    let mut rotation = ROTATION_PERIOD / 10;
    while begun.elapsed() < length {
        for (number, samples) in servers.iter_mut().enumerate() {
            samples.extend(Usage::of(cluster, number));
        }
        if begun.elapsed() >= rotation {
            rotation += ROTATION_PERIOD;
            cluster.administer(&["cluster", "rotate-key"])?;
        }
        std::thread::sleep(USAGE_PERIOD.min(length.saturating_sub(begun.elapsed())));
    }
    Ok(())
}

fn restart(cluster: &mut Cluster) -> Result<()> {
    let count = cluster.machines.count();
    for number in 0..count {
        if let Some(status) = cluster.machines.machine_mut(number).program.ended() {
            anyhow::bail!(
                "server {number} ended by itself: {status}\n{}",
                cluster.log_ends()
            );
        }
        cluster.machines.machine_mut(number).kill()?;
    }
    for number in 0..count {
        cluster.start(number)?;
    }
    let caught_up = retry(RECOVERY_PATIENCE, LOOK, || cluster.all_caught_up());
    caught_up.map_err(|why| {
        anyhow!(
            "after a restart of all servers: {why}\n{}",
            cluster.log_ends()
        )
    })
}

fn tell(servers: &[Vec<Usage>]) {
    for (number, samples) in servers.iter().enumerate() {
        if let (Some(first), Some(last)) = (samples.first(), samples.last()) {
            let megabytes = |bytes: u64| bytes >> 20;
            println!(
                "server {number}: memory {} to {} MB, disk {} to {} MB in {} samples",
                megabytes(first.memory),
                megabytes(last.memory),
                megabytes(first.disk),
                megabytes(last.disk),
                samples.len()
            );
        }
    }
}
