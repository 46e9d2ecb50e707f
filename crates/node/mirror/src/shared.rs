//! What the threads of a process know of each other. A report is made of it under one lock, and
//! waits for no disk.

use crate::control::{Device, Status, Timing};
use crate::lease::Lease;
use crate::seeded::Bug;
use crate::transport::{Resumption, Ticket};
use pontoon_replication::internal::{
    Activity, Condition, Epoch, Node, Progress, Proposal, ReplicaState, Report, Scrub,
};
use std::sync::Arc;
use std::time::Instant;

pub(crate) struct Shared {
    pub(crate) node: Node,
    /// As it is synced.
    pub(crate) state: ReplicaState,
    pub(crate) scrub: Option<Scrub>,
    pub(crate) bytes: u64,
    pub(crate) is_continuous: bool,
    /// From the beginning of a term until its array is gone. A new process may have inherited one.
    pub(crate) term: Option<TermStatus>,
    /// Counts admissions, resumptions and faults. Each ends the session before it.
    pub(crate) session: u64,
    pub(crate) ticket: Ticket,
    /// The last attempt that has resumed the ticket.
    pub(crate) attempt: u64,
    /// The last command of an agent.
    pub(crate) polled: Instant,
    /// The last request of a primary, or the beginning of its term or of this process.
    pub(crate) heard: Instant,
    /// Since when the disk's thread has worked on one job.
    pub(crate) busy_since: Option<Instant>,
    pub(crate) fault: Option<(Instant, String)>,
    pub(crate) fenced: Option<String>,
    pub(crate) fence_error: Option<String>,
}

#[derive(Default)]
pub(crate) struct TermStatus {
    /// The epoch for which the proposal is meant.
    pub(crate) epoch: Epoch,
    pub(crate) proposal: Option<Proposal>,
    pub(crate) device: Option<Device>,
    pub(crate) lease: Option<Arc<Lease>>,
    pub(crate) progress: Progress,
    pub(crate) resynced_bytes: u64,
}

/// One admission of a primary.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Session {
    pub(crate) number: u64,
    pub(crate) term: Epoch,
}

impl TermStatus {
    fn offered_device(&self) -> Option<Device> {
        let has_expired = self.lease.as_ref()?.has_expired(Instant::now());
        self.device.clone().filter(|_| !has_expired)
    }
}

impl Shared {
    pub(crate) fn obeys(&self, session: Session) -> bool {
        Bug::IgnoredEpoch.is_selected()
            || (session.number == self.session && self.state.obeys(session.term))
    }

    /// A sync that follows a failed one succeeds without the lost data. So a fault ends the session.
    pub(crate) fn fail(&mut self, why: String) {
        self.break_session();
        self.fault = Some((Instant::now(), why));
    }

    /// Ends the session for good.
    pub(crate) fn break_session(&mut self) {
        self.session += 1;
        self.ticket.faults += 1;
    }

    /// Ends the session before it.
    pub(crate) fn begin_session(&mut self, term: Epoch, attempt: u64) -> Session {
        self.session += 1;
        (self.heard, self.attempt) = (Instant::now(), attempt);
        Session {
            number: self.session,
            term,
        }
    }

    /// It needs no server: the ticket shows that this process has admitted the term.
    pub(crate) fn resume(
        &mut self,
        caller: &str,
        term: Epoch,
        asked: Resumption,
    ) -> Option<Session> {
        let config = self.state.config.as_ref()?;
        let is_same =
            config.is_open(term) && config.primary == caller && asked.ticket == self.ticket;
        (is_same && asked.attempt > self.attempt).then(|| self.begin_session(term, asked.attempt))
    }

    pub(crate) fn status(&self, timing: &Timing) -> Status {
        let term = self.term.as_ref();
        let progress = term.map(|it| Progress {
            scrub: self.scrub,
            ..it.progress.clone()
        });
        Status {
            report: Report {
                state: self.state.clone(),
                incarnation: self.ticket.incarnation,
                is_continuous: self.is_continuous,
                activity: self.activity(timing),
                bytes: self.bytes,
                fault: self.fault.as_ref().map(|it| it.1.clone()),
            },
            progress: progress.unwrap_or_default(),
            device: term.and_then(TermStatus::offered_device),
            resynced_bytes: term.map_or(0, |it| it.resynced_bytes),
            fenced: self.fenced.clone(),
            fence_error: self.fence_error.clone(),
        }
    }

    fn activity(&self, timing: &Timing) -> Activity {
        let Some(config) = &self.state.config else {
            return Activity::Silent;
        };
        let has_ended_cleanly =
            self.state.condition == Condition::Clean && self.state.position.term == config.term;
        let silence = self.heard.elapsed();
        match (&self.term, config.primary == self.node) {
            (Some(term), true) => {
                Activity::Primary(term.proposal.clone().filter(|_| term.epoch == config.epoch))
            }
            (Some(_), false) => Activity::Silent,
            (None, true) => Activity::Stopped,
            _ if has_ended_cleanly || silence > timing.expiry => Activity::Expired,
            // The leader must know this position before a primary with an older disk proposes a drop.
            _ if silence > timing.silence / 2 => Activity::Silent,
            _ => Activity::Connected,
        }
    }
}
