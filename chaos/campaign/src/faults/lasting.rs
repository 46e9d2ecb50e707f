//! Faults that show only with time: a key that is replaced under a full log, members far from each
//! other, readers who do not read.

use super::{Injected, inject::injected};
use crate::cluster::Cluster;
use crate::limits::{
    CALM, IDLE_READERS, MEASURING, ROTATION_WRITES, ROUND_TRIP_MILLIS, SNAPSHOT_ENTRIES,
};
use anyhow::Result;
use pontoon_nemesis::switch::Rule;
use rand::RngExt as _;
use rand::rngs::StdRng;
use std::time::Duration;

/// The key that stored data is sealed with is replaced between two bursts of writes, and every
/// server ends: it starts with keys that it still has, on a log that holds entries sealed with
/// those from before.
pub(super) fn rotate(cluster: &mut Cluster, order: &[usize]) -> Result<Injected> {
    let by = cluster.leader().unwrap_or(order[0]);
    let mut written = cluster.burst(by, ROTATION_WRITES)?;
    let told = cluster.administer(&["cluster", "rotate-key", "--wait"])?;
    written += cluster.burst(by, ROTATION_WRITES)?;
    for number in order {
        cluster.machines.machine_mut(*number).kill()?;
    }
    let last = told.lines().next_back().unwrap_or_default();
    Ok(injected(
        format!("{last}; {written} writes around it, then all ended"),
        order,
    ))
}

/// Servers are far from each other. When they have had time to measure that, the leader must stay.
pub(super) fn distance(cluster: &mut Cluster, random: &mut StdRng) -> Injected {
    let round_trip = Duration::from_millis(random.random_range(ROUND_TRIP_MILLIS));
    let rule = Rule {
        delay: round_trip / 2,
        ..Rule::default()
    };
    let count = cluster.machines.count();
    for from in 0..count {
        for to in (0..count).filter(|to| *to != from) {
            cluster.machines.switch().set(from, to, rule);
        }
    }
    std::thread::sleep(MEASURING);
    let before = cluster.term();
    std::thread::sleep(CALM);
    let after = cluster.term();
    Injected {
        done: before.is_some() && before == after,
        ..injected(
            format!(
                "a round trip of {round_trip:?} between servers: term {before:?}, then {after:?}"
            ),
            &[],
        )
    }
}

/// Many follow all objects and stop reading, while much is written. Nodes stay ready, and whoever
/// reads is not held up: that is for the workloads to say.
pub(super) fn idle_readers(cluster: &mut Cluster, order: &[usize]) -> Result<Injected> {
    cluster.start_readers(IDLE_READERS)?;
    let written = cluster.burst(order[0], 2 * SNAPSHOT_ENTRIES)?;
    let nodes = cluster.administer(&["get", "nodes"])?;
    let (reading, lost) = (cluster.readers(), nodes.contains("NotReady"));
    Ok(Injected {
        done: reading == IDLE_READERS && !lost,
        ..injected(
            format!(
                "{reading} of {IDLE_READERS} readers are there and do not read {written} writes; a node is lost: {lost}"
            ),
            &[],
        )
    })
}
