//! What is known of a run from all members together: entries, which of them are committed, and what each revision
//! changed. Invariants compare members with it.

use crate::history::{is_own, writer};
use crate::member::Member;
use pontoon_api::Revision;
use pontoon_consensus::Inspection;
use pontoon_state::{Change, ChangeSet, Key, Object, Replica as _, View, Watch};
use pontoon_storage::Position;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An entry that some member appended.
#[derive(Debug, Clone)]
pub struct Appended {
    /// CRC-32C and length of its content.
    pub sum: (u32, usize),
    /// The term of the entry before it, where known.
    pub before: Option<u64>,
    /// The client operation that it carries.
    pub operation: Option<u64>,
}

/// What one revision changed: names, and who wrote them; `None` for a removal.
pub type Changed = Vec<(String, Option<u64>)>;

/// A change set that a watch delivered.
#[derive(Debug)]
pub struct Delivered {
    /// The member.
    pub member: u64,
    /// The watch's place before.
    pub after: u64,
    /// The transaction's revision.
    pub revision: u64,
    /// What it changed after that place.
    pub changed: Changed,
    /// Whether no watch had delivered the transaction before.
    pub is_first: bool,
}

/// A member at the end of a turn.
#[derive(Debug)]
pub struct Seen {
    /// Its id.
    pub id: u64,
    /// Which of its lives.
    pub life: u64,
    /// What it says.
    pub says: Inspection,
    /// What it has applied.
    pub view: Arc<View>,
    /// The index it has applied, as its port says.
    pub applied: u64,
}

/// The chronicle of a run.
#[derive(Debug, Default)]
pub struct Chronicle {
    /// Every entry ever appended, by index and term.
    pub entries: BTreeMap<(u64, u64), Appended>,
    /// Entries appended in this turn: member, position, and their content's sum.
    pub appended: Vec<(u64, Position, Appended)>,
    /// The term of each committed entry, as first said.
    pub committed: BTreeMap<u64, u64>,
    /// What members said for the first time to be committed in this turn.
    pub committed_now: Vec<(u64, Position)>,
    /// What each transaction changed, by its revision, as first delivered.
    pub revisions: BTreeMap<u64, Changed>,
    /// The same with the objects themselves.
    pub sets: BTreeMap<u64, Arc<ChangeSet>>,
    /// The own revision of each of these changes.
    pub own: BTreeMap<u64, Vec<u64>>,
    /// The transaction that recorded the first member. The cluster has a level after it.
    pub first_record: Option<u64>,
    /// Every version of every object, by its own revision; `None` is a removal.
    pub versions: BTreeMap<Key, BTreeMap<u64, Option<Arc<Object>>>>,
    /// What watches delivered in this turn.
    pub delivered: Vec<Delivered>,
    /// Members that are open, at the end of this turn.
    pub seen: Vec<Seen>,
    reached: BTreeMap<u64, (u64, u64)>,
    watches: BTreeMap<u64, (u64, u64, Watch)>,
    begun: u64,
}

impl Chronicle {
    /// Takes in what happened in a turn.
    pub fn turn(&mut self, members: &BTreeMap<u64, Member>) {
        self.appended.clear();
        self.committed_now.clear();
        self.delivered.clear();
        self.seen.clear();
        for member in members.values() {
            for appended in member.disk.appended() {
                let entry = Appended {
                    sum: (crc32c::crc32c(&appended.payload), appended.payload.len()),
                    before: appended.before,
                    operation: writer(&appended.payload),
                };
                let at = appended.position;
                self.entries
                    .entry((at.index, at.term))
                    .or_insert_with(|| entry.clone());
                self.appended.push((member.id, at, entry));
            }
            let Some(replica) = member.replica() else {
                self.watches.remove(&member.id);
                continue;
            };
            let seen = Seen {
                id: member.id,
                life: member.lives,
                says: replica.inspect(),
                view: replica.view(),
                applied: replica.applied_index(),
            };
            self.commits(member, &seen);
            self.watch(member, &seen.view, |after| replica.watch(after).ok());
            self.seen.push(seen);
        }
    }

    /// Those in the membership that the newest leader knows; empty before there is one.
    pub fn membership(&self) -> BTreeSet<u64> {
        let leaders = self.seen.iter().filter(|seen| seen.says.leads);
        let leader = leaders.max_by_key(|seen| seen.says.term);
        leader.map_or_else(BTreeSet::new, |leader| leader.says.members.clone())
    }

