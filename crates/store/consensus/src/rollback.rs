//! A member that comes back from an older disk (ADR 48).
//!
//! Its files are consistent, so only the others can tell. `floor` keeps it from supporting a leader
//! that lacks committed entries. `followers` decides when the leader may send it the lost entries.
//! Both only delay or drop messages, which Raft tolerates. Neither stores or deletes anything.

mod floor;
mod followers;

pub(crate) use floor::Floor;
pub(crate) use followers::{Followers, Ticket};

use crate::consensus::Consensus;
use crate::durable::At;
use crate::state_machine::Progress;
use pontoon_state::Replica as _;
use tokio::time::Instant;

impl From<Progress> for At {
    fn from(Progress { term, index }: Progress) -> Self {
        Self { term, index }
    }
}

impl Consensus {
    pub(crate) fn last_applied(&self) -> At {
        At::from(*self.progress.borrow())
    }

    /// Whether this member's log is long enough to stand for election.
    pub(crate) fn may_stand(&self) -> bool {
        let (term, index) = self.last_entry();
        // An installed snapshot can be ahead of the log.
        let last = At { term, index }.max(self.last_applied());
        self.peers.floor.admits(last, Instant::now())
    }

    pub(crate) fn stall_fault(&self) -> Option<String> {
        let applied = self.last_applied();
        let committed = self.peers.floor.stalled(applied, Instant::now())?;
        let members = self.members();
        let votes = members.iter().any(|it| it.id == self.node() && it.voter);
        if !votes || self.no_majority().is_some() {
            return None;
        }
        let advice = if self.has_working_leader() {
            "A large snapshot may still be on its way. If not, check its disk and its network: `pontoon cluster transfer` \
             restarts replication"
        } else {
            "Start the servers that are down: only a server with these entries can lead. If they are lost for good, see \
             \"An older disk\" in docs/guides/recovery.md"
        };
        Some(format!(
            "it makes no progress: it has applied log entry {}, and entry {} is committed. {advice}",
            applied.index, committed.index
        ))
    }

    pub(crate) fn rollback_fault(&self) -> Option<String> {
        let term = self.leadership_now().term.0;
        let member = self.peers.followers.lock().suspended(term)?;
        Some(format!(
            "member {member} came back from an older disk, and does not count until more servers confirm this leader. Start \
             the servers that are down. If they are lost for good, see \"An older disk\" in docs/guides/recovery.md"
        ))
    }
}

/// What to tell an administrator if this replica votes, lags and makes no progress.
#[must_use]
pub fn stall_fault(replica: &Consensus) -> Option<String> {
    replica.stall_fault()
}

/// What to tell an administrator if this replica leads and cannot yet count a rolled-back member.
#[must_use]
pub fn rollback_fault(replica: &Consensus) -> Option<String> {
    replica.rollback_fault()
}
