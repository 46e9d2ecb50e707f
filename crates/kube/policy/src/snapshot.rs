//! The facts of all nodes at one moment. Each is encoded and held once.

use crate::fact::{Fact, Id};
use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Facts that a node gets all together or not at all. Parts sort as the keys of their facts do.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Active,
    Members(Id),
    Permits(Id),
    /// The pods of this node.
    Subjects(Arc<str>),
}

/// JSON by key.
type Entries = OrdMap<Arc<str>, Bytes>;

/// The facts of all nodes. A clone is cheap, and shares what neither side changes.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Snapshot {
    parts: OrdMap<Part, Entries>,
    /// How many pods of each node need a part.
    needs: OrdMap<Arc<str>, Arc<BTreeMap<Part, usize>>>,
}

impl Snapshot {
    /// The facts of a node that differ in `earlier`, as JSON in the order of their keys. `None`
    /// removes one. It skips what both snapshots share.
    #[must_use]
    pub fn changes_since(&self, earlier: &Self, node: &str) -> Vec<(String, Option<Bytes>)> {
        let (mut changes, none) = (Vec::new(), Entries::new());
        if self.is_clone_of(earlier) {
            return changes;
        }
        let (had, has) = (earlier.parts_of(node), self.parts_of(node));
        for &part in had.union(&has) {
            let before = earlier.parts.get(part).filter(|_| had.contains(part));
            let after = self.parts.get(part).filter(|_| has.contains(part));
            let differences = before.unwrap_or(&none).diff(after.unwrap_or(&none));
            changes.extend(differences.map(|difference| match difference {
                DiffItem::Add(key, json)
                | DiffItem::Update {
                    new: (key, json), ..
                } => (key.to_string(), Some(json.clone())),
                DiffItem::Remove(key, _) => (key.to_string(), None),
            }));
        }
        changes
    }

    pub(crate) fn is_clone_of(&self, other: &Self) -> bool {
        self.parts.ptr_eq(&other.parts) && self.needs.ptr_eq(&other.needs)
    }

    pub(crate) fn has(&self, part: &Part) -> bool {
        self.parts.contains_key(part)
    }

    /// Sets or removes a fact. One that is so already stays shared with earlier snapshots.
    pub(crate) fn set(&mut self, part: Part, key: &Arc<str>, fact: Option<Fact>) {
        let json =
            fact.map(|it| serde_json::to_vec(&it).expect("plain data can always be written"));
        let known = self.parts.get(&part).and_then(|entries| entries.get(key));
        if known.map(|known| &known[..]) == json.as_deref() {
            return;
        }
        let entries = self.parts.entry(part).or_default();
        match json {
            Some(json) => entries.insert(key.clone(), Bytes::copy_from_slice(&json)),
            None => entries.remove(key),
        };
    }

    pub(crate) fn remove(&mut self, part: &Part) {
        self.parts.remove(part);
    }

    /// Counts one pod more or less that needs these parts on a node.
    pub(crate) fn need(&mut self, node: &Arc<str>, parts: &[Part], by: isize) {
        let needs = Arc::make_mut(self.needs.entry(node.clone()).or_default());
        count(needs, parts, by);
        if needs.is_empty() {
            self.needs.remove(node);
        }
    }

    fn parts_of(&self, node: &str) -> BTreeSet<&Part> {
        let needed = self.needs.get(node).into_iter().flat_map(|it| it.keys());
        needed.chain([&Part::Active]).collect()
    }
}

/// Changes the count of each part. A count of zero is not kept.
pub(crate) fn count(counts: &mut BTreeMap<Part, usize>, parts: &[Part], by: isize) {
    for part in parts {
        match counts.get(part).unwrap_or(&0).saturating_add_signed(by) {
            0 => counts.remove(part),
            count => counts.insert(part.clone(), count),
        };
    }
}
