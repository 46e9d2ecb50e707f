//! What objects cost in a server's memory, and which of them cost most.

use crate::limits::{INDEX_ENTRY_BYTES, LARGEST_NAMED, OBJECT_BYTES};
use crate::object::Meta;
use crate::view::View;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The resources or namespaces that take most, the largest first.
#[derive(Debug, Clone)]
pub struct Largest(Vec<(Arc<str>, u64)>);

/// Bytes, as people read them.
pub(super) struct Size(pub(super) u64);

/// The cost of an object with so many bytes of JSON. A packed pod counts as a plain one, because
/// replicas pack different pods.
pub(crate) fn cost(json_bytes: usize, meta: &Meta) -> u64 {
    let labels = meta
        .labels
        .iter()
        .map(|(name, value)| name.len() + value.len());
    let entries = meta.labels.len() + meta.owners.len() + meta.finalizers.len();
    // A label's text is in `Meta` and in the index.
    (json_bytes + OBJECT_BYTES + 2 * labels.sum::<usize>() + entries * INDEX_ENTRY_BYTES) as u64
}

/// The cost of all objects. O(1).
#[must_use]
pub const fn used_bytes(view: &View) -> u64 {
    view.bytes
}

/// The cost of all versions that were replaced or removed since the view's machine was opened.
#[must_use]
pub const fn replaced_bytes(view: &View) -> u64 {
    view.replaced_bytes
}

impl Largest {
    pub(super) fn resources(view: &View) -> Self {
        let sums = view.counts.iter().map(|(resource, counts)| {
            (
                resource.clone(),
                counts.values().map(|it| it.bytes).sum::<u64>(),
            )
        });
        Self::among(sums.collect())
    }

    pub(super) fn namespaces(view: &View) -> Self {
        let mut sums = BTreeMap::<Arc<str>, u64>::new();
        for (namespace, count) in view.counts.values().flat_map(|counts| counts.iter()) {
            if !namespace.is_empty() {
                *sums.entry(namespace.clone()).or_default() += count.bytes;
            }
        }
        Self::among(sums.into_iter().collect())
    }

    fn among(mut all: Vec<(Arc<str>, u64)>) -> Self {
        all.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        all.truncate(LARGEST_NAMED);
        Self(all)
    }
}

impl fmt::Display for Largest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        for (index, (name, bytes)) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{name} ({})", Size(*bytes))?;
        }
        Ok(())
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 >> 20 {
            0 => write!(f, "{} KiB", self.0.div_ceil(1 << 10)),
            mebibytes => write!(f, "{mebibytes} MiB"),
        }
    }
}
