//! Gives the space of expired history back to the disk, also while nobody writes.

use crate::consensus::Consensus;
use crate::limits::{FLOOR_BYTES, RECLAIM_PERIOD, RECLAIM_PERIOD_TIGHT, TIGHT_BYTES};
use crate::state_machine::offload;
use std::sync::Weak;
use tokio::sync::watch;
use tokio::time::Instant;

/// Looks after the size of the state's files. Ends with the replica.
pub(crate) async fn keep(consensus: Weak<Consensus>, failed: watch::Sender<Option<String>>) {
    let mut last = Instant::now();
    loop {
        tokio::time::sleep(RECLAIM_PERIOD_TIGHT).await;
        let Some(replica) = consensus.upgrade() else {
            return;
        };
        let available = replica.space.measure();
        if available >= TIGHT_BYTES && last.elapsed() < RECLAIM_PERIOD {
            continue;
        }
        // Compactions and snapshots begin with a flush. One that fails ends the process.
        let Some(spare) = available.checked_sub(FLOOR_BYTES) else {
            continue;
        };
        let store = replica.store.clone();
        let reclaimed = offload(move || store.reclaim(spare)).await;
        match reclaimed.and_then(|it| Ok(it?)) {
            Ok(true) if replica.space.measure() >= FLOOR_BYTES => {
                // It fails only when Raft has ended, which others notice.
                let _ = replica.snapshot().await;
            }
            Ok(_) => {}
            Err(error) => {
                failed.send_replace(Some(format!("the state cannot be read: {error}")));
                return;
            }
        }
        last = Instant::now();
    }
}
