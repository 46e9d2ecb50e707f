//! A set of paths, as the tree that `FieldsV1` spells in JSON.
//!
//! A step is `f:NAME` for a member of an object, `k:{KEYS}` for an item of a list with keys, or
//! `v:VALUE` for an item of a set.

use serde::ser::{Serialize, SerializeMap as _, Serializer};
use serde_json::Value;
use std::collections::BTreeMap;

/// The paths at and below one place. No child is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Set {
    /// Whether the place itself is in the set.
    pub member: bool,
    pub children: BTreeMap<String, Set>,
}

/// As `FieldsV1`.
impl Serialize for Set {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut members = serializer.serialize_map(None)?;
        if self.member && !self.children.is_empty() {
            members.serialize_entry(".", &Self::ITSELF)?;
        }
        for (step, inner) in &self.children {
            members.serialize_entry(step, inner)?;
        }
        members.end()
    }
}

impl Set {
    pub(super) const ITSELF: Self = Self {
        member: true,
        children: BTreeMap::new(),
    };

    /// `None` when the value is not `FieldsV1`.
    pub(super) fn decode(value: &Value) -> Option<Self> {
        let members = value.as_object()?;
        let mut set = Self {
            member: members.is_empty(),
            ..Self::default()
        };
        for (step, inner) in members {
            match step.split_at_checked(2) {
                None if step == "." => set.member = true,
                Some(("f:", _)) => set.put(step.clone(), Self::decode(inner)?),
                // Steps are compared as texts, so their JSON gets one spelling.
                Some((prefix @ ("k:" | "v:" | "i:"), json)) => {
                    let json: Value = json.parse().ok()?;
                    set.put(format!("{prefix}{json}"), Self::decode(inner)?);
                }
                _ => return None,
            }
        }
        Some(set)
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.member && self.children.is_empty()
    }

    /// The number of paths.
    pub(super) fn len(&self) -> usize {
        usize::from(self.member) + self.children.values().map(Self::len).sum::<usize>()
    }

    /// The steps of the longest path.
    pub(super) fn depth(&self) -> usize {
        self.children
            .values()
            .map(|inner| 1 + inner.depth())
            .max()
            .unwrap_or(0)
    }

    /// Adds paths below a step.
    pub(super) fn put(&mut self, step: String, inner: Self) {
        if !inner.is_empty() {
            self.children.entry(step).or_default().add(inner);
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.member |= other.member;
        if self.children.is_empty() {
            self.children = other.children;
            return;
        }
        for (step, inner) in other.children {
            self.put(step, inner);
        }
    }

    pub(super) fn subtract(&mut self, other: &Self) {
        self.member &= !other.member;
        self.children.retain(|step, inner| {
            if let Some(other) = other.children.get(step) {
                inner.subtract(other);
            }
            !inner.is_empty()
        });
    }

    pub(super) fn intersection(&self, other: &Self) -> Self {
        let mut both = Self {
            member: self.member && other.member,
            ..Self::default()
        };
        for (step, inner) in &self.children {
            if let Some(other) = other.children.get(step) {
                both.put(step.clone(), inner.intersection(other));
            }
        }
        both
    }
}
