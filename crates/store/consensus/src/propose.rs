//! Proposing: here where this replica leads, else through the leader.
//!
//! A proposal is sent again only when it was certainly not done. Where its fate is not known, the
//! log tells: only the leader of one term may take it, its entry is applied here too if it was
//! committed, and is not to come any more once an entry of a later term is applied. If neither is
//! seen in time, the outcome is indeterminate. On a narrow link, that time lasts while bytes move.

use crate::arrivals::Reach;
use crate::batcher::LeadError;
use crate::consensus::Consensus;
use crate::copies::large_request;
use crate::durable::At;
use crate::forward::{Destination, Parcel};
use crate::limits::{KEPT_COMMAND_BYTES, PROPOSE_DEADLINE, RETRY_PAUSE, SLOW_WAIT};
use crate::messages::{Answer, Forward, LogReport, Request};
use crate::metrics;
use crate::peers::Lane;
use crate::types::Proposal;
use crate::waiters::Waiter;
use bytes::Bytes;
use pontoon_state::internal::quota::omit_journal_bodies;
use pontoon_state::limits::TRANSACTION_BYTES;
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{Command, Outcome, ProposeError, RequestTag};
use pontoon_telemetry::internal::spans;
use pontoon_telemetry::trace;
use prost::Message as _;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Instrument as _;

enum Attempt {
    Done(Outcome),
    /// Not done, for this reason; worth another try.
    Again(String),
    /// Not done, and waiting here does not help.
    DiskFull(String),
    /// Perhaps done, under the leadership of this term: only the log can tell.
    Unknown(String, u64),
    /// Decided, and the log will not tell here how.
    Hidden(String),
}

impl Consensus {
    pub(crate) async fn propose_command(
        &self,
        mut command: Command,
    ) -> Result<Outcome, ProposeError> {
        let mut _reservation = None;
        if let Command::Transact(transaction) = &mut command {
            let admitted = self.quota.admit(|| self.feed.view(), transaction);
            _reservation = Some(admitted.map_err(|full| {
                ::metrics::counter!(metrics::PROPOSALS, "result" => "unavailable").increment(1);
                ProposeError::Unavailable(full.to_string())
            })?);
            if self.space.is_short() {
                omit_journal_bodies(&self.feed.view(), transaction);
            }
        }
        let bytes = command.encode_for(&self.feed.view());
        let span = match &command {
            // A timer proposes it, also in an idle cluster.
            Command::Compact(_) => tracing::Span::none(),
            _ => tracing::debug_span!(
                target: trace::REQUESTS,
                "propose",
                node = self.node(),
                bytes = bytes.len(),
                term = tracing::field::Empty,
                index = tracing::field::Empty
            ),
        };
        if let Command::Transact(transaction) = &command {
            trace::adopt(&span, &transaction.trace);
        }
        let tag = large_request(&command, bytes.len());
        let decoded = (bytes.len() <= KEPT_COMMAND_BYTES).then_some(command);
        let begun = Instant::now();
        let result = self
            .propose_bytes(bytes, decoded, tag)
            .instrument(span.clone())
            .await;
        self.proposal_metrics.seconds.record(begun.elapsed());
        let label = match &result {
            Ok(_) => {
                self.proposal_metrics.done.increment(1);
                return result;
            }
            Err(ProposeError::Unavailable(_)) => "unavailable",
            Err(ProposeError::Indeterminate(_)) => "indeterminate",
            Err(ProposeError::TooLarge { .. }) => "too_large",
        };
        spans::fail(&span, label);
        ::metrics::counter!(metrics::PROPOSALS, "result" => label).increment(1);
        result
    }

