//! Tells a slow server from one that is dead, paused or cut off.
//!
//! A call that takes long asks its server for the cluster's status, on the same connection. A server
//! that answers and is in a quorum keeps the call: it ends the call itself when no bytes move. Another
//! copy would only cross the same narrow links again. So does a server whose bytes keep arriving,
//! because the status may wait behind a large answer.

use crate::limits::{PULSE_BYTES_PER_SECOND, PULSE_HEARD_MILLISECONDS, PULSE_PERIOD};
use crate::sign_in::Signed;
use pontoon_wire::internal::pontoon::v1::{
    Member, StatusRequest, StatusResponse, cluster_client::ClusterClient,
};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// The signs of life of one connection's server.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    /// What it said last, and when.
    last: Mutex<Option<(Instant, Option<Position>)>>,
    /// The bytes that it has sent. The count wraps.
    received: AtomicUsize,
}

/// Where a server that is in a quorum stands in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    applied: u64,
    /// The last entry that a quorum has.
    committed: u64,
}

/// How long one server keeps a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    /// Without a sign of health.
    pub(crate) silence: Duration,
    /// Whether a server that lags behind its quorum is left, because another would be faster.
    pub(crate) leaves_laggard: bool,
}

impl Pulse {
    pub(crate) fn note_received(&self, bytes: usize) {
        self.received.fetch_add(bytes, Relaxed);
    }

    /// `None` unless the server is in a quorum.
    pub(crate) async fn position(&self, connection: Signed) -> Option<Position> {
        let mut last = self.last.lock().await;
        if let Some((at, position)) = *last
            && at.elapsed() < PULSE_PERIOD
        {
            return position;
        }
        let mut client = ClusterClient::new(connection);
        let status = client.status(StatusRequest {}).await.ok();
        let position = status.and_then(|it| Position::of(it.get_ref()));
        *last = Some((Instant::now(), position));
        position
    }
}

impl Position {
    fn of(status: &StatusResponse) -> Option<Self> {
        let is_heard = |it: &&Member| it.heard_ms.is_some_and(|ms| ms <= PULSE_HEARD_MILLISECONDS);
        let heard = || status.members.iter().filter(is_heard);
        if status.leader_id == 0 || !heard().any(|it| it.id == status.answered_by) {
            return None;
        }
        let voters = status.members.iter().filter(|it| it.voter).count();
        let mut matched: Vec<u64> = heard()
            .filter(|it| it.voter)
            .map(|it| it.matched_index)
            .collect();
        matched.sort_unstable();
        Some(Self {
            applied: status.applied_index,
            committed: *matched.iter().rev().nth(voters / 2)?,
        })
    }
}

impl Patience {
    /// Ends when the server has shown no sign of health for too long. `healthy` is when it last did.
    pub(crate) async fn runs_out<F, Fut>(self, pulse: &Pulse, healthy: &mut Option<Instant>, ask: F)
    where
        F: Fn() -> Fut,
        Fut: Future<Output = Option<Position>>,
    {
        let (pause, mut wait) = (self.silence / 2, self.silence / 2);
        loop {
            let before = pulse.received.load(Relaxed);
            sleep(pause).await;
            let sign = Box::pin(timeout(wait, self.sign(&ask)));
            if sign.await.is_err() {
                let bytes = pulse.received.load(Relaxed).wrapping_sub(before) as u64;
                if bytes <= PULSE_BYTES_PER_SECOND * (pause + wait).as_secs().max(1) {
                    return;
                }
            }
            *healthy = Some(Instant::now());
            // The question shares a narrow link with the call, and there is more to lose now.
            wait = self.silence + pause;
        }
    }

    async fn sign<F, Fut>(self, ask: &F)
    where
        F: Fn() -> Fut,
        Fut: Future<Output = Option<Position>>,
    {
        // In a busy cluster, a follower is always a little behind.
        let mut needed = None;
        loop {
            if let Some(position) = ask().await
                && (!self.leaves_laggard
                    || position.applied >= *needed.get_or_insert(position.committed))
            {
                return;
            }
            sleep(PULSE_PERIOD).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_in_a_quorum_when_the_leader_hears_it_and_most_voters() {
        let position = |answered_by, heard: [u64; 3]| {
            let members = (1..).zip(heard).map(|(id, ms)| Member {
                id,
                voter: true,
                matched_index: 10 - id,
                heard_ms: Some(ms),
                ..Member::default()
            });
            let status = StatusResponse {
                leader_id: 1,
                answered_by,
                members: members.collect(),
                ..StatusResponse::default()
            };
            Position::of(&status).map(|it| it.committed)
        };
        assert_eq!(position(2, [0, 50, 50]), Some(8));
        assert_eq!(position(1, [0, 2_000, 50]), Some(7));
        assert_eq!(position(2, [0, 2_000, 50]), None);
        assert_eq!(position(1, [0, 2_000, 2_000]), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_server_keeps_a_call_and_any_other_loses_it_at_once() {
        let at = |applied| {
            Some(Position {
                applied,
                committed: 5,
            })
        };
        for (position, is_paused, leaves_laggard, seconds) in [
            (at(5), false, true, 301),
            (at(4), false, false, 301),
            (at(4), false, true, 4),
            (None, false, false, 4),
            (at(5), true, false, 4),
        ] {
            let patience = Patience {
                silence: Duration::from_secs(4),
                leaves_laggard,
            };
            let ask = || async move {
                if is_paused {
                    std::future::pending::<()>().await;
                }
                position
            };
            let (began, mut healthy) = (Instant::now(), None);
            let pulse = Pulse::default();
            let waiting = patience.runs_out(&pulse, &mut healthy, ask);
            let is_kept = timeout(Duration::from_secs(301), waiting).await.is_err();
            assert_eq!(began.elapsed().as_secs(), seconds);
            assert_eq!(healthy.is_some(), is_kept);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_whose_status_waits_behind_a_large_answer_keeps_the_call() {
        for (bytes_per_second, seconds) in [(40_000, 68), (2_000, 4)] {
            let (pulse, began, mut healthy) = (Pulse::default(), Instant::now(), None);
            let patience = Patience {
                silence: Duration::from_secs(4),
                leaves_laggard: true,
            };
            let sending = async {
                for _ in 0..58 {
                    sleep(Duration::from_secs(1)).await;
                    pulse.note_received(bytes_per_second);
                }
                std::future::pending().await
            };
            tokio::select! {
                () = patience.runs_out(&pulse, &mut healthy, std::future::pending) => {}
                () = sending => {}
            }
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
