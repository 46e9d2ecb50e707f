//! A backup that the cluster offers can be restored from the target alone: its objects are there,
//! they account for every PVC, and each snapshot that they name is there.

use super::{Invariant, Sight};
use crate::storage::{entries, good_copy, text};

#[derive(Debug)]
pub(super) struct CompleteBackups;

impl Invariant for CompleteBackups {
    fn name(&self) -> &'static str {
        "backups are complete"
    }

    fn turn(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let Some(storage) = sight.storage else {
            return Vec::new();
        };
        let (facts, site, mut found) = (&storage.facts, storage.site.lock(), Vec::new());
        for (id, backup) in facts.restorable() {
            let Some(archived) = site.snapshot("cluster", text(&backup["snapshot"])) else {
                found.push(format!("the objects of backup {id} are gone"));
                continue;
            };
            let (mut copied, mut missed) = (0, Vec::from_iter(facts.claims.keys()));
            for (path, series) in archived {
                let Some((_, own)) = entries(series).find(|it| it.0 == id) else {
                    continue;
                };
                missed.retain(|claim| path.rsplit('/').next() != Some(claim));
                copied += u64::from(own.is_some());
                // A restore takes the newest crash-consistent copy, or on request the newest.
                let newest = entries(series).filter_map(|it| it.1).last();
                let good = good_copy(series).map(|it| text(&it.1["snapshot"]));
                for snapshot in [own, newest, good].into_iter().flatten() {
                    if site
                        .snapshot(&format!("volumes/{path}"), snapshot)
                        .is_none()
                    {
                        found.push(format!("backup {id} lacks snapshot {snapshot} of {path}"));
                    }
                }
            }
            if !missed.is_empty() || backup["copied"] != copied {
                found.push(format!(
                    "backup {id} has {copied} copies and omits {missed:?}: {backup}"
                ));
            }
        }
        found
    }
}
