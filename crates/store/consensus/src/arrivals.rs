//! Tells a slow transfer from a dead one.
//!
//! A sender cannot see how far its bytes have come: sockets and proxies buffer megabytes, and a ping
//! waits behind them. So the receiver notes what arrives, and a sender that has waited long asks it
//! on the connection of heartbeats. Proposals and reads wait on the same signs.

use crate::limits::{APPEND_STALL, BULK_FRAME_BYTES, SLOW_WAIT, TRANSFER_STALL};
use crate::messages::{Forward, LogReport, Request};
use crate::peers::{Lane, Peers};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use prost::Message as _;
use std::sync::Arc;
use tokio::time::Instant;
use tonic::body::Body;

/// What reaches this member.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    last_bulk: Arc<Mutex<Option<Instant>>>,
    snapshots: Arc<()>,
    /// When another member last said that it is receiving.
    last_elsewhere: Mutex<Option<Instant>>,
}

/// Whose arrivals a request waits for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reach {
    /// This member's: the entry is committed.
    Here,
    /// Any member's: the entry is on its way to the leader, or to a quorum.
    Anywhere,
}

/// A sender's knowledge of one transfer.
#[derive(Debug, Default)]
pub(crate) struct Transfer {
    moved: Option<Instant>,
}

impl Arrivals {
    /// A request's body that notes its large frames.
    pub(crate) fn watch(&self, body: Body) -> Body {
        let last = self.last_bulk.clone();
        Body::new(body.map_frame(move |frame| {
            if frame
                .data_ref()
                .is_some_and(|it| it.len() >= BULK_FRAME_BYTES)
            {
                *last.lock() = Some(Instant::now());
            }
            frame
        }))
    }

    /// Held while a snapshot is received and installed. The server's pings end that on a dead connection.
    pub(crate) fn hold_for_snapshot(&self) -> Arc<()> {
        self.snapshots.clone()
    }

    /// Takes another member's report. Probes bring one each second.
    pub(crate) fn note_report(&self, report: LogReport) {
        if report.is_receiving == Some(true) {
            *self.last_elsewhere.lock() = Some(Instant::now());
        }
    }

    /// `deadline`, or a later one while bytes move.
    pub(crate) fn extend(&self, deadline: Instant, reach: Reach) -> Instant {
        let here = *self.last_bulk.lock();
        let moved = match reach {
            Reach::Here => here,
            Reach::Anywhere => here.max(*self.last_elsewhere.lock()),
        };
        moved.map_or(deadline, |at| {
            (at + TRANSFER_STALL).clamp(deadline, deadline + SLOW_WAIT)
        })
    }

    /// Ends when `deadline` is over, and no bytes move.
    pub(crate) async fn stall(&self, deadline: Instant, reach: Reach) {
        let mut end = deadline;
        loop {
            tokio::time::sleep_until(end).await;
            end = self.extend(deadline, reach);
            if end <= Instant::now() {
                return;
            }
        }
    }

    /// Whether entries or a snapshot are arriving.
    pub(crate) fn are_under_way(&self) -> bool {
        Arc::strong_count(&self.snapshots) > 1
            || self
                .last_bulk
                .lock()
                .is_some_and(|at| at.elapsed() < APPEND_STALL)
    }
}

impl Transfer {
    /// One that counts as moving from here on.
    pub(crate) fn begun() -> Self {
        Self {
            moved: Some(Instant::now()),
        }
    }

    /// Asks the receiver. `if_untold` is the answer of one that is too old to give any.
    pub(crate) async fn is_moving(
        &mut self,
        peers: &Peers,
        (member, address): (u64, &str),
        if_untold: bool,
    ) -> bool {
        let report = tokio::time::timeout(APPEND_STALL, report(peers, member, address)).await;
        if matches!(report, Ok(Some(it)) if it.is_receiving.unwrap_or(if_untold)) {
            self.moved = Some(Instant::now());
        }
        self.moved.is_some_and(|at| at.elapsed() < TRANSFER_STALL)
    }
}

async fn report(peers: &Peers, member: u64, address: &str) -> Option<LogReport> {
    let mut client = peers.client(member, address, Lane::Control).await.ok()?;
    let probe = Forward {
        request: Some(Request::Progress(true)),
    };
    let answer = client.forward(peers.envelope(member, probe.encode_to_vec().into()));
    LogReport::decode(answer.await.ok()?.into_inner().body).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn a_wait_lasts_while_bytes_move_where_it_needs_them_but_not_for_ever() {
        let (limit, seconds) = (TRANSFER_STALL, Duration::from_secs);
        for (reach, moving_seconds, expected) in [
            (Reach::Anywhere, 0, limit),
            (Reach::Anywhere, 95, seconds(95) + TRANSFER_STALL),
            (Reach::Anywhere, 10_000, limit + SLOW_WAIT),
            (Reach::Here, 95, limit),
        ] {
            let (arrivals, begun) = (Arrivals::default(), Instant::now());
            let reports = async {
                for second in 1..=u64::MAX {
                    tokio::time::sleep_until(begun + seconds(second)).await;
                    arrivals.note_report(LogReport {
                        is_receiving: Some(second <= moving_seconds),
                        ..LogReport::default()
                    });
                }
            };
            tokio::select! {
                () = arrivals.stall(begun + limit, reach) => {}
                () = reports => {}
            }
            assert_eq!(begun.elapsed().as_secs(), expected.as_secs(), "{reach:?}");
        }
    }
}
