//! A PVC is bound to exactly one volume, whose node has every write that was made to the PVC.

use super::{Invariant, Sight};

#[derive(Debug)]
pub(super) struct OneVolume;

impl Invariant for OneVolume {
    fn name(&self) -> &'static str {
        "one complete volume"
    }

    fn turn(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let Some(storage) = sight.storage else {
            return Vec::new();
        };
        let (facts, site, mut found) = (&storage.facts, storage.site.lock(), Vec::new());
        for (claim, object) in &facts.claims {
            let name = facts.volume_of(claim).unwrap_or_default();
            let bound = facts.volumes.iter().filter(|(_, it)| {
                it["spec"]["claimRef"]["uid"] == object["metadata"]["uid"]
                    && it["status"]["phase"] == "Bound"
                    && it["metadata"]["deletionTimestamp"].is_null()
            });
            let bound: Vec<_> = bound.map(|it| it.0).collect();
            if bound != [name] || object["status"]["phase"] != "Bound" {
                found.push(format!("{bound:?} are bound to {object}"));
            }
            let writes = site.written.get(claim).copied().unwrap_or(0);
            let wanted = (facts.node_of(claim), claim, writes);
            let volume = site.volumes.get(name);
            if volume.map(|it| (Some(&*it.node), &it.claim, it.writes)) != Some(wanted) {
                found.push(format!("volume {name} is {volume:?}, and not {wanted:?}"));
            }
        }
        found
    }
}
