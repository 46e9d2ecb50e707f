//! Gives the space of expired history back to the disk, also while nobody writes.

use crate::consensus::Consensus;
use crate::expiry::Expiry;
use crate::limits::{
    FLOOR_BYTES, HISTORY_LOOK, RECLAIM_PERIOD, RECLAIM_PERIOD_TIGHT, ROOMY_BYTES, TIGHT_BYTES,
};
use crate::state_machine::offload;
use std::sync::Weak;
use tokio::sync::watch;
use tokio::time::Instant;

/// Looks after the size of the state's files. Ends with the replica.
pub(crate) async fn keep(consensus: Weak<Consensus>, failed: watch::Sender<Option<String>>) {
    let mut last = Instant::now();
    let (mut expiry, mut reclaimed_up_to) = (Expiry::default(), None);
    loop {
        tokio::time::sleep(HISTORY_LOOK).await;
        let Some(replica) = consensus.upgrade() else {
            return;
        };
        let has_expired = expiry.run(&replica).await;
        let available = replica.space.measure();
        let compacted = Some(replica.feed.view().compacted());
        let is_urgent = has_expired || (available < ROOMY_BYTES && compacted != reclaimed_up_to);
        let period = match available < TIGHT_BYTES {
            true => RECLAIM_PERIOD_TIGHT,
            false => RECLAIM_PERIOD,
        };
        if !is_urgent && last.elapsed() < period {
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
        (last, reclaimed_up_to) = (Instant::now(), compacted);
    }
}
