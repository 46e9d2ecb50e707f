//! Entries of megabytes: many in a row, or one over narrow links.

use super::{Injected, inject::injected};
use crate::cluster::Cluster;
use crate::limits::{
    LARGE_BYTES, LARGE_PART_BYTES, LARGE_WIRE_SECONDS, LARGE_WRITES, NARROW_MEGABITS,
    NARROW_PATIENCE,
};
use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;
use std::num::NonZeroU64;
use std::time::Instant;

/// Narrows every link between servers, and writes a large entry through one. While the links stay
/// narrow, the cluster must commit it and a write behind it. The entry's own client may get a timeout.
pub(super) fn narrow(cluster: &mut Cluster, random: &mut StdRng, via: usize) -> Result<Injected> {
    let megabits = random.random_range(NARROW_MEGABITS);
    let rate = NonZeroU64::new(megabits * 125_000).context("a link without a rate")?;
    let bytes = (rate.get() * LARGE_WIRE_SECONDS).clamp(*LARGE_BYTES.start(), *LARGE_BYTES.end());
    let count = cluster.machines.count();
    for from in 0..count {
        for to in (0..count).filter(|to| *to != from) {
            cluster.machines.switch().narrow(from, to, rate);
        }
    }
    let what = format!("{bytes} bytes through server {via} at {megabits} Mbit/s");
    let (text, since) = (digits(random), Instant::now());
    loop {
        let written = cluster.write_large(via, &text, bytes / LARGE_PART_BYTES);
        let left = NARROW_PATIENCE.saturating_sub(since.elapsed());
        ensure!(
            cluster.recover(left).is_some(),
            "no write was committed behind {what} within {NARROW_PATIENCE:?}: {written:?}"
        );
        if written.is_ok() || cluster.holds_large(via, &text) {
            let story = format!(
                "{what}, and a write behind them, in {:.1?}",
                since.elapsed()
            );
            return Ok(injected(story, &[]));
        }
    }
}

/// Writes large entries one after the other. Their history must fit into the servers' memory.
pub(super) fn writes(cluster: &Cluster, random: &mut StdRng, via: usize) -> Injected {
    let bytes = *LARGE_BYTES.end();
    let errors: Vec<_> = (0..LARGE_WRITES)
        .map(|_| cluster.write_large(via, &digits(random), bytes / LARGE_PART_BYTES))
        .filter_map(Result::err)
        .collect();
    let written = LARGE_WRITES - errors.len();
    let first = errors.first().map(|error| format!("; {error:#}"));
    let story = format!(
        "{written} of {LARGE_WRITES} writes of {bytes} bytes through server {via}{}",
        first.unwrap_or_default()
    );
    Injected {
        done: written > LARGE_WRITES / 2,
        ..injected(story, &[])
    }
}

/// The text of one object: random digits, which compression only halves.
fn digits(random: &mut StdRng) -> String {
    let words = (0..LARGE_PART_BYTES / 16).map(|_| format!("{:016x}", random.random::<u64>()));
    words.collect::<Vec<_>>().concat()
}
