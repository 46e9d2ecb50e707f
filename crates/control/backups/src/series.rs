//! What the entries of a series mean. Pure.
//!
//! A series belongs to a name, so it may have entries of earlier PVCs. Every question names a uid.

use crate::limits::VOLUME_RETRY_SECONDS;
use crate::records::{Entry, Origin, Outcome, Run, Series, VolumeCopy};
use crate::schedule::has_passed;

impl Outcome {
    /// A copy that is not crash-consistent is a failure too.
    pub(crate) const fn is_failure(&self) -> bool {
        match self {
            Self::Copied(copy) => !copy.not_at_one_moment.is_empty(),
            Self::Failed(_) => true,
            Self::NotCovered(_) => false,
        }
    }
}

impl Entry {
    /// Whether it tells how an attempt ended. The others only fill their backup's listing.
    pub(crate) const fn is_result(&self) -> bool {
        matches!(self.origin, Origin::Own | Origin::Late(_))
    }

    /// The id of a backup that had begun when the attempt began.
    pub(crate) fn as_of(&self) -> &str {
        match &self.origin {
            Origin::Late(round) => round,
            _ => &self.backup,
        }
    }
}

impl Series {
    /// The entries of the PVC with this uid, the oldest first.
    pub(crate) fn entries_of(&self, uid: &str) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter().filter(move |it| it.claim_uid == uid)
    }

    pub(crate) fn last_result(&self, uid: &str) -> Option<&Entry> {
        self.entries_of(uid).rfind(|it| it.is_result())
    }

    /// The last result, if its attempt began in this round or later.
    pub(crate) fn result_since(&self, uid: &str, round: &str) -> Option<&Entry> {
        self.last_result(uid).filter(|it| it.as_of() >= round)
    }

    /// The first entry since which the PVC has had no result.
    pub(crate) fn pending_since(&self, uid: &str) -> Option<&Entry> {
        let newest_first = self.entries_of(uid).rev();
        newest_first
            .take_while(|it| it.origin == Origin::Pending)
            .last()
    }

    /// Whether a round is incomplete without this PVC. It does not wait for one that came later.
    pub(crate) fn is_awaited(&self, uid: &str, round: &str) -> bool {
        self.result_since(uid, round).is_none()
            && self.entries_of(uid).any(|it| it.as_of() <= round)
    }

    /// The newest crash-consistent copy, or else the newest other one, and the id of its backup.
    pub(crate) fn newest_copy(&self, uid: &str) -> Option<(&str, &VolumeCopy)> {
        let consistent = (self.copies(uid)).rfind(|(_, it)| it.not_at_one_moment.is_empty());
        consistent.or_else(|| self.newest_copy_of_any_kind(uid))
    }

    pub(crate) fn newest_copy_of_any_kind(&self, uid: &str) -> Option<(&str, &VolumeCopy)> {
        self.copies(uid).next_back()
    }

    fn copies(&self, uid: &str) -> impl DoubleEndedIterator<Item = (&str, &VolumeCopy)> {
        let results = self.entries_of(uid).filter(|it| it.is_result());
        results.filter_map(|it| Some((it.backup.as_str(), it.copy()?)))
    }

    pub(crate) fn is_retry_due(&self, uid: &str, now: i64) -> bool {
        let (first, longest) = VOLUME_RETRY_SECONDS;
        let pause = (first << self.failures.min(16)).min(longest);
        let last = self.last_result(uid);
        last.is_some_and(|it| it.outcome.is_failure()) && has_passed(self.ended, pause, now)
    }

    /// Tells whether the result is news. That of a retry which failed again is not.
    pub(crate) fn add_result(&mut self, entry: Entry, round: &str, now: i64) -> bool {
        let (uid, is_failure) = (&entry.claim_uid, entry.outcome.is_failure());
        let failure = self.last_result(uid).filter(|it| it.outcome.is_failure());
        let is_retry = failure.is_some_and(|it| it.as_of() >= round);
        self.failures = match failure {
            Some(_) if is_failure => self.failures.saturating_add(1),
            _ => u32::from(is_failure),
        };
        self.ended = now;
        self.entries.retain(|it| it.backup != entry.backup);
        self.entries.push(entry);
        !(is_retry && is_failure)
    }

    /// Gives a PVC its entry in a backup that has no result for it.
    pub(crate) fn fill_in(&mut self, uid: &str, run: &Run) {
        if self.entry(&run.id).is_some() {
            return;
        }
        let (origin, mut outcome) = match self.result_since(uid, run.round()) {
            Some(result) => (Origin::Carried, result.outcome.clone()),
            None => (
                Origin::Pending,
                Outcome::Failed("its copy had not finished".into()),
            ),
        };
        if let Outcome::Copied(copy) = &mut outcome {
            (copy.added_bytes, copy.captured_with) = (0, Vec::new());
        }
        self.entries.push(Entry {
            backup: run.id.clone(),
            claim_uid: uid.to_owned(),
            outcome,
            origin,
        });
    }
}