    async fn propose_bytes(
        &self,
        command: Bytes,
        decoded: Option<Command>,
        tag: Option<RequestTag>,
    ) -> Result<Outcome, ProposeError> {
        if command.len() > TRANSACTION_BYTES {
            return Err(ProposeError::TooLarge {
                size: command.len(),
                limit: TRANSACTION_BYTES,
            });
        }
        let decoded = decoded.map(|decoded| (command.clone(), decoded));
        let Some(mut waiter) = self.waiters.register(decoded) else {
            return Err(ProposeError::Unavailable(
                "too many proposals wait for their outcome".into(),
            ));
        };
        let proposal = Proposal {
            origin: waiter.origin,
            command,
        };
        let mut deadline = Instant::now() + PROPOSE_DEADLINE;
        let last = deadline + SLOW_WAIT;
        loop {
            if let Some(trouble) = self.agreement.diverged() {
                return Err(ProposeError::Unavailable(trouble));
            }
            if let Some(lost) = self.still_no_majority().await {
                return Err(ProposeError::Unavailable(lost.to_string()));
            }
            let begun = Instant::now();
            let mut attempt = self.attempt(&proposal, tag, &mut waiter, deadline).await;
            // A slow transfer must not use up the time in which a change of leader is overcome.
            if begun.elapsed() >= PROPOSE_DEADLINE {
                let extended = self.peers.arrivals.extend(deadline, Reach::Anywhere);
                deadline = extended.min(last);
            }
            if let Attempt::Unknown(reason, term) = attempt {
                attempt = self.find_in_log(&mut waiter, reason, term, deadline).await;
            }
            if let Attempt::Unknown(reason, _) = &attempt
                && seeded::makes(Bug::RetryUnknown)
            {
                attempt = Attempt::Again(reason.clone());
            }
            let reason = match attempt {
                Attempt::Done(outcome) => return Ok(outcome),
                Attempt::Unknown(reason, _) | Attempt::Hidden(reason) => {
                    return Err(ProposeError::Indeterminate(reason));
                }
                Attempt::DiskFull(reason) => {
                    self.space.note_refusal();
                    return Err(ProposeError::Unavailable(reason));
                }
                Attempt::Again(reason) => reason,
            };
            if Instant::now() >= deadline || self.is_closing() {
                return Err(ProposeError::Unavailable(reason));
            }
            self.leader_may_have_changed(RETRY_PAUSE).await;
        }
    }

    async fn attempt(
        &self,
        proposal: &Proposal,
        tag: Option<RequestTag>,
        waiter: &mut Waiter,
        deadline: Instant,
    ) -> Attempt {
        let leadership = self.leadership_now();
        let term = leadership.term.0;
        let Some(leader) = leadership.leader else {
            return Attempt::Again("no leader is known".into());
        };
        if leader != self.node() {
            // Its outcome would be told when it is applied here, and without room nothing is.
            if let Err(full) = self.space.check_follower(self.node(), 0) {
                return Attempt::DiskFull(full.lasting());
            }
            return self.forward(leader, term, proposal, waiter, deadline).await;
        }
        if let Err(full) = self.space.admit(leader, &self.feed, &proposal.command) {
            return if self.space.is_stuck() {
                Attempt::DiskFull(full.lasting())
            } else {
                Attempt::Again(full.to_string())
            };
        }
        if seeded::makes(Bug::AckBeforeCommit) {
            let (batcher, proposal) = (self.batcher.clone(), proposal.clone());
            tokio::spawn(async move { batcher.lead(proposal, term).await.is_ok() });
            // Simulated time must pass, or a task that writes until it sees its write never yields.
            tokio::time::sleep(Duration::from_millis(1)).await;
            return Attempt::Done(Outcome::Committed {
                revision: self.feed.view().revision().next(),
                objects: Vec::new(),
            });
        }
        tokio::select! {
            led = self.copies.lead(proposal.clone(), term, tag) => match led {
                Ok(at) => {
                    record(at);
                    outcome_of_committed(waiter)
                }
                Err(LeadError::NotDone(reason)) => Attempt::Again(reason),
                Err(LeadError::Unknown(reason)) => Attempt::Unknown(reason, term),
            },
            // A leader cut off from its majority gets no answer until it is heard again.
            () = self.outlived_or_stalled(term, deadline) => Attempt::Unknown("no quorum confirmed it".into(), term),
        }
    }

