//! Decides whether a member may take part. A removed member never may. A member that has voted and
//! starts with an empty log may not either, because its vote could lose entries that it
//! acknowledged.
//!
//! All members refuse the messages of a removed member. That member learns of its removal from the
//! log, or by asking the others.

use crate::consensus::Consensus;
use crate::limits::{ASK_DEADLINE, LEADERLESS, MEMBERSHIP_PERIOD};
use crate::messages::{Answer, Request};
use crate::propose::AskError;
use crate::read;
use crate::state_machine::Progress;
use crate::types::Raft;
use futures::FutureExt as _;
use futures::stream::{FuturesUnordered, StreamExt as _};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use pontoon_state::records::{self, Wish};
use pontoon_state::{Feed, Replica as _};
use pontoon_types::internal::suggest;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use tokio::sync::watch;
use tokio::time::Instant;

/// What a member learns when it asks whether it may take part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// It may.
    Admitted,
    /// It must not, for good; says why, and what would do.
    Expelled(String),
    /// Nobody could tell.
    Unknown(String),
}

/// The members, and whether each votes. `None` until Raft's configuration is known to be committed.
/// Before that, a leaving member may be needed for a majority, and the change may be lost.
fn settled_members(raft: &Raft, applied: Progress) -> Option<BTreeMap<u64, bool>> {
    let metrics = raft.server_metrics().borrow_watched().clone();
    let config = &metrics.membership_config;
    let at = config.log_id().map_or(0, |id| id.index);
    (at <= applied.index).then(|| {
        let membership = config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let members = membership.nodes().map(|(id, _)| *id);
        members.map(|id| (id, voters.contains(&id))).collect()
    })
}

/// What `member` is told when it asks.
pub(crate) async fn answer(
    raft: &Raft,
    feed: &Arc<Feed>,
    progress: &watch::Receiver<Progress>,
    member: u64,
    empty: bool,
) -> Answer {
    let present = || settled_members(raft, *progress.borrow());
    if let Some(members) = present()
        && !members.contains_key(&member)
        && records::is_removed(&feed.view(), member)
    {
        return Answer::Declined(removed(member));
    }
    if !empty {
        return Answer::Admitted(true);
    }
    let index = match read::index(raft).await {
        Ok(index) => index,
        Err(reason) => return Answer::Refused(reason),
    };
    let mut progress = progress.clone();
    let applied = progress.wait_for(|progress| progress.index >= index);
    if !matches!(tokio::time::timeout(ASK_DEADLINE, applied).await, Ok(Ok(_))) {
        return Answer::Refused("this member lags behind".into());
    }
    if records::is_removed(&feed.view(), member) {
        return Answer::Declined(removed(member));
    }
    match present() {
        None => Answer::Refused("the membership is changing".into()),
        Some(members) if members.get(&member) == Some(&true) => Answer::Declined(wiped(member)),
        Some(_) => Answer::Admitted(true),
    }
}

/// Why a removed member is refused.
pub(crate) fn removed(member: u64) -> String {
    format!(
        "member {member} was removed from this cluster, and its id is never used again: to join as another member, start \
         with an empty data directory and a new token (`pontoon cluster token create --role server`)"
    )
}

fn wiped(member: u64) -> String {
    format!(
        "member {member} votes in this cluster, and its log is gone: with what it acknowledged forgotten, it must not take \
         part. Remove it (`{command}`), then join with an empty data directory and a new token",
        command = suggest!("pontoon cluster remove {}", member)
    )
}

impl Consensus {
    /// Whether nothing was ever written to this member's log.
    ///
    /// # Errors
    /// The reason why Raft has stopped.
    pub async fn is_blank(&self) -> Result<bool, String> {
        let initialized = self.raft.is_initialized().await;
        initialized
            .map(|known| !known)
            .map_err(|error| error.to_string())
    }

    /// Whether this member knows of a working leader. It must have heard the leader recently. If it
    /// leads itself, a majority must have answered recently. Nobody sends to a removed member, and
    /// a learner or a leader that is about to hand over does not notice its removal otherwise.
    pub(crate) fn has_working_leader(&self) -> bool {
        let leader = self.leadership_now().leader;
        if leader != Some(self.node()) {
            return leader.is_some() && self.peers.unled() < LEADERLESS;
        }
        let metrics = self.raft.metrics().borrow_watched().clone();
        let acked = metrics.last_quorum_acked;
        // A sole voter is its own majority. It gets no acknowledgements while its learners are
        // down.
        metrics.membership_config.membership().voter_ids().count() == 1
            || acked.is_some_and(|acked| acked.elapsed() < LEADERLESS)
    }

