//! A member comes back from an older copy of its disk.
//!
//! Only a rollback that the others can notice is harmless (ADR 48). So every member runs when this
//! one returns, and no other fault begins until it has caught up.

use super::{Cure, Nemesis};
use crate::disk::Loss;
use crate::member::{Member, Setting};
use pontoon_state::Replica as _;
use std::collections::BTreeMap;
use std::time::Duration;

impl Nemesis {
    /// Copies a member's disk, or puts an earlier copy back. Says whether it put one back.
    pub(super) fn roll_back(
        &mut self,
        victim: u64,
        now: Duration,
        members: &mut BTreeMap<u64, Member>,
        setting: &Setting,
    ) -> bool {
        let Some(own) = members[&victim].replica().map(|it| it.inspect()) else {
            return false;
        };
        let replicas = members.values().filter_map(Member::replica);
        let all: Vec<_> = replicas.map(|it| it.inspect()).collect();
        if !all.iter().any(|it| it.ready) || all.iter().any(|it| it.vote != own.vote) {
            return false;
        }
        let Some(copy) = self.copies.remove(&victim) else {
            self.copies.insert(victim, members[&victim].disk.copy());
            return false;
        };
        // Without a leader, this member and one that lags could elect each other.
        let stops_all = self.chance.percent(50);
        let back = now + self.chance.millis(200, 1_000);
        self.cures
            .retain(|(_, cure)| !matches!(cure, Cure::Start(_)));
        for member in members.values_mut() {
            if member.life.is_some() && (stops_all || member.id == victim) {
                member.die(&setting.net, false, Loss::Unsynced);
            }
            self.cures.push((back, Cure::Start(member.id)));
        }
        members[&victim].disk.roll_back(copy);
        self.catching_up = Some((victim, own.last_log.unwrap_or(0)));
        true
    }

    /// Whether the member that was last rolled back has passed the end of its lost log.
    pub(super) fn has_caught_up(&mut self, members: &BTreeMap<u64, Member>) -> bool {
        self.catching_up = self.catching_up.filter(|(id, lost)| {
            let replica = members[id].replica();
            replica.is_none_or(|it| it.applied_index() <= *lost)
        });
        self.catching_up.is_none()
    }
}
