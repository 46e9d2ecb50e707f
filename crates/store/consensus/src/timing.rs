//! When a leader sends heartbeats, and when the others hold an election.
//!
//! openraft's own timers cannot be changed while it runs, and what suits a rack does not suit two
//! continents: with a round trip of 100 ms the limits of a fast network replace a leader every
//! second. So openraft's timers are off, and these tasks take their place. Their limits follow the
//! round trips that this member measures, up to [`MAX_ROUND_TRIP`].
//!
//! Only liveness depends on them. An election begins with a round of pre-votes, which openraft
//! refuses while a leader is heard.

use crate::config::Tuning;
use crate::consensus::Consensus;
use crate::limits::{
    MAX_ROUND_TRIP, PROBE_DEADLINE, PROBE_PERIOD, RETRY_ELECTION, ROUND_TRIP_SAMPLES, START_PROBES,
    TRANSFER_STALL,
};
use crate::messages::Request;
use crate::peers::Lane;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use pontoon_state::Replica as _;
use pontoon_world::World;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// The round trips to the other members.
#[derive(Debug, Default)]
pub(crate) struct RoundTrips(Mutex<BTreeMap<u64, VecDeque<Duration>>>);

impl RoundTrips {
    /// A member answered after so long; `None` when it did not.
    fn note(&self, member: u64, answered: Option<Duration>) {
        let mut members = self.0.lock();
        let Some(answered) = answered else {
            members.remove(&member);
            return;
        };
        let samples = members.entry(member).or_default();
        samples.push_back(answered);
        if samples.len() > ROUND_TRIP_SAMPLES {
            samples.pop_front();
        }
    }

    fn retain(&self, members: &[u64]) {
        self.0.lock().retain(|member, _| members.contains(member));
    }

    /// The round trip to the farthest member. Of a member's last answers the fastest counts: the
    /// others waited for more than the network.
    pub(crate) fn longest(&self) -> Duration {
        let members = self.0.lock();
        let trips = members.values().filter_map(|samples| samples.iter().min());
        trips.max().copied().unwrap_or_default().min(MAX_ROUND_TRIP)
    }
}

/// Limits for one round trip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Limits {
    /// How long a leader may be silent before an election, and a majority before its leader is
    /// silent.
    silence: Duration,
    /// How much later some members begin an election than others.
    spread: Duration,
    /// How long a member that stands for election waits for votes.
    reelection: Duration,
    /// How long a member waits before it asks again whether others hear no leader either.
    retry: Duration,
}

impl Limits {
    /// A heartbeat that is lost is repeated by TCP after about two round trips, and takes another
    /// half to arrive.
    fn new(tuning: &Tuning, round_trip: Duration) -> Self {
        Self {
            silence: tuning.election_max + 3 * round_trip,
            spread: tuning.election_max.saturating_sub(tuning.election_min) / 2 + round_trip,
            reelection: tuning.election_min + 3 * round_trip,
            retry: RETRY_ELECTION + 2 * round_trip,
        }
    }

    /// Whether a leader that a majority has not answered for `unheard` keeps silent, so that those
    /// who hear it may elect another (openraft issue 2080). In between it tries again.
    fn is_mute(&self, unheard: Duration) -> bool {
        let Some(more) = unheard.checked_sub(self.silence) else {
            return false;
        };
        // Long enough for the others to find it silent and to elect.
        let phase = 2 * self.silence + self.spread;
        (more.as_nanos() / phase.as_nanos().max(1)).is_multiple_of(2)
    }
}

/// A random part of a duration.
fn part(of: Duration, world: &World) -> Duration {
    let thousandths = u32::try_from(world.entropy().u64() % 1_000).unwrap_or(0);
    of * thousandths / 1_000
}

impl Consensus {
    fn limits(&self, tuning: &Tuning) -> Limits {
        let mut limits = Limits::new(tuning, self.round_trips.longest());
        if self.peers.congestion.is_anywhere() {
            limits.silence = limits.silence.max(TRANSFER_STALL);
        }
        limits
    }

