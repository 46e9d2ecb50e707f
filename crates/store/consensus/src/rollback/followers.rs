//! The leader's record of what each follower has acknowledged.
//!
//! A follower that lacks an entry which it acknowledged in this term was rolled back. It may also
//! have forgotten that it elected a newer leader. So it is suspended: its answers do not count until
//! enough other voters have accepted this leader to rule out a newer one.

use crate::messages::AppendResult;
use crate::types::LogId;
use openraft::raft::StreamAppendError;
use std::collections::{BTreeMap, BTreeSet};

/// The followers of the last term in which this member led.
#[derive(Debug, Default)]
pub(crate) struct Followers {
    term: u64,
    /// The number of the last append that was sent.
    sent: u64,
    /// Two sets while the membership changes.
    voters: Vec<BTreeSet<u64>>,
    members: BTreeMap<u64, Follower>,
}

#[derive(Debug, Default)]
struct Follower {
    acknowledged: Option<LogId>,
    /// The number of the last append for which it accepted this leader.
    accepted: u64,
    /// The number of the last append before its rollback was found.
    suspended: Option<u64>,
}

/// What was known when an append was sent. Answers on different connections overtake each other.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Ticket {
    term: u64,
    number: u64,
    target: u64,
    follows_acknowledged: bool,
}

impl Followers {
    pub(crate) fn set_membership(
        &mut self,
        voters: &[BTreeSet<u64>],
        is_member: impl Fn(u64) -> bool,
    ) {
        self.voters = voters.to_vec();
        self.members.retain(|id, _| is_member(*id));
    }

    /// Records an append whose entries follow `previous`.
    pub(crate) fn send(&mut self, term: u64, target: u64, previous: Option<LogId>) -> Ticket {
        if term > self.term {
            self.term = term;
            self.members.clear();
        }
        self.sent += 1;
        Ticket {
            term,
            number: self.sent,
            target,
            follows_acknowledged: previous <= self.members.entry(target).or_default().acknowledged,
        }
    }

    /// Records an answer, and says whether Raft may see it.
    pub(crate) fn admit(&mut self, leader: u64, ticket: Ticket, answer: &AppendResult) -> bool {
        let member = ticket.target;
        if ticket.term != self.term || matches!(answer, Err(StreamAppendError::HigherVote(_))) {
            return true;
        }
        let Some(follower) = self.members.get_mut(&member) else {
            return true;
        };
        follower.accepted = follower.accepted.max(ticket.number);
        if let Ok(matching) = answer {
            follower.acknowledged = follower.acknowledged.max(*matching);
        } else if ticket.follows_acknowledged && follower.suspended.is_none() {
            tracing::warn!(member, "a member came back from an older disk");
            follower.acknowledged = None;
            follower.suspended = Some(self.sent);
        }
        let Some(since) = follower.suspended else {
            return true;
        };
        if self.may_have_newer_leader(leader, member, since) {
            return false;
        }
        tracing::info!(member, "a member gets the log entries that it lost");
        if let Some(follower) = self.members.get_mut(&member) {
            follower.suspended = None;
        }
        true
    }

    /// A member that is suspended in `term`.
    pub(crate) fn suspended(&self, term: u64) -> Option<u64> {
        let mut members = self.members.iter();
        let (id, _) = members.find(|(_, follower)| follower.suspended.is_some())?;
        (term == self.term).then_some(*id)
    }

    /// Whether `member` is a quorum with the voters that accepted no append after `since`.
    fn may_have_newer_leader(&self, leader: u64, member: u64, since: u64) -> bool {
        let confirms = |id: u64| {
            let accepted = self.members.get(&id).map_or(0, |it| it.accepted);
            id == leader || (id != member && accepted > since)
        };
        let mut sets = self.voters.iter();
        sets.any(|set| set.iter().filter(|id| !confirms(**id)).count() > set.len() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Vote;

    fn entry(index: u64) -> LogId {
        LogId::new_term_index(1, index)
    }

    fn conflict(index: u64) -> AppendResult {
        Err(StreamAppendError::Conflict(entry(index)))
    }

    /// Member 1 leads, and all have acknowledged entry 9.
    fn cluster(voters: u64) -> Followers {
        let mut followers = Followers::default();
        followers.set_membership(&[(1..=voters).collect()], |_| true);
        for member in 2..=voters {
            assert!(beat(&mut followers, member, &Ok(Some(entry(9)))));
        }
        followers
    }

    fn beat(followers: &mut Followers, member: u64, answer: &AppendResult) -> bool {
        let ticket = followers.send(1, member, Some(entry(9)));
        followers.admit(1, ticket, answer)
    }

    #[test]
    fn a_rolled_back_follower_counts_when_no_newer_leader_is_possible() {
        for (voters, needed) in [(2, 0), (3, 1), (4, 1), (5, 2)] {
            let mut followers = cluster(voters);
            for other in 3..3 + needed {
                assert!(!beat(&mut followers, 2, &conflict(9)), "{voters}");
                assert_eq!(followers.suspended(1), Some(2));
                assert_eq!(followers.suspended(2), None);
                assert!(beat(&mut followers, other, &Ok(Some(entry(9)))));
            }
            assert!(beat(&mut followers, 2, &conflict(9)), "{voters}");
            assert_eq!(followers.suspended(1), None);
        }
    }

    #[test]
    fn a_late_answer_or_a_higher_vote_confirms_nothing() {
        let mut followers = cluster(3);
        let early = followers.send(1, 3, Some(entry(9)));
        assert!(!beat(&mut followers, 2, &conflict(9)));
        assert!(followers.admit(1, early, &Ok(Some(entry(9)))));
        let higher = Err(StreamAppendError::HigherVote(Vote::new(2, 3)));
        assert!(beat(&mut followers, 3, &higher));
        assert!(!beat(&mut followers, 2, &conflict(9)));
    }

    #[test]
    fn an_overtaken_conflict_or_one_in_a_new_term_is_no_rollback() {
        let mut followers = cluster(3);
        let early = followers.send(1, 2, Some(entry(12)));
        assert!(beat(&mut followers, 2, &Ok(Some(entry(15)))));
        assert!(followers.admit(1, early, &conflict(12)));
        let next_term = followers.send(3, 2, Some(entry(15)));
        assert!(followers.admit(1, next_term, &conflict(15)));
    }

    #[test]
    fn followers_that_went_back_together_confirm_the_leader_for_each_other() {
        let mut followers = cluster(3);
        let counted = [2, 3, 2, 3].map(|member| beat(&mut followers, member, &conflict(9)));
        assert_eq!(counted, [false, false, true, true]);
    }
}
