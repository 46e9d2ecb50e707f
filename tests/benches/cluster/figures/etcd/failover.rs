//! From the leader's sudden end to the next write that a client sees acknowledged.

use super::store::{Cluster, Store};
use crate::samples::Samples;
use anyhow::{Context as _, Result};
use std::time::{Duration, Instant};
use tokio::{sync::mpsc, task::JoinSet};

/// Each survivor is asked anew after this long, whether or not it has answered: how long a member keeps a write that it
/// cannot do yet is not what is measured.
const PACE: Duration = Duration::from_millis(20);

/// Far beyond what either takes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Of `repetitions` fresh clusters of three, in milliseconds.
pub async fn measure<C: Cluster>(repetitions: usize) -> Result<Samples> {
    let mut samples = Samples::default();
    for _ in 0..repetitions {
        let mut cluster = C::start(3).await?;
        let leader = cluster.leader().await?;
        let mut survivors = Vec::new();
        for member in (0..3).filter(|member| *member != leader) {
            let mut store = cluster.connect(member).await?;
            // The connection is open before it counts.
            store.put(&super::fresh()).await?;
            survivors.push(store);
        }
        cluster.kill(leader);
        samples.add_duration(tokio::time::timeout(TIMEOUT, acknowledged(survivors)).await??);
    }
    Ok(samples)
}

/// How long until one of many writes that begin from now on is acknowledged.
async fn acknowledged<S: Store>(survivors: Vec<S>) -> Result<Duration> {
    let began = Instant::now();
    let (done, mut first) = mpsc::channel(1);
    let mut attempts = JoinSet::new();
    let mut pace = tokio::time::interval(PACE);
    loop {
        tokio::select! {
            found = first.recv() => return found.context("nobody waits for the first write"),
            _ = pace.tick() => for mut store in survivors.clone() {
                let done = done.clone();
                attempts.spawn(async move {
                    if store.put(&super::fresh()).await.is_ok() {
                        // Only the first one counts.
                        let _ = done.try_send(began.elapsed());
                    }
                });
            }
        }
    }
}
