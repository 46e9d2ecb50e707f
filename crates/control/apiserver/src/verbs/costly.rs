//! Keeps costly drafts off the runtime's workers, which also carry reads, watches and heartbeats.
//!
//! Nothing tells beforehand whether CEL rules or a large definition will take long, and moving every
//! draft would slow the cheap ones. So a slow draft moves those that follow it. A preempted draft
//! looks slow too, so the first moves only a few, and a second one soon after it moves many.

use crate::limits::{COSTLY_DRAFT, DRAFTS_ASIDE, TRIAL_DRAFTS};
use pontoon_world::Clock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

#[derive(Debug, Default)]
pub(super) struct Costly {
    /// How many of the next drafts run aside.
    aside: AtomicUsize,
    /// For how many more drafts the last slow one is remembered.
    remembered: AtomicUsize,
}

impl Costly {
    pub(super) fn run<T>(&self, clock: &dyn Clock, draft: impl FnOnce() -> T) -> T {
        // Read before the draft, so that a pause of all threads counts once.
        let moves = if count_down(&self.remembered) {
            DRAFTS_ASIDE
        } else {
            TRIAL_DRAFTS
        };
        // The hand-over to another thread is not timed, or it could keep drafts aside by itself.
        let timed = || {
            let began = clock.monotonic();
            let drafted = draft();
            if clock.monotonic().saturating_sub(began) > COSTLY_DRAFT {
                self.aside.fetch_max(moves, Relaxed);
                self.remembered.store(DRAFTS_ASIDE, Relaxed);
            }
            drafted
        };
        if count_down(&self.aside) {
            crate::gates::aside(timed)
        } else {
            timed()
        }
    }
}

/// False when the counter is at zero already.
fn count_down(counter: &AtomicUsize) -> bool {
    counter
        .try_update(Relaxed, Relaxed, |left| left.checked_sub(1))
        .is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_world::manual::ManualClock;
    use std::time::Duration;

    #[test]
    fn only_slow_drafts_that_recur_move_many() {
        let clock = ManualClock::new(jiff::Timestamp::UNIX_EPOCH);
        let costly = Costly::default();
        let slow = || costly.run(&clock, || clock.advance(COSTLY_DRAFT * 2));
        // One pause hits two drafts.
        costly.run(&clock, slow);
        assert_eq!(costly.aside.load(Relaxed), TRIAL_DRAFTS);
        for (cheap, moved) in [
            (DRAFTS_ASIDE, TRIAL_DRAFTS),
            (DRAFTS_ASIDE - 1, DRAFTS_ASIDE),
        ] {
            for _ in 0..cheap {
                costly.run(&clock, || ());
            }
            slow();
            assert_eq!(costly.aside.load(Relaxed), moved);
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn after_a_slow_draft_other_tasks_run_beside_the_next() {
        let drafts = tokio::spawn(async {
            let (costly, clock) = (
                Costly::default(),
                ManualClock::new(jiff::Timestamp::UNIX_EPOCH),
            );
            costly.run(&clock, || clock.advance(COSTLY_DRAFT * 2));
            let (send, receive) = std::sync::mpsc::sync_channel(1);
            costly.run(&clock, || {
                tokio::spawn(async move { send.send(()) });
                receive.recv_timeout(Duration::from_secs(20))
            })
        });
        assert!(matches!(drafts.await, Ok(Ok(()))));
    }
}
