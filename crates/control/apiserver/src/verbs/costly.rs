//! Keeps costly drafts off the runtime's workers, which also carry reads, watches and heartbeats.
//!
//! Nothing tells beforehand whether CEL rules or a large definition will take long, and moving every
//! draft would slow the cheap ones. So one slow draft moves those that follow it.

use crate::limits::{COSTLY_DRAFT, DRAFTS_ASIDE};
use pontoon_world::Clock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// How many of the next drafts run aside.
#[derive(Debug, Default)]
pub(super) struct Costly(AtomicUsize);

impl Costly {
    pub(super) fn run<T>(&self, clock: &dyn Clock, draft: impl FnOnce() -> T) -> T {
        let began = clock.monotonic();
        let is_aside = self
            .0
            .fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1))
            .is_ok();
        let drafted = if is_aside {
            crate::gates::aside(draft)
        } else {
            draft()
        };
        if clock.monotonic().saturating_sub(began) > COSTLY_DRAFT {
            self.0.store(DRAFTS_ASIDE, Relaxed);
        }
        drafted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_world::manual::ManualClock;
    use std::time::Duration;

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
