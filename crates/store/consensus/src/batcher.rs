//! Hands a leader's proposals to Raft in batches.
//!
//! Each batch costs a turn of Raft, a message to each follower, a sync and a write of the state. Sent
//! one by one, the first proposal would start a batch at once, while others are about to be ready.
//!
//! Invariant: a proposal keeps its term. If it waits here beyond that term, Raft refuses it.

use crate::durable::At;
use crate::limits::{BATCH_PROPOSALS, BATCH_WAIT, BATCHES_IN_FLIGHT};
use crate::stopped::unless_stopped;
use crate::types::{Proposal, Raft, TypeConfig};
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use std::collections::VecDeque;
use std::convert::Infallible;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{mpsc, oneshot};

/// A leader gave no outcome.
pub(crate) enum LeadError {
    /// Certainly not done.
    NotDone(String),
    /// Perhaps done.
    Unknown(String),
}

/// The way to the task that makes the batches. Clones share it.
#[derive(Clone)]
pub(crate) struct Batcher {
    raft: Raft,
    queue: mpsc::Sender<Queued>,
}

/// Closes when a proposer has its answer, or gives up.
type Ended = oneshot::Receiver<Infallible>;

struct Queued {
    proposal: Proposal,
    term: u64,
    responder: ProgressResponder<TypeConfig, ClientWriteResult<TypeConfig>>,
    ended: Ended,
}

impl Batcher {
    /// Also returns its task, which the caller runs.
    pub(crate) fn new(raft: &Raft) -> (Self, impl Future<Output = ()> + use<>) {
        let (queue, queued) = mpsc::channel(BATCH_PROPOSALS);
        let raft = raft.clone();
        let task = submit_batches(raft.clone(), queued);
        (Self { raft, queue }, task)
    }

    /// Proposes at this replica, which should be the leader of `term`. In another term nothing is
    /// done. Returns the position of the entry once it is applied here.
    pub(crate) async fn lead(&self, proposal: Proposal, term: u64) -> Result<At, LeadError> {
        let (responder, answered) = ProgressResponder::complete_only();
        let (_waiting, ended) = oneshot::channel();
        let queued = Queued {
            proposal,
            term,
            responder,
            ended,
        };
        if self.queue.send(queued).await.is_err() {
            return Err(LeadError::NotDone("the replica is closing".into()));
        }
        match answered.await {
            Ok(Ok(done)) => Ok(At::from(done.log_id)),
            Ok(Err(ClientWriteError::ForwardToLeader(_))) => {
                Err(LeadError::NotDone("the leader has changed".into()))
            }
            Ok(Err(error)) => Err(LeadError::Unknown(error.to_string())),
            Err(_) => {
                let fatal = unless_stopped(&self.raft, async {}).await.err();
                Err(LeadError::Unknown(
                    fatal.unwrap_or_else(|| "Raft has stopped".into()),
                ))
            }
        }
    }
}

async fn submit_batches(raft: Raft, mut queue: mpsc::Receiver<Queued>) {
    let (mut batch, mut in_flight) = (Vec::new(), VecDeque::<Ended>::new());
    while queue.recv_many(&mut batch, BATCH_PROPOSALS).await > 0 {
        in_flight.retain_mut(|ended| ended.try_recv() == Err(TryRecvError::Empty));
        if in_flight.len() >= BATCHES_IN_FLIGHT
            && let Some(oldest) = in_flight.pop_front()
        {
            // Either way the batch goes next.
            let _ = tokio::time::timeout(BATCH_WAIT, oldest).await;
        }
        // Tokio resumes this task when its worker has run the others that are ready.
        tokio::task::yield_now().await;
        batch.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(BATCH_PROPOSALS));
        let submitted = unless_stopped(&raft, submit(&raft, &mut batch)).await;
        in_flight.extend(submitted.ok().flatten());
        // After a stop, this tells the proposers.
        batch.clear();
    }
}

/// Raft merges the writes that wait in its own queue. Returns the end of the last one.
async fn submit(raft: &Raft, batch: &mut Vec<Queued>) -> Option<Ended> {
    let mut last = None;
    for queued in batch.drain(..) {
        let write = raft.write(queued.proposal).with_leader(queued.term);
        write.responder(queued.responder).await.ok()?;
        last = Some(queued.ended);
    }
    last
}
