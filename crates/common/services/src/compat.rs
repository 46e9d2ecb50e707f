//! Forms that released programs call.

use crate::{Buckets, Difference, Digests, Table};

impl Difference {
    /// For a node of whose table only the digests are known. It replaces the buckets that differ.
    #[deprecated(note = "use `Buckets::catching_up`")]
    #[must_use]
    pub fn catching_up(before: &Digests, after: &Table) -> Self {
        Buckets::of(after).catching_up(before)
    }
}
