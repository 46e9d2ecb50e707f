//! What a committed transaction changed.

use crate::object::Object;
use crate::span::Span;
use pontoon_types::Revision;
use std::sync::Arc;

/// The change of one object. At least one of `before` and `after` is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The version that was replaced or removed.
    pub before: Option<Arc<Object>>,
    /// The version that was written; `None` for a removal.
    pub after: Option<Arc<Object>>,
}

impl Change {
    /// The object: as it was written, or as it was before its removal.
    #[must_use]
    pub fn object(&self) -> &Arc<Object> {
        self.after
            .as_ref()
            .or(self.before.as_ref())
            .expect("a change has a before or an after")
    }
}

/// Everything that one transaction changed. Only a watch that starts inside a transaction gets a part
/// of one: the rest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSet {
    /// The transaction's revision.
    pub revision: Revision,
    /// In the order of the transaction's writes.
    pub changes: Vec<Change>,
    /// W3C `traceparent` of the write; may be empty.
    pub trace: Arc<str>,
}

impl ChangeSet {
    /// The own revision of a change. `previous` is the revision that this set follows.
    #[doc(hidden)]
    #[must_use]
    pub fn revision_of(&self, previous: Revision, index: usize) -> Revision {
        let span = Span {
            first: previous.next(),
            last: self.revision,
        };
        let written = self.changes[index].after.as_ref();
        written.map_or_else(|| span.revision_of(index), |object| object.revision)
    }

    /// Without the changes up to the revision `seen`.
    pub(crate) fn rest(&self, previous: Revision, seen: Revision) -> Self {
        let changes = self.changes.iter().enumerate();
        let unseen = changes.filter(|(index, _)| self.revision_of(previous, *index) > seen);
        Self {
            revision: self.revision,
            changes: unseen.map(|(_, change)| change.clone()).collect(),
            trace: self.trace.clone(),
        }
    }

    /// About how many bytes it needs in memory.
    #[must_use]
    pub fn weight(&self) -> usize {
        let weigh =
            |object: &Option<Arc<Object>>| object.as_ref().map_or(0, |object| object.weight());
        64 + self
            .changes
            .iter()
            .map(|change| weigh(&change.after).max(weigh(&change.before)))
            .sum::<usize>()
    }
}
