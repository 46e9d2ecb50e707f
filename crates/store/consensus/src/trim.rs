//! Keeps the log within a size. openraft counts entries, and one may have 300 bytes or two
//! megabytes.
//!
//! A snapshot is made when the log has grown by [`Tuning::log_bytes`] since the last one, and what
//! makes the log larger than twice that is purged. At least [`Tuning::log_bytes`] stay for
//! followers that lag. A disk that is short of space keeps less.
//!
//! [`Tuning::log_bytes`]: crate::Tuning::log_bytes

use crate::consensus::Consensus;
use crate::limits::{HELD_LOGS, SHORT_LOG_BYTES, TRIM_PERIOD};
use crate::outgoing::Outgoing;
use openraft::async_runtime::WatchReceiver as _;
use std::sync::Weak;

/// What the log needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Due {
    snapshot: bool,
    /// The last entry to go.
    purge: Option<u64>,
}

/// What is due to a log that is purged up to `purged`, with a snapshot up to `snapshot`. `behind`
/// says how many bytes the entries behind an index have.
fn due(purged: u64, snapshot: u64, bytes: u64, behind: impl Fn(u64) -> u64) -> Due {
    let purge = (behind(purged) > bytes.saturating_mul(2)).then(|| {
        // The last one behind which enough is left.
        let (mut low, mut high) = (purged, snapshot.max(purged));
        while low < high {
            let middle = low + (high - low).div_ceil(2);
            if behind(middle) >= bytes {
                low = middle;
            } else {
                high = middle - 1;
            }
        }
        low
    });
    Due {
        snapshot: behind(snapshot) > bytes,
        purge: purge.filter(|upto| *upto > purged),
    }
}

/// Looks after the log's size. Ends with the replica.
pub(crate) async fn keep(consensus: Weak<Consensus>, bytes: u64, outgoing: Outgoing) {
    loop {
        tokio::time::sleep(TRIM_PERIOD).await;
        let Some(replica) = consensus.upgrade() else {
            return;
        };
        let Some(log) = replica.log.upgrade() else {
            return;
        };
        let metrics = replica.raft.metrics().borrow_watched().clone();
        let snapshot = metrics.snapshot.map_or(0, |id| id.index);
        let purged = log.purged().map_or(0, |purged| purged.index);
        let kept = match replica.space.is_short() {
            true => bytes.min(SHORT_LOG_BYTES),
            false => bytes,
        };
        let due = due(purged, snapshot, kept, |index| log.bytes_behind(index));
        outgoing.note_log(log.bytes_behind(purged) > bytes.saturating_mul(HELD_LOGS));
        // Either fails only when Raft has ended, which others notice.
        if due.snapshot && replica.space.check_follower(replica.node(), 0).is_ok() {
            let _ = replica.raft.trigger().snapshot().await;
        }
        if let Some(upto) = due.purge {
            let _ = replica.raft.trigger().purge_log(upto).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of 100 entries of 10 bytes each.
    fn of_tens(purged: u64, snapshot: u64, bytes: u64) -> Due {
        due(purged, snapshot, bytes, |index| {
            100_u64.saturating_sub(index) * 10
        })
    }

    #[test]
    fn a_small_log_needs_nothing() {
        assert_eq!(of_tens(0, 0, 1_000), Due::default());
        assert_eq!(of_tens(0, 50, 500), Due::default());
    }

    #[test]
    fn growth_since_the_last_snapshot_brings_the_next() {
        assert!(of_tens(40, 49, 500).snapshot);
        assert!(!of_tens(40, 50, 500).snapshot);
    }

    #[test]
    fn what_is_in_a_snapshot_goes_as_long_as_enough_stays() {
        assert_eq!(of_tens(0, 90, 300).purge, Some(70));
        assert_eq!(of_tens(0, 20, 300).purge, Some(20));
        assert_eq!(of_tens(0, 0, 300).purge, None);
        assert_eq!(of_tens(41, 90, 300).purge, None, "twice as much may stay");
    }
}
