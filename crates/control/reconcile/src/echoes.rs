//! A final plan leaves nothing to do, so its own writes need not wake its key.
//!
//! The revision of these writes is known only when the proposal has ended. Until then, all wakes of
//! the key are held.

use crate::queue::Work;
use pontoon_api::Revision;
use pontoon_state::{Outcome, ProposeError};
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// The revision that woke a key, and by when it is to be planned. `None` is at once.
type Wake = (Revision, Option<Duration>);

#[derive(Debug, Default)]
pub(crate) struct Echoes(HashMap<Work, BTreeSet<Wake>>);

impl Echoes {
    /// A final plan of this key is proposed.
    pub(crate) fn expect(&mut self, work: Work) {
        self.0.insert(work, BTreeSet::new());
    }

    /// Whether the wake is held.
    pub(crate) fn holds(&mut self, work: &Work, wake: Wake) -> bool {
        let held = self.0.get_mut(work);
        held.map(|held| held.insert(wake)).is_some()
    }

    /// The held wakes that others have caused.
    pub(crate) fn release(
        &mut self,
        work: &Work,
        result: &Result<Outcome, ProposeError>,
    ) -> impl Iterator<Item = Option<Duration>> + use<> {
        // A transaction that changes nothing names the revision of another.
        let own = match result {
            Ok(Outcome::Committed { revision, objects }) => {
                let mut written = objects.iter().flatten();
                written
                    .any(|it| it.revision == *revision)
                    .then_some(*revision)
            }
            _ => None,
        };
        let held = self.0.remove(work).into_iter().flatten();
        held.filter_map(move |(revision, due)| (Some(revision) != own).then_some(due))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_state::{Key, Meta, Object};

    #[test]
    fn only_the_wakes_of_the_own_transaction_are_dropped() {
        let work = (0, Key::new("services", "n", "s"));
        let committed = |written: u64| {
            let object = Object {
                key: work.1.clone(),
                revision: Revision(written),
                meta: Meta::default(),
                json: "{}".into(),
            };
            Ok(Outcome::Committed {
                revision: Revision(8),
                objects: vec![Some(object.into())],
            })
        };
        let (later, mut echoes) = (Some(Duration::from_secs(1)), Echoes::default());
        for (result, expected) in [
            (committed(8), vec![later]),
            (committed(5), vec![later, None]),
            (
                Err(ProposeError::Indeterminate(String::new())),
                vec![later, None],
            ),
        ] {
            assert!(!echoes.holds(&work, (Revision(6), None)));
            echoes.expect(work.clone());
            assert!(echoes.holds(&work, (Revision(7), later)));
            assert!(echoes.holds(&work, (Revision(8), None)));
            assert_eq!(Vec::from_iter(echoes.release(&work, &result)), expected);
        }
    }
}
