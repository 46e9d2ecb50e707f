//! Expires history before its time when it threatens to fill this member's disk. Any member may ask
//! for that, because a follower's disk can be smaller than the leader's.

use crate::consensus::Consensus;
use crate::limits::{FLOOR_BYTES, HISTORY_SHARE, HISTORY_STEP_BYTES, ROOMY_BYTES};
use pontoon_state::internal::quota::replaced_bytes;
use pontoon_state::{Command, Replica as _};
use pontoon_types::Revision;
use std::collections::VecDeque;

/// How many bytes of versions were replaced up to a revision.
#[derive(Debug, Clone, Copy)]
struct Mark {
    revision: Revision,
    replaced: u64,
}

/// What is known of the history's size.
#[derive(Debug, Default)]
pub(crate) struct Expiry {
    /// The oldest first. Only that one is at or before the compacted revision.
    marks: VecDeque<Mark>,
    /// The revision at the last look.
    seen: Option<Revision>,
}

impl Expiry {
    /// Looks once, and returns whether history has expired.
    pub(crate) async fn run(&mut self, replica: &Consensus) -> bool {
        let (present, compacted) = {
            let view = replica.view();
            let (revision, replaced) = (view.revision(), replaced_bytes(&view));
            (Mark { revision, replaced }, view.compacted())
        };
        let available = replica.space.measure();
        let Some(target) = self.due(present, compacted, available) else {
            return false;
        };
        tracing::info!(
            available,
            revision = target.0,
            "history expires early to free disk space"
        );
        let mut reached = compacted;
        // After a failure, the next look tries again.
        while reached < target && replica.submit(Command::Compact(target)).await.is_ok() {
            let before = std::mem::replace(&mut reached, replica.view().compacted());
            if reached == before {
                break;
            }
        }
        reached > compacted
    }

    /// The revision up to which history is to expire.
    fn due(&mut self, present: Mark, compacted: Revision, available: u64) -> Option<Revision> {
        // The count begins again when a snapshot replaces the state.
        self.marks.retain(|it| it.replaced <= present.replaced);
        let is_far = |last: &Mark| present.replaced >= last.replaced + HISTORY_STEP_BYTES;
        if self.marks.back().is_none_or(is_far) {
            self.marks.push_back(present);
        }
        while self.marks.get(1).is_some_and(|it| it.revision <= compacted) {
            self.marks.pop_front();
        }
        let oldest = *self.marks.front()?;
        let is_large = present.replaced - oldest.replaced >= available / HISTORY_SHARE;
        // The size of the history from before the start is not known.
        let may_be_large = oldest.revision > compacted && available < ROOMY_BYTES;
        let target = self.seen.replace(present.revision)?;
        ((is_large || may_be_large) && available >= FLOOR_BYTES && target > compacted)
            .then_some(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each revision replaces one MiB.
    fn look(expiry: &mut Expiry, revision: u64, compacted: u64, free_mib: u64) -> Option<u64> {
        let present = Mark {
            revision: Revision(revision),
            replaced: revision << 20,
        };
        expiry
            .due(present, Revision(compacted), free_mib << 20)
            .map(|it| it.0)
    }

    #[test]
    fn history_expires_when_it_is_a_quarter_of_the_free_space() {
        let mut expiry = Expiry::default();
        assert_eq!(look(&mut expiry, 0, 0, 400), None);
        assert_eq!(look(&mut expiry, 99, 0, 400), None);
        assert_eq!(look(&mut expiry, 100, 0, 400), Some(99));
        assert_eq!(look(&mut expiry, 101, 99, 400), None);
        assert_eq!(look(&mut expiry, 102, 99, 40), None, "little history stays");
    }

    #[test]
    fn history_from_before_a_start_expires_on_a_short_disk() {
        let mut expiry = Expiry::default();
        assert_eq!(look(&mut expiry, 500, 0, 400), None);
        assert_eq!(look(&mut expiry, 500, 0, 400), None);
        assert_eq!(look(&mut expiry, 500, 0, 10), None, "below the floor");
        assert_eq!(look(&mut expiry, 500, 0, 60), Some(500));
        assert_eq!(look(&mut expiry, 500, 500, 60), None);
    }
}