    /// Sends heartbeats, unless a majority has not answered for too long. This member leads since
    /// `since`.
    async fn beat(&self, tuning: &Tuning, since: Instant) {
        let (is_majority, acked) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let voters = metrics.membership_config.voter_ids().count();
            (voters == 1, metrics.last_quorum_acked)
        };
        let unheard = acked.map_or(Duration::MAX, |acked| acked.elapsed());
        let unheard = unheard.min(since.elapsed());
        if is_majority || !self.limits(tuning).is_mute(unheard) {
            // It fails only when Raft has ended, which others notice.
            let _ = self.raft.trigger().heartbeat().await;
        }
    }

    /// How long ago this member heard a leader, or gave somebody its vote; `None` when neither
    /// happened since it started.
    async fn unled_for(&self) -> Option<Duration> {
        let heard = self.raft.with_raft_state(|state| {
            // A cluster that is being founded has a vote of term 0, which is nobody's.
            let heard = state.vote_last_modified();
            let heard = heard.filter(|_| state.vote_ref().leader_id.term > 0);
            heard.map(|heard| heard.elapsed())
        });
        heard.await.ok().flatten()
    }

    /// Begins an election if it is time, for a member that begins so much `later` than it might.
    /// Gives how long to wait then, and whether there was one.
    async fn elect(
        &self,
        tuning: &Tuning,
        state: ServerState,
        begun: Instant,
        later: Duration,
    ) -> (Duration, bool) {
        let limits = self.limits(tuning);
        let patience = match state {
            // Others may have voted for somebody who did not win either.
            ServerState::Candidate => limits.reelection,
            _ => limits.silence,
        };
        let rest = match self.unled_for().await {
            Some(unled) => (patience + later).saturating_sub(unled),
            None => later.saturating_sub(begun.elapsed()),
        };
        if !rest.is_zero() {
            // Congestion may end before its longer patience does.
            return (rest.min(PROBE_PERIOD), false);
        }
        let is_on = self.election_timer.load(Ordering::Relaxed);
        if is_on && self.agreement.diverged().is_none() && self.may_stand() {
            // As above.
            let _ = self.raft.trigger().elect(true).await;
        }
        (limits.retry, true)
    }

    /// Hears what the others have before this member votes: its own disk may be rolled back.
    async fn probe_at_start(&self) {
        let probes = async {
            self.measure().await;
            // The second try has more time to connect.
            if !self.silent().is_empty() {
                self.measure().await;
            }
        };
        let _ = tokio::time::timeout(START_PROBES, probes).await;
        self.peers.floor.end_first_probes(Instant::now());
    }

    async fn measure(&self) {
        let others = self.members().into_iter();
        let others: Vec<_> = others.filter(|member| member.id != self.node()).collect();
        let ids: Vec<u64> = others.iter().map(|member| member.id).collect();
        self.round_trips.retain(&ids);
        self.silent.retain(&ids);
        let asked = others.into_iter().map(|member| async move {
            let deadline = Instant::now() + PROBE_DEADLINE;
            // A connection costs several round trips.
            let open = self
                .peers
                .channel(member.id, &member.address, Lane::Control);
            let open = tokio::time::timeout_at(deadline, open).await;
            let begun = Instant::now();
            let answer = match open {
                Ok(Ok(_)) => {
                    let (id, address) = (member.id, &member.address);
                    self.ask_on(
                        Lane::Control,
                        id,
                        address,
                        Request::Progress(true),
                        deadline,
                    )
                    .await
                    .ok()
                }
                _ => None,
            };
            self.silent.note(member.id, answer.is_some());
            self.round_trips
                .note(member.id, answer.as_ref().map(|_| begun.elapsed()));
            answer
        });
        let answers = futures::future::join_all(asked).await;
        self.silent.note_leader(answers.into_iter().flatten());
    }
}

/// Measures the round trips to the other members. Ends with the replica.
pub(crate) async fn measure(replica: Weak<Consensus>) {
    if let Some(replica) = replica.upgrade() {
        replica.probe_at_start().await;
    }
    while let Some(replica) = replica.upgrade() {
        replica.measure().await;
        let applied = replica.last_applied();
        replica.peers.floor.note_applied(applied, Instant::now());
        replica.note_backlog();
        drop(replica);
        tokio::time::sleep(PROBE_PERIOD).await;
    }
}

