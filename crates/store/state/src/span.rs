//! The revisions that one transaction takes (ADR 60).
//!
//! A single change takes one revision. From level [`OBJECT_REVISIONS`](crate::level::OBJECT_REVISIONS)
//! on, each of several changes takes its own, in the order of the writes. The last one is also the
//! transaction's revision. No change has the number before it: "the transaction's revision minus one"
//! stands for the state before the transaction, as it does for a single change.
//!
//! ```text
//! revision   10 | 11  12  13  14 | 15
//! change      a |  b   c   -   d |  e
//! ```
//!
//! Below that level, all changes of a transaction share one revision.

use pontoon_types::Revision;

/// The revisions of one transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// That of its first change.
    pub first: Revision,
    /// That of its last change, and of the transaction.
    pub last: Revision,
}

impl Span {
    /// A transaction that takes only this revision.
    #[must_use]
    pub const fn single(revision: Revision) -> Self {
        Self {
            first: revision,
            last: revision,
        }
    }

    /// The transaction after `previous` that gives each of its changes a revision.
    pub(crate) const fn after(previous: Revision, changes: usize) -> Self {
        let first = previous.next();
        match changes {
            0 | 1 => Self::single(first),
            _ => Self {
                first,
                last: Revision(first.0 + changes as u64),
            },
        }
    }

    /// The revision of the state before the transaction.
    #[must_use]
    pub const fn previous(self) -> Revision {
        Revision(self.first.0.saturating_sub(1))
    }

    /// The revision of a change, by its place among the transaction's changes.
    pub(crate) const fn revision_of(self, index: usize) -> Revision {
        let counted = self.first.0 + index as u64;
        match counted + 1 < self.last.0 {
            true => Revision(counted),
            false => self.last,
        }
    }

    /// The state that a read at one of these revisions shows: that of a whole transaction.
    #[must_use]
    pub fn state_at(self, revision: Revision) -> Revision {
        match self.stands_for_previous(revision) {
            true => self.previous(),
            false => self.last,
        }
    }

    /// The revision after which a watch from one of these revisions begins.
    pub(crate) fn watch_from(self, revision: Revision) -> Revision {
        match self.stands_for_previous(revision) {
            true => self.previous(),
            false => revision,
        }
    }

    fn stands_for_previous(self, revision: Revision) -> bool {
        revision.next() == self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_changes_leave_out_the_revision_before_the_last() {
        let revisions = |changes| {
            let span = Span::after(Revision(10), changes);
            Vec::from_iter((0..changes).map(|index| span.revision_of(index).0))
        };
        assert_eq!(revisions(1), [11]);
        assert_eq!(revisions(2), [11, 13]);
        assert_eq!(revisions(3), [11, 12, 14]);
        let span = Span::after(Revision(10), 3);
        let all = [11, 12, 13, 14].map(Revision);
        assert_eq!(all.map(|it| span.state_at(it).0), [14, 14, 10, 14]);
        assert_eq!(all.map(|it| span.watch_from(it).0), [11, 12, 10, 14]);
    }
}
