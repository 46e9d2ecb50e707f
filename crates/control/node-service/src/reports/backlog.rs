//! The statuses and events of one session on their way to the store.
//!
//! They wait beside the session, so a busy store delays no heartbeat. Only some sessions write at
//! once. The others then write all that has piled up together, and of a pod only its last status.

use super::Reporter;
use crate::calls::down;
use crate::limits::BACKLOG_BYTES;
use bytes::Bytes;
use pontoon_wire::internal::node::v1::{self as wire, PodReport, down::Message};
use prost::Message as _;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

/// What a message counts beside its bytes. It bounds the number of those that wait.
const CHARGE_BYTES: usize = 256;

/// Of one message, with its share of the limit.
pub(crate) struct Waiting {
    reports: Vec<PodReport>,
    events: Vec<Bytes>,
    _room: OwnedSemaphorePermit,
}

/// The session's end.
pub(crate) struct Backlog {
    room: Arc<Semaphore>,
    waiting: mpsc::UnboundedSender<Box<Waiting>>,
}

impl Backlog {
    /// With the end that [`Reporter::write_backlog`] takes.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<Box<Waiting>>) {
        // Each message holds some of `room` until it is written, which bounds the channel.
        let (waiting, receiver) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(BACKLOG_BYTES as usize));
        (Self { room, waiting }, receiver)
    }

    /// Waits while the backlog is full.
    pub(crate) async fn add(&self, reports: Vec<PodReport>, events: Vec<Bytes>) {
        let sizes = reports.iter().map(PodReport::encoded_len);
        let sizes = sizes.chain(events.iter().map(Bytes::len));
        let bytes = sizes.fold(CHARGE_BYTES, |sum, size| sum + size + CHARGE_BYTES);
        let bytes = u32::try_from(bytes).map_or(BACKLOG_BYTES, |it| it.min(BACKLOG_BYTES));
        // Nobody closes the semaphore, and the session ends when its writer does.
        if let Ok(_room) = self.room.clone().acquire_many_owned(bytes).await {
            let _ = self.waiting.send(Box::new(Waiting {
                reports,
                events,
                _room,
            }));
        }
    }
}

impl Reporter {
    /// Writes and acknowledges until the backlog is dropped and empty.
    pub(crate) async fn write_backlog(
        self: &Arc<Self>,
        node: &str,
        mut backlog: mpsc::UnboundedReceiver<Box<Waiting>>,
        sender: &mpsc::Sender<Result<Box<wire::Down>, Status>>,
    ) -> Result<(), Status> {
        while let Some(mut all) = backlog.recv().await {
            let turn = self.writing_sessions.acquire().await;
            let mut later: Vec<_> = std::iter::from_fn(|| backlog.try_recv().ok()).collect();
            for next in &mut later {
                all.reports.append(&mut next.reports);
                all.events.append(&mut next.events);
            }
            Box::pin(self.write_reports(node, &all.reports)).await?;
            Box::pin(self.write_reported_events(node, all.events)).await;
            // An agent that does not read must not keep its turn.
            drop(turn);
            for PodReport { sequence, .. } in all.reports {
                let ack = down(Message::StatusAck(wire::StatusAck { sequence }));
                let sent = sender.send(Ok(ack.into())).await;
                sent.map_err(|_| Status::cancelled("the agent went"))?;
            }
        }
        Ok(())
    }
}
