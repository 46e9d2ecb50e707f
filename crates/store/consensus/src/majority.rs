//! Notices that a replica reaches no majority, so that it refuses requests at once and in words.
//!
//! Only liveness depends on this. A request that is refused here was not sent anywhere.

use crate::consensus::Consensus;
use crate::limits::{LAST_PROBE, LEADERLESS};
use crate::messages::{Answer, Request};
use crate::metrics;
use crate::peers::Lane;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use pontoon_wire::NO_MAJORITY;
use pontoon_wire::internal::Outage;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// A replica hears no leader that has a majority, and too few voters answer it to elect one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoMajority {
    member: u64,
    voters: usize,
    /// The voters that do not answer, with their addresses.
    silent: BTreeMap<u64, String>,
}

/// What the last probes found.
#[derive(Debug, Default)]
pub(crate) struct Silent {
    /// The members that did not answer.
    members: Mutex<BTreeSet<u64>>,
    /// How long the leader says that no majority has answered it, if that is too long. One of the
    /// last two of five members hears a leader all the while.
    leader_alone: Mutex<Option<Duration>>,
}

/// Whether the members that are `there` are a majority of each set of voters. There are two sets
/// while the membership changes.
pub fn is_majority(voters: &[BTreeSet<u64>], there: impl Fn(u64) -> bool) -> bool {
    let decides = |set: &BTreeSet<u64>| set.iter().filter(|id| there(**id)).count() > set.len() / 2;
    voters.iter().all(decides)
}

impl fmt::Display for NoMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |(id, address)| format!("member {id} at {address}");
        let silent: Vec<String> = self.silent.iter().map(named).collect();
        write!(
            f,
            "{NO_MAJORITY}: member {} does not reach {} of {} voters ({}). Start them, or repair the network. If they \
             are lost for good, `pontoon cluster recover` makes a cluster of this server",
            self.member,
            silent.len(),
            self.voters,
            silent.join(", ")
        )
    }
}

impl Silent {
    pub(crate) fn note(&self, member: u64, answered: bool) {
        if answered {
            self.members.lock().remove(&member);
        } else {
            self.members.lock().insert(member);
        }
    }

    /// Takes the answers of one round of probes. Only a leader's has the members' progress.
    pub(crate) fn note_leader(&self, answers: impl Iterator<Item = Answer>) {
        let alone = answers.filter_map(|answer| {
            let Answer::Progress(told) = answer else {
                return None;
            };
            let voters = told.members.iter().filter(|member| member.voter);
            let mut heard: Vec<u64> = voters.map(|it| it.heard_ms.unwrap_or(u64::MAX)).collect();
            heard.sort_unstable();
            heard
                .get(heard.len() / 2)
                .copied()
                .map(Duration::from_millis)
        });
        *self.leader_alone.lock() = alone.min().filter(|alone| *alone >= LEADERLESS);
    }

    pub(crate) fn retain(&self, members: &[u64]) {
        self.members
            .lock()
            .retain(|member| members.contains(member));
    }
}

impl Consensus {
    /// The members that did not answer their last probe, a few seconds ago at most.
    #[must_use]
    pub fn silent(&self) -> BTreeSet<u64> {
        self.silent.members.lock().clone()
    }

    /// Whether this replica reaches no majority, by the last probes.
    #[must_use]
    pub fn no_majority(&self) -> Option<NoMajority> {
        let silent = self.silent();
        if silent.is_empty() {
            return None;
        }
        let is_led = self.peers.unled() < LEADERLESS || self.has_working_leader();
        if is_led && self.silent.leader_alone.lock().is_none() {
            return None;
        }
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        if is_majority(membership.get_joint_config(), |id| !silent.contains(&id)) {
            return None;
        }
        let silent = membership.voter_ids().filter(|id| silent.contains(id));
        let silent = silent.map(|id| (id, self.peers.address(id).unwrap_or_default()));
        Some(NoMajority {
            member: self.node(),
            voters: membership.voter_ids().count(),
            silent: silent.collect(),
        })
    }

    /// As [`Consensus::no_majority`], but the silent voters are asked once more: a request that
    /// comes right after their return waits for the election.
    pub(crate) async fn still_no_majority(&self) -> Option<NoMajority> {
        let lost = self.no_majority()?;
        let deadline = Instant::now() + LAST_PROBE;
        let probes = lost.silent.into_iter().map(|(id, address)| async move {
            let probe = self.ask_on(
                Lane::Control,
                id,
                &address,
                Request::Progress(true),
                deadline,
            );
            if probe.await.is_ok() {
                self.silent.note(id, true);
            }
        });
        futures::future::join_all(probes).await;
        self.no_majority()
    }

    /// How long ago this replica heard a leader, or was heard by a majority as their leader. `None`
    /// when neither is known of the time since its start.
    #[must_use]
    pub fn alone_for(&self) -> Option<Duration> {
        if let Some(alone) = *self.silent.leader_alone.lock() {
            return (alone < Duration::from_millis(u64::MAX)).then_some(alone);
        }
        let acked = self.raft.metrics().borrow_watched().last_quorum_acked;
        let led = self.peers.led().map(|led| led.elapsed());
        led.into_iter()
            .chain(acked.map(|acked| acked.elapsed()))
            .min()
    }

    /// Says in the log and in the metrics when the majority goes and when it is back.
    pub(crate) fn tell_majority(&self, was_lost: &mut bool) {
        let lost = self.no_majority();
        ::metrics::gauge!(metrics::NO_MAJORITY).set(f64::from(u8::from(lost.is_some())));
        match (&lost, *was_lost) {
            (Some(lost), false) => tracing::error!("{lost}"),
            (None, true) => tracing::info!("a quorum of the servers answers again"),
            _ => {}
        }
        *was_lost = lost.is_some();
    }
}

/// Why this replica refuses requests at present, if that lasts until a person acts.
#[must_use]
pub fn outage(replica: &Consensus) -> Option<Outage> {
    let no_quorum = replica.no_majority().map(|_| Outage::NoQuorum);
    no_quorum.or_else(|| replica.space.is_refusing().then_some(Outage::DiskFull))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changing_membership_needs_a_majority_of_both_sets() {
        let voters = [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 3, 4])];
        assert!(is_majority(&voters[..1], |id| id <= 2));
        assert!(!is_majority(&voters, |id| id <= 2));
        assert!(is_majority(&voters, |id| id <= 3));
    }
}
