//! A volume keeps what it acknowledged. A write that was synced survives everything. One that only
//! returned without an error survives everything but a power cut.
//!
//! The evidence is what a program in the pod recorded outside its node's disk. It reads each write
//! back some time later, past the page cache.

use crate::{Anomaly, Moment, Verdict};
use std::collections::BTreeMap;

/// What the program saw of one write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Observation {
    /// The write returned an error, so it promises nothing.
    Failed,
    /// The write returned without an error.
    Written,
    /// The write and its fsync returned without an error.
    Synced,
    /// Its bytes were read back.
    Intact,
    /// It was missing, or had other bytes.
    Lost,
}

/// All that was seen of one volume.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct History {
    /// In order, each with the number of its write.
    pub observations: Vec<(Moment, u64, Observation)>,
    /// Each power cut of its node: from before the disk stopped until all processes had ended.
    pub cuts: Vec<(Moment, Moment)>,
}

/// An acknowledged write.
struct Promise {
    at: Moment,
    is_synced: bool,
    /// When it was read back, and whether it was intact.
    read: Option<(Moment, bool)>,
}

impl History {
    fn promises(&self) -> BTreeMap<u64, Promise> {
        let mut promises = BTreeMap::new();
        for &(at, number, seen) in &self.observations {
            match seen {
                Observation::Failed => {}
                Observation::Written | Observation::Synced => {
                    let promise = Promise {
                        at,
                        is_synced: seen == Observation::Synced,
                        read: None,
                    };
                    promises.insert(number, promise);
                }
                Observation::Intact | Observation::Lost => {
                    if let Some(promise) = promises.get_mut(&number) {
                        promise.read = Some((at, seen == Observation::Intact));
                    }
                }
            }
        }
        promises
    }

    /// How many writes that were acknowledged up to a moment are not read back yet.
    #[must_use]
    pub fn unread(&self, until: Moment) -> usize {
        let promises = self.promises().into_values();
        promises
            .filter(|it| it.at <= until && it.read.is_none())
            .count()
    }

    /// How many acknowledged writes were lost, rightly or not.
    #[must_use]
    pub fn lost(&self) -> usize {
        let promises = self.promises().into_values();
        promises
            .filter(|it| matches!(it.read, Some((_, false))))
            .count()
    }

    /// Judges the writes that were read back. All up to `until` must be among them.
    #[must_use]
    pub fn check(&self, until: Moment) -> Verdict {
        let (promises, mut anomalies) = (self.promises(), Vec::new());
        for (number, promise) in &promises {
            let Some((read, false)) = promise.read else {
                continue;
            };
            let mut cuts = self.cuts.iter();
            let was_cut = cuts.any(|(from, to)| promise.at <= *to && *from <= read);
            let story = |how| {
                format!(
                    "write {number} {how} at {}, and is lost at {read}",
                    promise.at
                )
            };
            if promise.is_synced {
                anomalies.push(Anomaly::new("lost-sync", story("was synced")));
            } else if !was_cut {
                anomalies.push(Anomaly::new("lost-write", story("returned")));
            }
        }
        let has_proof = promises
            .values()
            .any(|it| it.is_synced && it.read.is_some());
        Verdict::of(anomalies).and(match self.unread(until) {
            0 if has_proof => Verdict::Valid,
            0 => Verdict::Unknown("no synced write was read back".to_owned()),
            count => Verdict::Unknown(format!("{count} acknowledged writes were never read back")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Observation::{Failed, Intact, Lost, Synced, Written};
    use super::*;

    /// Write 1 is fine. Write 2 happens at 10 and is read at 20.
    fn verdict(write: Observation, read: Option<Observation>, cut: Option<(u64, u64)>) -> Verdict {
        let mut observations = vec![(1, 1, Synced), (2, 1, Intact), (10, 2, write)];
        observations.extend(read.map(|read| (20, 2, read)));
        let observations = observations.into_iter();
        let history = History {
            observations: observations
                .map(|(at, n, it)| (Moment(at), n, it))
                .collect(),
            cuts: Vec::from_iter(cut.map(|(from, to)| (Moment(from), Moment(to)))),
        };
        history.check(Moment(30))
    }

    #[test]
    fn a_synced_write_must_survive_a_cut() {
        assert!(verdict(Synced, Some(Intact), Some((12, 14))).is_valid());
        assert!(verdict(Synced, Some(Lost), Some((12, 14))).has("lost-sync"));
    }

    #[test]
    fn only_a_cut_between_write_and_read_excuses_the_loss_of_a_write_that_returned() {
        for cut in [(12, 14), (9, 11)] {
            assert!(verdict(Written, Some(Lost), Some(cut)).is_valid());
        }
        for cut in [None, Some((3, 9)), Some((21, 22))] {
            assert!(verdict(Written, Some(Lost), cut).has("lost-write"));
        }
        assert!(verdict(Failed, Some(Lost), None).is_valid());
    }

    #[test]
    fn a_run_without_evidence_is_not_valid() {
        assert!(matches!(verdict(Written, None, None), Verdict::Unknown(_)));
        let empty = History::default().check(Moment(30));
        assert!(matches!(empty, Verdict::Unknown(_)));
    }
}
