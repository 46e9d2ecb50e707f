//! Things that may have only one holder at a time, judged by revisions.

use crate::{Anomaly, Verdict};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Who was seen to hold what. A holder that was seen twice has held the thing in between.
#[derive(Debug, Default)]
pub struct Holdings {
    things: BTreeMap<String, BTreeMap<String, RangeInclusive<u64>>>,
}

impl Holdings {
    /// Notes that `holder` held `thing` at these revisions. The order of notes does not matter.
    pub fn note(&mut self, thing: &str, holder: &str, at: RangeInclusive<u64>) {
        let holders = self.things.entry(thing.to_owned()).or_default();
        let held = holders.entry(holder.to_owned()).or_insert(at.clone());
        *held = *held.start().min(at.start())..=*held.end().max(at.end());
    }

    /// How many holders the things had whose names begin so.
    #[must_use]
    pub fn holders(&self, prefix: &str) -> usize {
        let things = self
            .things
            .iter()
            .filter(|(thing, _)| thing.starts_with(prefix));
        things.map(|(_, holders)| holders.len()).sum()
    }

    /// Names each thing that had two holders at one revision.
    #[must_use]
    pub fn check(&self) -> Verdict {
        let anomalies = self.things.iter().filter_map(|(thing, holders)| {
            let mut holders: Vec<_> = holders.iter().collect();
            holders.sort_by_key(|(_, held)| held.start());
            let pair = holders
                .windows(2)
                .find(|pair| pair[1].1.start() <= pair[0].1.end())?;
            let (first, second, revision) = (pair[0].0, pair[1].0, pair[1].1.start());
            let story = format!("{thing} has both {first} and {second} at revision {revision}");
            Some(Anomaly::new("held-twice", story))
        });
        Verdict::of(anomalies.collect())
    }
}
