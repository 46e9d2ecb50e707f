//! Transaction markers, which a cluster writes at levels 10 and 11, as its older servers do.
//!
//! A transaction that changes several objects of one resource is followed by a revision that changes only the
//! marker record. Both are published together, so no view has the revision of such a transaction. A client that
//! watches from that revision has it from an object, and may have missed the transaction's other events.

use crate::{ChangeSet, Key, Transaction, encode};
use pontoon_types::Revision;
use serde_json::json;
use std::collections::BTreeSet;

const RESOURCE: &str = "markers.pontoon";
const NAME: &str = "transaction";

/// Whether one watch can get several events of this set. Nobody watches the cluster's own records.
pub(crate) fn is_needed(set: &ChangeSet) -> bool {
    let mut seen = BTreeSet::new();
    let resources = set.changes.iter().map(|it| &it.object().key.resource);
    resources
        .filter(|resource| !resource.ends_with(".pontoon"))
        .any(|resource| !seen.insert(resource))
}

/// Writes the marker of the transaction at `revision`.
pub(crate) fn after(revision: Revision) -> Transaction {
    let record = json!({"metadata": {"name": NAME}, "revision": revision.0});
    let record = encode(&record).expect("the record has metadata");
    Transaction::default().put(Key::new(RESOURCE, "", NAME), record)
}

/// The revision of the transaction, if `set` is its marker.
#[must_use]
pub fn marked(set: &ChangeSet) -> Option<Revision> {
    matches!(&set.changes[..], [only] if *only.object().key.resource == *RESOURCE)
        .then(|| Revision(set.revision.0 - 1))
}
