//! A copy that counts as crash-consistent is one. The copies that a restore takes for one capture's
//! volumes are all of one instant.

use super::{Invariant, Sight};
use crate::storage::{good_copy, text};
use serde_json::Value;

#[derive(Debug)]
pub(super) struct ConsistentCopies;

impl Invariant for ConsistentCopies {
    fn name(&self) -> &'static str {
        "copies are consistent"
    }

    fn turn(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let Some(storage) = sight.storage else {
            return Vec::new();
        };
        let (facts, site, mut found) = (&storage.facts, storage.site.lock(), Vec::new());
        let instant = |copy: &Value| site.instants.get(text(&copy["snapshot"])).copied();
        for (path, series) in &facts.series {
            let Some((id, copy)) = good_copy(series) else {
                continue;
            };
            if instant(copy).is_none() {
                found.push(format!("the copy of {path} in backup {id} is torn"));
            }
            for other in copy["capturedWith"].as_array().into_iter().flatten() {
                let beside = facts.series.get(text(other)).and_then(good_copy);
                // A later copy may stand alone, when no pod joins the two any more.
                if beside.is_none_or(|it| it.0 <= id && instant(it.1) != instant(copy)) {
                    found.push(format!("{other} does not match {path} of backup {id}"));
                }
            }
        }
        found
    }
}
