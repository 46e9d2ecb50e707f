//! Everything that is known to have been written, in order of revision: what streams and lists are held against.
//!
//! It is put together from acknowledged writes and from what watchers and readers saw. What two of them say about the same revision and
//! key must agree; what somebody saw must be something that somebody tried to write.
//!
//! Some changes have no revision that a client knows: a deletion's answer names what was deleted, not when, and of a lost answer nothing is
//! known. A watcher who sees such a change gives it its revision. Where history was forgotten before any did, only its effect is seen, and
//! [`Ledger::place`] finds which change explains it.

use crate::verdict::Anomaly;
use std::collections::{BTreeMap, BTreeSet};

/// One key's change by the transaction of `revision`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    /// The transaction's revision.
    pub revision: u64,
    /// Whose value changed.
    pub key: u64,
    /// What it holds from then on; `None` when it is gone.
    pub value: Option<u64>,
}

/// A value and since when it is there.
pub use crate::register::Version;

/// A change that was made, or may have been, at a revision that its client was not told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unplaced {
    /// Whose value changed.
    pub key: u64,
    /// What it holds from then on; `None` when it is gone.
    pub value: Option<u64>,
    /// It was made after this revision.
    pub after: u64,
    /// Whether it ended the version of that revision: then it can have ended no other.
    pub exactly: bool,
}

/// What somebody saw a key hold at a revision, without having seen how it came to that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sighting {
    /// When.
    pub revision: u64,
    /// Of what.
    pub key: u64,
    /// What it held.
    pub held: Held,
}

/// What a key was seen to hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Held {
    /// It did not exist.
    Nothing,
    /// It existed.
    Something,
    /// It held this.
    Value(u64),
}

impl Held {
    fn is(self, value: Option<u64>) -> bool {
        match self {
            Self::Nothing => value.is_none(),
            Self::Something => value.is_some(),
            Self::Value(held) => value == Some(held),
        }
    }
}

/// A change that nobody saw happen, where its effect was first seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    /// It was made after this revision,
    pub after: u64,
    /// and at this one at the latest.
    pub change: Change,
}

/// The known writes of one run.
#[derive(Debug, Clone, Default)]
pub struct Ledger {
    changes: BTreeMap<u64, BTreeMap<u64, Option<u64>>>,
    by_key: BTreeMap<u64, BTreeMap<u64, Option<u64>>>,
    attempted: BTreeSet<(u64, u64)>,
    unplaced: BTreeMap<u64, Vec<Unplaced>>,
    placed: Vec<Placed>,
    anomalies: Vec<Anomaly>,
}

impl Ledger {
    /// Notes that some client tried to write `value` to `key`. To be told of all attempts before [`learn`](Self::learn).
    pub fn attempt(&mut self, key: u64, value: u64) {
        self.attempted.insert((key, value));
    }

    /// Takes in a change that `witness` knows of.
    pub fn learn(&mut self, change: Change, witness: &str) {
        let Change {
            revision,
            key,
            value,
        } = change;
        if let Some(value) = value
            && !self.attempted.contains(&(key, value))
        {
            self.anomalies.push(Anomaly::new(
                "value-from-nowhere",
                format!("{witness} says that key {key} holds {value} since revision {revision}; nobody wrote that"),
            ));
            return;
        }
        let known = *self
            .changes
            .entry(revision)
            .or_default()
            .entry(key)
            .or_insert(value);
        if known != value {
            self.anomalies.push(Anomaly::new(
                "histories-differ",
                format!("{witness} says that key {key} became {value:?} at revision {revision}; others say {known:?}"),
            ));
            return;
        }
        self.by_key.entry(key).or_default().insert(revision, value);
    }

    /// Takes in a change whose revision nobody was told.
    pub fn learn_unplaced(&mut self, change: Unplaced) {
        self.unplaced.entry(change.key).or_default().push(change);
    }

    /// Gives unplaced changes the revisions at which their effects were first seen, where no known change explains those. What is not
    /// explained so either stays a contradiction, for the checkers to tell. All changes are to be learnt before.
    pub fn place(&mut self, mut sightings: Vec<Sighting>) {
        sightings.sort_unstable();
        for Sighting {
            revision,
            key,
            held,
        } in sightings
        {
            let known = self.by_key.get(&key);
            let last = known.and_then(|changes| changes.range(..=revision).next_back());
            let (since, value) = last.map_or((0, None), |(since, value)| (*since, *value));
            if held.is(value) || since == revision {
                continue;
            }
            let fits = |one: &&Unplaced| {
                let in_time = match one.exactly {
                    true => one.after == since,
                    false => one.after < revision,
                };
                in_time && held.is(one.value)
            };
            let Some(found) = self
                .unplaced
                .get(&key)
                .and_then(|all| all.iter().find(fits))
            else {
                continue;
            };
            let (after, value) = (since.max(found.after), found.value);
            self.by_key.entry(key).or_default().insert(revision, value);
            self.placed.push(Placed {
                after,
                change: Change {
                    revision,
                    key,
                    value,
                },
            });
        }
    }

    /// The changes that [`place`](Self::place) has placed.
    #[must_use]
    pub fn placed(&self) -> &[Placed] {
        &self.placed
    }

    /// Every key that ever held anything.
    pub fn keys(&self) -> impl Iterator<Item = u64> + '_ {
        self.by_key.keys().copied()
    }

    /// What witnesses said that cannot be.
    #[must_use]
    pub fn anomalies(&self) -> &[Anomaly] {
        &self.anomalies
    }

    /// What `key` held just before `revision`.
    #[must_use]
    pub fn before(&self, key: u64, revision: u64) -> Option<Version> {
        self.by_key
            .get(&key)
            .and_then(|changes| last(changes, revision.checked_sub(1)?))
    }

    /// Everything that existed at `revision`.
    #[must_use]
    pub fn state_at(&self, revision: u64) -> BTreeMap<u64, Version> {
        let states = self.by_key.iter();
        states
            .filter_map(|(key, changes)| Some((*key, last(changes, revision)?)))
            .collect()
    }

    /// The changes after `from`, up to and with `to`, in order.
    pub fn between(&self, from: u64, to: u64) -> impl Iterator<Item = Change> + '_ {
        let range = self
            .changes
            .range(from.saturating_add(1)..=to.max(from.saturating_add(1)));
        range
            .filter(move |(revision, _)| **revision <= to)
            .flat_map(|(revision, changes)| {
                changes.iter().map(|(key, value)| Change {
                    revision: *revision,
                    key: *key,
                    value: *value,
                })
            })
    }
}

fn last(changes: &BTreeMap<u64, Option<u64>>, until: u64) -> Option<Version> {
    let (revision, value) = changes.range(..=until).next_back()?;
    value.map(|value| Version {
        revision: *revision,
        value,
    })
}
