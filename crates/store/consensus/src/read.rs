//! Linearizable reads by read-index (Raft dissertation, section 6.4): no clock is trusted.
//!
//! The leader confirms with a majority that it still leads, and names the index that a read must
//! have seen. Reads that wait at the same time share one confirmation.

use crate::arrivals::Reach;
use crate::consensus::Consensus;
use crate::limits::{CONFIRM_TIMEOUT, READ_DEADLINE, READS_PER_ROUND, RETRY_PAUSE};
use crate::messages::{Answer, Request};
use crate::metrics;
use crate::propose::AskError;
use crate::stopped::unless_stopped;
use crate::types::Raft;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{LinearizerOption, ReadPolicy};
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{ReadError, View};
use std::sync::{Arc, Weak};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// The index that a read at the leader must have seen; an error says why there is none.
pub(crate) async fn index(raft: &Raft) -> Result<u64, String> {
    let applied = || {
        let applied = raft.metrics().borrow_watched().last_applied;
        applied.map_or(0, |at| at.index)
    };
    if seeded::makes(Bug::UnconfirmedRead) {
        return Ok(applied());
    }
    let policy = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(CONFIRM_TIMEOUT);
    match unless_stopped(raft, raft.get_read_linearizer(policy)).await? {
        Ok(_) if seeded::makes(Bug::LeaderRestored) => Ok(applied()),
        Ok(linearizer) => Ok(linearizer.read_log_id().index()),
        Err(error) => Err(error.to_string()),
    }
}

/// A read that waits for the index it must have seen.
pub(crate) type Waiting = oneshot::Sender<Result<u64, String>>;

/// Confirms for all reads that wait at once: each gets a confirmation that began after the read
/// did. Ends with the replica.
pub(crate) async fn confirm(replica: Weak<Consensus>, mut reads: mpsc::Receiver<Waiting>) {
    let mut round = Vec::new();
    while reads.recv_many(&mut round, READS_PER_ROUND).await > 0 {
        // A confirmation costs every member some work. Whoever has come but not been heard yet
        // shares it: nobody waits for that on an idle server, and on a busy one it is done for
        // many.
        tokio::task::yield_now().await;
        round.extend(std::iter::from_fn(|| reads.try_recv().ok()).take(READS_PER_ROUND));
        let Some(replica) = replica.upgrade() else {
            return;
        };
        let confirmed = replica.confirmation().await;
        if seeded::makes(Bug::SharedConfirmation) {
            round.extend(std::iter::from_fn(|| reads.try_recv().ok()));
        }
        for read in round.drain(..) {
            // Whoever read may have given up meanwhile.
            let _ = read.send(confirmed.clone());
        }
    }
}

impl Consensus {
    pub(crate) async fn read_view(&self) -> Result<Arc<View>, ReadError> {
        let begun = Instant::now();
        let deadline = begun + READ_DEADLINE;
        let result = loop {
            if let Some(trouble) = self.agreement.diverged() {
                break Err(ReadError(trouble));
            }
            // Without room a follower applies nothing: it would wait in vain for what it is to have
            // seen.
            if !self.leads()
                && let Err(full) = self.space.check_follower(self.node(), 0)
            {
                self.space.note_refusal();
                break Err(ReadError(full.lasting()));
            }
            if let Some(lost) = self.still_no_majority().await {
                break Err(ReadError(lost.to_string()));
            }
            let asked = tokio::time::timeout_at(deadline, self.confirmed()).await;
            let reason = match asked {
                Ok(Ok(index)) => break self.applied_view(index, deadline).await,
                Ok(Err(reason)) => reason,
                Err(_) => "the leader did not confirm in time".to_owned(),
            };
            if Instant::now() >= deadline || self.is_closing() {
                break Err(ReadError(reason));
            }
            self.leader_may_have_changed(RETRY_PAUSE).await;
        };
        ::metrics::histogram!(metrics::READ_SECONDS).record(begun.elapsed());
        result
    }

    fn leads(&self) -> bool {
        self.leadership_now().leader == Some(self.node())
    }

    /// Waits for a confirmation that begins after this.
    async fn confirmed(&self) -> Result<u64, String> {
        let closing = || "the replica is closing".to_owned();
        let (read, answer) = oneshot::channel();
        self.reads.send(read).await.map_err(|_| closing())?;
        answer.await.unwrap_or_else(|_| Err(closing()))
    }

    /// One confirmation, given up when another leader than the one asked is known.
    async fn confirmation(&self) -> Result<u64, String> {
        let mut leadership = self.leadership.clone();
        let asked = leadership.borrow_and_update().leader;
        let deadline = Instant::now() + READ_DEADLINE;
        tokio::select! {
            confirmed = tokio::time::timeout_at(deadline, self.read_index(deadline)) => {
                confirmed.unwrap_or_else(|_| Err("the leader did not confirm in time".into()))
            }
            Ok(_) = leadership.wait_for(|known| known.leader != asked) => Err("the leader changed".into()),
        }
    }

    async fn read_index(&self, deadline: Instant) -> Result<u64, String> {
        match self.leadership_now().leader {
            _ if seeded::makes(Bug::FollowerRead) => Ok(0),
            None => Err("no leader is known".into()),
            Some(leader) if leader == self.node() => index(&self.raft).await,
            Some(leader) => match self.ask(leader, Request::ReadIndex(true), deadline).await {
                Ok(Answer::ReadIndex(index)) => Ok(index),
                Ok(Answer::Refused(reason) | Answer::Unknown(reason)) => Err(reason),
                Ok(_) => Err("the leader answered another question".into()),
                Err(AskError::NotSent(reason) | AskError::Lost(reason)) => Err(reason),
            },
        }
    }

    async fn applied_view(&self, index: u64, deadline: Instant) -> Result<Arc<View>, ReadError> {
        self.await_applied(index, deadline).await?;
        Ok(self.feed.view())
    }

    /// Waits until an entry is applied here. The deadline waits while entries are on their way.
    pub(crate) async fn await_applied(
        &self,
        index: u64,
        deadline: Instant,
    ) -> Result<(), ReadError> {
        // A new leader's first entry can wait behind a large one.
        let reach = if self.leads() {
            Reach::Anywhere
        } else {
            Reach::Here
        };
        let mut progress = self.progress.clone();
        tokio::select! {
            biased;
            reached = progress.wait_for(|progress| progress.index >= index) => {
                reached.map(drop).map_err(|_| ReadError("the replica is closing".into()))
            }
            () = self.peers.arrivals.stall(deadline, reach) => Err(ReadError(format!(
                "entry {index} was not applied here in time"
            ))),
        }
    }
}