    /// Every change with its own revision, in order.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = (u64, &Change)> {
        let sets = self.own.values().zip(self.sets.values());
        sets.flat_map(|(own, set)| own.iter().copied().zip(&set.changes))
    }

    /// Whether a later change of the same transaction follows the change of this revision.
    pub fn is_inside(&self, revision: u64) -> bool {
        let next = self.own.range(revision + 1..).next();
        next.is_some_and(|(_, own)| own.contains(&revision))
    }

    /// Takes in a transaction that follows revision `previous`.
    fn learn(&mut self, previous: u64, set: &Arc<ChangeSet>) {
        let revision = set.revision.0;
        let mut own = Vec::new();
        for (index, change) in set.changes.iter().enumerate() {
            let at = set.revision_of(Revision(previous), index).0;
            let key = change.object().key.clone();
            if &*key.resource == MEMBERS {
                self.first_record.get_or_insert(revision);
            }
            let versions = self.versions.entry(key).or_default();
            versions.insert(at, change.after.clone());
            own.push(at);
        }
        self.own.insert(revision, own);
        self.revisions.insert(revision, changed(set));
        self.sets.insert(revision, set.clone());
    }

    fn commits(&mut self, member: &Member, seen: &Seen) {
        let Some(committed) = seen.says.committed else {
            return;
        };
        // Raft goes by what it has asked the log to do: what a leader replaced may still be there for a moment.
        if member.disk.entry_term(committed.index) != Some(committed.term) {
            return;
        }
        let (life, reached) = self.reached.get(&member.id).copied().unwrap_or_default();
        let from = if life == member.lives { reached + 1 } else { 0 };
        for index in from..=committed.index {
            if let Some(term) = member.disk.entry_term(index) {
                let at = Position { term, index };
                self.committed.entry(index).or_insert(term);
                self.committed_now.push((member.id, at));
            }
        }
        let reached = (member.lives, committed.index);
        self.reached.insert(member.id, reached);
    }

    fn watch(
        &mut self,
        member: &Member,
        view: &View,
        begin: impl FnOnce(Revision) -> Option<Watch>,
    ) {
        let running = self
            .watches
            .remove(&member.id)
            .filter(|(life, _, _)| *life == member.lives);
        let (life, mut place, mut watch) = match running {
            Some(running) => running,
            None => {
                // Somewhere in what is kept: every place must do, also one inside a transaction.
                let (oldest, newest) = (view.compacted().0, view.revision().0);
                self.begun += 1;
                let back = self.begun.wrapping_mul(7) % (newest - oldest + 1);
                // The first delivery of a transaction must have all of it.
                let known = self.sets.last_key_value().map_or(0, |(at, _)| *at);
                let after = (newest - back).min(known).max(oldest);
                let Some(watch) = begin(Revision(after)) else {
                    return;
                };
                (member.lives, after, watch)
            }
        };
        loop {
            match watch.poll() {
                Ok(Some(sets)) => {
                    for set in sets {
                        let revision = set.revision.0;
                        let is_first = !self.sets.contains_key(&revision);
                        if is_first {
                            self.learn(place, &set);
                        }
                        self.delivered.push(Delivered {
                            member: member.id,
                            after: place,
                            revision,
                            changed: changed(&set),
                            is_first,
                        });
                        place = revision;
                    }
                }
                Ok(None) => break,
                // It is begun anew in the next turn.
                Err(_) => return,
            }
        }
        self.watches.insert(member.id, (life, place, watch));
    }
}

/// The resource of the members' records.
const MEMBERS: &str = "members.pontoon";

/// Objects of the verb layer are told by their content instead of by who wrote them.
const CONTENT: u64 = 1 << 40;

/// Whether a writer's number is a client's operation; else it stands for an object of the verb layer.
pub const fn is_operation(by: u64) -> bool {
    by < CONTENT
}

fn changed(set: &ChangeSet) -> Changed {
    set.changes.iter().map(told).collect()
}

fn told(change: &Change) -> (String, Option<u64>) {
    let key = &change.object().key;
    if is_own(key) {
        let by = change.after.as_ref().map(|object| writer(&object.json));
        return (key.name.to_string(), by.flatten());
    }
    let content = |object: &Arc<Object>| CONTENT | u64::from(crc32c::crc32c(&object.json));
    (key.to_string(), change.after.as_ref().map(content))
}
