//! Keeps the leader in place. On a busy machine, a stall outlasts any quick election time-out.
//!
//! Long time-outs are no substitute: founders split their first vote, and a hand-over that fails
//! needs an election too.

use super::{Members, in_time};
use pontoon_consensus::Tuning;
use pontoon_consensus::internal::set_election_timer;
use pontoon_fixtures::until;
use pontoon_state::Replica as _;
use pontoon_types::Term;

impl Members {
    /// Three founders without TLS, and their ids with the pinned leader first.
    pub async fn three(tuning: Tuning) -> (Self, [u64; 3]) {
        let members = Self::founded(&[1, 2, 3], tuning).await;
        let leader = members.pin_leader().await;
        (members, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
    }

    /// Waits until all follow one leader, and stops their election timers. It leads until it hands
    /// over. Killing it starts the timers again.
    pub async fn pin_leader(&self) -> u64 {
        let pinning = async {
            loop {
                until("all follow one leader", async || {
                    self.common_leader().is_some()
                })
                .await;
                self.allow_candidates(|_| false);
                let before = self.common_leader();
                // The reads' heartbeats end a round of pre-votes that has begun already.
                for id in self.alive() {
                    // A member with a full disk refuses.
                    let _ = self.at(id).read().await;
                }
                if let Some((leader, _)) = before
                    && self.common_leader() == before
                {
                    *self.pinned.lock() = Some(leader);
                    return leader;
                }
                self.unpin_leader();
            }
        };
        in_time(pinning).await
    }

    pub fn unpin_leader(&self) {
        *self.pinned.lock() = None;
        self.allow_candidates(|_| true);
    }

    /// Of the running members, only these begin elections.
    pub fn allow_candidates(&self, may_stand: impl Fn(u64) -> bool) {
        for id in self.alive() {
            set_election_timer(self.at(id), may_stand(id));
        }
    }

    fn common_leader(&self) -> Option<(u64, Term)> {
        let ids = self.alive();
        let all: Vec<_> = ids.iter().map(|id| self.at(*id).leadership()).collect();
        let ready = all.iter().find(|it| it.ready)?;
        let is_common = all
            .iter()
            .all(|it| (it.leader, it.term) == (ready.leader, ready.term));
        is_common.then_some((ready.leader?, ready.term))
    }
}
