//! A backup goes only when newer ones satisfy every rule of retention, where follow-ups do not
//! count. The newest crash-consistent copy of a PVC stays as long as the PVC.

use super::{Invariant, Sight};
use crate::storage::{good_copy, text};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Retention {
    /// The day of each backup that was offered at the last look.
    days: BTreeMap<String, Option<u64>>,
    /// By series: the newest backup that ever copied it, and the snapshot.
    newest: BTreeMap<String, (String, String)>,
}

impl Invariant for Retention {
    fn name(&self) -> &'static str {
        "retention"
    }

    fn turn(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let Some(storage) = sight.storage else {
            return Vec::new();
        };
        let (facts, site, mut found) = (&storage.facts, storage.site.lock(), Vec::new());
        let day = |it: &serde_json::Value| Some(it["time"].as_u64()? / 86_400);
        let days = facts
            .rounds()
            .into_iter()
            .map(|(id, it)| (id.to_owned(), day(it)));
        for (id, day) in std::mem::replace(&mut self.days, days.collect()) {
            let newer: Vec<_> = self.days.range(id.clone()..).map(|it| *it.1).collect();
            let (days, keep) = (BTreeSet::from_iter(&newer), storage.keep);
            let may_go =
                newer.len() >= keep.last && (days.contains(&day) || days.len() >= keep.daily);
            if !self.days.contains_key(&id) && !may_go {
                found.push(format!(
                    "backup {id} went despite {keep:?}: {:?}",
                    self.days
                ));
            }
        }
        for (path, series) in &facts.series {
            if let Some((id, copy)) = good_copy(series)
                && self.newest.get(path).is_none_or(|it| *it.0 <= *id)
            {
                self.newest
                    .insert(path.clone(), (id.into(), text(&copy["snapshot"]).into()));
            }
        }
        for (path, (_, snapshot)) in &self.newest {
            let claim = path.rsplit('/').next().unwrap_or_default();
            if facts.claims.contains_key(claim)
                && site
                    .snapshot(&format!("volumes/{path}"), snapshot)
                    .is_none()
            {
                found.push(format!("{snapshot}, the newest copy of {path}, is gone"));
            }
        }
        found
    }
}