    async fn forward(
        &self,
        leader: u64,
        term: u64,
        proposal: &Proposal,
        waiter: &mut Waiter,
        deadline: Instant,
    ) -> Attempt {
        tokio::select! {
            // Applied here before the leader's reply arrived.
            Ok(outcome) = &mut waiter.outcome => Attempt::Done(outcome),
            answer = self.carried((leader, term), proposal) => match answer {
                Err(AskError::NotSent(reason)) => Attempt::Again(reason),
                Err(AskError::Lost(reason)) => Attempt::Unknown(reason, term),
                Ok(Answer::Refused(reason)) => Attempt::Again(reason),
                Ok(Answer::DiskFull(reason)) => Attempt::DiskFull(reason),
                Ok(Answer::Unknown(reason)) => Attempt::Unknown(reason, term),
                Ok(Answer::Committed(at)) => {
                    record(at);
                    self.committed(at, waiter).await
                }
                Ok(_) => Attempt::Unknown("the leader answered another question".into(), term),
            },
            () = self.outlived_or_stalled(term, deadline) => Attempt::Unknown("the leader did not answer".into(), term),
        }
    }

    /// What the leader of a term answers to a proposal, which goes to it with others.
    async fn carried(&self, to: Destination, proposal: &Proposal) -> Result<Answer, AskError> {
        let closing = || "the replica is closing".to_owned();
        let (answer, answered) = oneshot::channel();
        let parcel = Parcel {
            to,
            proposal: proposal.clone(),
            answer,
        };
        let sent = self.parcels.send(parcel).await;
        sent.map_err(|_| AskError::NotSent(closing()))?;
        answered
            .await
            .unwrap_or_else(|_| Err(AskError::Lost(closing())))
    }

    /// The proposal is entry `at`, which is committed: its outcome is told when it is applied here,
    /// unless a snapshot brings it.
    async fn committed(&self, at: At, waiter: &mut Waiter) -> Attempt {
        let deadline = Instant::now() + PROPOSE_DEADLINE;
        // Either way the outcome is there or does not come any more in time.
        let _ = self.await_applied(at.index, deadline).await;
        outcome_of_committed(waiter)
    }

    /// Waits for the log to tell what became of a proposal that only the leader of `term` could
    /// take.
    ///
    /// Terms never go down along the log: once an entry of a later one is applied here, what the
    /// leader of `term` appended is either applied here as well, or never will be anywhere.
    async fn find_in_log(
        &self,
        waiter: &mut Waiter,
        reason: String,
        term: u64,
        deadline: Instant,
    ) -> Attempt {
        tokio::select! {
            Ok(outcome) = &mut waiter.outcome => return Attempt::Done(outcome),
            () = self.closed() => {}
            () = self.outlived(term, deadline) => {}
        }
        // Read before the outcome: outcomes are told before progress is.
        let outlived = self.progress.borrow().term > term;
        match waiter.outcome.try_recv() {
            Ok(outcome) => Attempt::Done(outcome),
            Err(_) if outlived && (!waiter.is_obscured() || seeded::makes(Bug::RetryObscured)) => {
                Attempt::Again(reason)
            }
            Err(_) => Attempt::Unknown(reason, term),
        }
    }

    /// Waits until an entry of a later term than `term` is applied here, or the deadline.
    async fn outlived(&self, term: u64, deadline: Instant) {
        let mut applied = self.term.clone();
        let passed = applied.wait_for(|applied| *applied > term);
        // Whoever waits looks for itself what it was.
        let _ = tokio::time::timeout_at(deadline, passed).await;
    }

