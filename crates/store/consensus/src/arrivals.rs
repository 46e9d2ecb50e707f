//! Tells a slow transfer from a dead one.
//!
//! A sender cannot see how far its bytes have come: sockets and proxies buffer megabytes, and a ping
//! waits behind them. So the receiver notes what arrives, and a sender that has waited long asks it
//! on the connection of heartbeats.

use crate::limits::{APPEND_STALL, BULK_FRAME_BYTES, TRANSFER_STALL};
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
