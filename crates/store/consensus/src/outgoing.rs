//! Snapshots on their way to followers.
//!
//! Who gets a snapshot needs the log behind it next. A newer snapshot would have that purged, and under load the follower would be sent one after
//! the other and never the log (a campaign of five servers, seed 501, showed it). So the next one waits until this one has arrived, as etcd
//! does not compact meanwhile; unless the log becomes too long for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// How many there are. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Outgoing(Arc<State>);

#[derive(Debug, Default)]
struct State {
    sending: AtomicUsize,
    log_is_overlong: AtomicBool,
}

/// One of them; it has arrived, or failed, when this is dropped.
#[derive(Debug)]
pub(crate) struct Sending(Arc<State>);

impl Outgoing {
    /// One sets out.
    pub(crate) fn begin(&self) -> Sending {
        self.0.sending.fetch_add(1, Ordering::AcqRel);
        Sending(self.0.clone())
    }

    /// Tells whether the log has become too long to wait for them.
    pub(crate) fn note_log(&self, is_overlong: bool) {
        self.0.log_is_overlong.store(is_overlong, Ordering::Release);
    }

    /// Whether the next snapshot is to wait.
    pub(crate) fn hold_the_next(&self) -> bool {
        self.0.sending.load(Ordering::Acquire) > 0
            && !self.0.log_is_overlong.load(Ordering::Acquire)
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.0.sending.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_snapshot_waits_for_all_on_their_way_unless_the_log_is_too_long() {
        let outgoing = Outgoing::default();
        assert!(!outgoing.hold_the_next());
        let (first, second) = (outgoing.begin(), outgoing.begin());
        drop(first);
        assert!(outgoing.hold_the_next());
        outgoing.note_log(true);
        assert!(!outgoing.hold_the_next());
        outgoing.note_log(false);
        assert!(outgoing.hold_the_next());
        drop(second);
        assert!(!outgoing.hold_the_next());
    }
}