/// Sends heartbeats while this member leads. Ends with the replica.
pub(crate) async fn beat(replica: Weak<Consensus>, tuning: Tuning) {
    // One for all turns: a fresh one has always seen nothing yet, and nobody would ever wait for
    // it.
    let server = replica.upgrade().map(|held| held.raft.server_metrics());
    let Some(mut server) = server else {
        return;
    };
    let mut since = None;
    loop {
        {
            let Some(replica) = replica.upgrade() else {
                return;
            };
            // A leader without other members has nobody to send them to. Idle, it does not wake.
            let (leads, alone) = {
                let known = server.borrow_watched();
                let alone = known.membership_config.nodes().count() == 1;
                (known.state == ServerState::Leader, alone)
            };
            if leads && !alone {
                let since = *since.get_or_insert_with(Instant::now);
                replica.beat(&tuning, since).await;
                drop(replica);
                tokio::time::sleep(tuning.heartbeat).await;
                continue;
            }
        }
        since = None;
        if server.changed().await.is_err() {
            return;
        }
    }
}

/// Begins an election when no leader is heard. Ends with the replica.
pub(crate) async fn elect(replica: Weak<Consensus>, tuning: Tuning, world: World) {
    // As above.
    let server = replica.upgrade().map(|held| held.raft.server_metrics());
    let Some(mut server) = server else {
        return;
    };
    let begun = Instant::now();
    // How much later than it might this member begins: drawn anew for each election, so that
    // members do not begin at once.
    let mut later = part(tuning.heartbeat, &world);
    loop {
        let Some(held) = replica.upgrade() else {
            return;
        };
        let state = server.borrow_watched().state;
        if matches!(state, ServerState::Leader | ServerState::Learner) {
            drop(held);
            if server.changed().await.is_err() {
                return;
            }
            continue;
        }
        let (mut pause, begins) = held.elect(&tuning, state, begun, later).await;
        if begins {
            later = part(held.limits(&tuning).spread, &world);
            pause += part(pause, &world);
        }
        drop(held);
        tokio::time::sleep(pause).await;
    }
}

/// For tests on real time, in which a stalled process looks like a lost leader. Without its timer,
/// a replica still votes, and leads when leadership is handed to it.
pub fn set_election_timer(replica: &Consensus, is_on: bool) {
    replica.election_timer.store(is_on, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn the_farthest_members_fastest_answer_counts_and_who_does_not_answer_is_forgotten() {
        let trips = RoundTrips::default();
        assert_eq!(trips.longest(), ms(0));
        for answered in [ms(2), ms(900), ms(3)] {
            trips.note(2, Some(answered));
        }
        trips.note(3, Some(ms(101)));
        assert_eq!(trips.longest(), ms(101));
        trips.note(3, None);
        assert_eq!(trips.longest(), ms(2));
        for _ in 0..ROUND_TRIP_SAMPLES {
            trips.note(2, Some(ms(5_000)));
        }
        assert_eq!(trips.longest(), MAX_ROUND_TRIP, "a network that got slower");
        trips.retain(&[3]);
        assert_eq!(trips.longest(), ms(0));
    }

    #[test]
    fn elections_are_over_within_a_second_on_a_fast_network_and_wait_for_a_slow_one() {
        let limits = |round_trip| Limits::new(&Tuning::standard(), round_trip);
        let fast = limits(ms(1));
        // The first round may find a member that has heard the leader last.
        assert!(
            fast.silence + fast.spread + 2 * fast.retry < ms(900),
            "{fast:?}"
        );
        let slow = limits(MAX_ROUND_TRIP);
        assert!(slow.silence > 4 * MAX_ROUND_TRIP, "{slow:?}");
    }

    #[test]
    fn a_leader_without_a_majority_is_silent_and_tries_again_in_turn() {
        let limits = Limits::new(&Tuning::standard(), ms(0));
        let phase = 2 * limits.silence + limits.spread;
        assert!(!limits.is_mute(limits.silence - ms(1)));
        assert!(limits.is_mute(limits.silence));
        assert!(limits.is_mute(limits.silence + phase - ms(1)));
        assert!(!limits.is_mute(limits.silence + phase));
        assert!(limits.is_mute(limits.silence + 2 * phase));
    }
}