    /// Asks the other members whether this one may take part. `known` are members beside those that
    /// the log names.
    ///
    /// A removal is final, so one member that knows of it is enough. Permission is certain only for
    /// a member with an empty log: it comes from a member that a majority has just confirmed. Any
    /// other member could get it from a member that was removed itself.
    pub async fn standing(&self, known: &BTreeMap<u64, String>) -> Standing {
        let empty = match self.is_blank().await {
            Ok(empty) => empty,
            Err(reason) => return Standing::Unknown(reason),
        };
        let mut others = known.clone();
        others.extend(
            self.members()
                .into_iter()
                .map(|member| (member.id, member.address)),
        );
        others.remove(&self.node());
        if others.is_empty() {
            return Standing::Unknown("no other member is known".into());
        }
        let deadline = Instant::now() + ASK_DEADLINE;
        let ask = |(member, address): (u64, String)| async move {
            let asked = Request::Standing(empty);
            (member, self.ask_at(member, &address, asked, deadline).await)
        };
        let mut answers: FuturesUnordered<_> = others.into_iter().map(ask).collect();
        let (mut admitted, mut reasons) = (false, Vec::new());
        while let Some((member, answer)) = answers.next().await {
            match answer {
                Ok(Answer::Declined(reason)) => return Standing::Expelled(reason),
                Ok(Answer::Admitted(_)) if empty => return Standing::Admitted,
                Ok(Answer::Admitted(_)) => admitted = true,
                Ok(Answer::Refused(reason) | Answer::Unknown(reason))
                | Err(AskError::NotSent(reason) | AskError::Lost(reason)) => {
                    reasons.push(format!("member {member}: {reason}"));
                }
                Ok(_) => reasons.push(format!("member {member} answered another question")),
            }
        }
        if admitted {
            Standing::Admitted
        } else {
            Standing::Unknown(reasons.join("; "))
        }
    }
}

/// Keeps the list of members whose messages are refused, and stops this replica when it is on the
/// list. Ends with the replica.
pub(crate) async fn observe(consensus: Weak<Consensus>, fatal: watch::Sender<Option<String>>) {
    let (mut leaderless_since, mut refused) = (Instant::now(), false);
    loop {
        let Some(replica) = consensus.upgrade() else {
            return;
        };
        let (view, me) = (replica.view(), replica.node());
        let present = settled_members(&replica.raft, *replica.progress.borrow());
        let alone = present.as_ref().is_some_and(|present| present.len() < 2);
        if let Some(present) = &present {
            let banished: BTreeSet<u64> = records::members(&view)
                .into_iter()
                .filter(|(id, member)| member.wish == Wish::Removed && !present.contains_key(id))
                .map(|(id, _)| id)
                .collect();
            if banished.contains(&me) {
                fatal.send_replace(Some(removed(me)));
                return;
            }
            replica.peers.banish(banished);
        }
        let leaving = records::is_removed(&view, me);
        let has_leader = replica.has_working_leader();
        if has_leader {
            leaderless_since = Instant::now();
        }
        if refused || (!alone && leaderless_since.elapsed() > LEADERLESS) {
            if let Standing::Expelled(reason) = replica.standing(&BTreeMap::new()).await {
                fatal.send_replace(Some(reason));
                return;
            }
            (refused, leaderless_since) = (false, Instant::now());
        }
        let (feed, mut leadership) = (replica.feed.clone(), replica.leadership.clone());
        let peers = replica.peers.clone();
        drop(replica);
        tokio::time::sleep(MEMBERSHIP_PERIOD).await;
        refused |= peers.was_refused().now_or_never().is_some();
        // A cluster at rest needs no looking after.
        if has_leader && !leaving && !refused && present.is_some() {
            tokio::select! {
                _ = feed.reached(view.revision().next()) => {}
                ended = leadership.changed() => if ended.is_err() { return },
                () = peers.was_refused() => refused = true,
                // Nobody need tell a leader that it has lost its majority.
                () = tokio::time::sleep(LEADERLESS), if !alone => {}
            }
        }
    }
}
