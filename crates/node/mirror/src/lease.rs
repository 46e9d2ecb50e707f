//! The time until which a primary's pods may run. A thread of its own enforces it, and shares only
//! one atomic number with the others. So the pods end in time even if the main thread hangs.

use crate::limits::TICK;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Instant;
use std::{io, thread};

const EXPIRED: u64 = 0;
const UNLIMITED: u64 = u64::MAX;

/// Of one term. Once any thread has seen it expired, nothing renews it.
pub(crate) struct Lease {
    began: Instant,
    /// In microseconds since `began`.
    end: AtomicU64,
}

impl Lease {
    pub(crate) fn unlimited() -> Arc<Self> {
        Arc::new(Self {
            began: Instant::now(),
            end: AtomicU64::new(UNLIMITED),
        })
    }

    /// Repeats `fence` from the expiry until the lease is dropped, because a container may restart.
    pub(crate) fn enforce(self: &Arc<Self>, fence: impl Fn() + Send + 'static) -> io::Result<()> {
        let lease = Arc::downgrade(self);
        let watch = move || {
            while let Some(has_expired) = lease.upgrade().map(|it| it.has_expired(Instant::now())) {
                if has_expired {
                    fence();
                }
                thread::sleep(TICK);
            }
        };
        let watchdog = thread::Builder::new().name("watchdog".to_owned());
        watchdog.spawn(watch).map(drop)
    }

    /// It has no end while no other replica can be promoted.
    pub(crate) fn renew(&self, end: Option<Instant>) {
        let end = end.map_or(UNLIMITED, |it| self.offset(it));
        let renew = |old| (old != EXPIRED).then_some(end);
        _ = self.end.try_update(SeqCst, SeqCst, renew);
    }

    pub(crate) fn has_expired(&self, now: Instant) -> bool {
        let expire = |end| (end <= self.offset(now)).then_some(EXPIRED);
        self.end.try_update(SeqCst, SeqCst, expire).is_ok()
    }

    fn offset(&self, time: Instant) -> u64 {
        u64::try_from((time - self.began).as_micros()).unwrap_or(UNLIMITED)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::sync::mpsc::sync_channel;

    #[test]
    fn a_renewal_counts_only_before_the_expiry() {
        let (lease, now) = (Lease::unlimited(), Instant::now());
        lease.renew(Some(now + TICK));
        lease.renew(Some(now + 3 * TICK));
        assert!(!lease.has_expired(now + 2 * TICK));
        assert!(lease.has_expired(now + 3 * TICK));
        lease.renew(None);
        assert!(lease.has_expired(now));
    }

    #[test]
    fn the_watchdog_fences_repeatedly_while_the_holder_is_blocked() {
        let (lease, end) = (Lease::unlimited(), Instant::now() + TICK);
        let (sender, fences) = sync_channel(0);
        lease.renew(Some(end));
        lease
            .enforce(move || _ = sender.send(Instant::now()))
            .unwrap();
        for _ in 0..2 {
            assert!(fences.recv_timeout(100 * TICK).unwrap() >= end);
        }
        drop(lease);
        assert!(fences.iter().nth(1).is_none());
    }
}