    /// As [`Consensus::outlived`], but the deadline waits while bytes move.
    async fn outlived_or_stalled(&self, term: u64, deadline: Instant) {
        let mut applied = self.term.clone();
        tokio::select! {
            biased;
            _ = applied.wait_for(|applied| *applied > term) => {}
            () = self.peers.arrivals.stall(deadline, Reach::Anywhere) => {}
        }
    }

    /// Asks the leader something.
    pub(crate) async fn ask(
        &self,
        leader: u64,
        request: Request,
        deadline: Instant,
    ) -> Result<Answer, AskError> {
        let Some(address) = self.address_of(leader) else {
            return Err(AskError::NotSent(format!(
                "the address of member {leader} is not known"
            )));
        };
        self.ask_at(leader, &address, request, deadline).await
    }

    /// Asks the member at an address something.
    pub(crate) async fn ask_at(
        &self,
        member: u64,
        address: &str,
        request: Request,
        deadline: Instant,
    ) -> Result<Answer, AskError> {
        let lane = Lane::of_request(request.encoded_len());
        self.ask_on(lane, member, address, request, deadline).await
    }

    /// As [`Consensus::ask_at`], on a connection of the caller's choice.
    pub(crate) async fn ask_on(
        &self,
        lane: Lane,
        member: u64,
        address: &str,
        request: Request,
        deadline: Instant,
    ) -> Result<Answer, AskError> {
        let client = self.peers.client(member, address, lane);
        let mut client = tokio::time::timeout_at(deadline, client)
            .await
            .map_err(|_| AskError::NotSent(format!("{address} does not answer")))?
            .map_err(|error| AskError::NotSent(error.to_string()))?;
        let body = Forward {
            request: Some(request),
        }
        .encode_to_vec();
        let call = client.forward(self.peers.envelope(member, body.into()));
        let answer = tokio::time::timeout_at(deadline, call).await;
        let answer =
            answer.map_err(|_| AskError::Lost("the leader did not answer in time".into()))?;
        let envelope = answer.map_err(|status| {
            self.peers.forget(member, lane);
            if was_not_sent(&status) {
                AskError::NotSent(status.to_string())
            } else {
                AskError::Lost(format!(
                    "the call to member {member} failed: {}",
                    status.message()
                ))
            }
        })?;
        let body = envelope.into_inner().body;
        let report = LogReport::decode(body.clone());
        let report = report.map_err(|error| AskError::Lost(error.to_string()))?;
        self.peers.floor.note_report(report);
        self.peers.arrivals.note_report(report);
        if report.is_congested {
            self.peers.congestion.note_report();
        }
        crate::compat::decode(body)
            .map_err(|error| AskError::Lost(error.to_string()))?
            .ok_or_else(|| AskError::Lost("the leader's answer is empty".into()))
    }

    /// Waits until who leads changes, at most for `pause`.
    pub(crate) async fn leader_may_have_changed(&self, pause: Duration) {
        let mut leadership = self.leadership.clone();
        leadership.borrow_and_update();
        // Either way it is time to look again.
        let _ = tokio::time::timeout(pause, leadership.changed()).await;
    }
}

/// The leader was asked in vain.
#[derive(Debug, Clone)]
pub(crate) enum AskError {
    /// Nothing reached it.
    NotSent(String),
    /// It may have been done.
    Lost(String),
}

/// Whether a call failed because no connection could be made for it.
fn was_not_sent(status: &tonic::Status) -> bool {
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

/// A committed proposal is never retried, even if its outcome is missing.
fn outcome_of_committed(waiter: &mut Waiter) -> Attempt {
    match waiter.outcome.try_recv() {
        Ok(outcome) => Attempt::Done(outcome),
        Err(_) => Attempt::Hidden("it is committed, and its outcome was not seen here".into()),
    }
}

fn record(at: At) {
    tracing::Span::current()
        .record("term", at.term)
        .record("index", at.index);
}
