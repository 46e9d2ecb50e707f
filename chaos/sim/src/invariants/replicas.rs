//! Controllers of two leaders never both act: when a pod of a ReplicaSet is made, the set has no more pods than it has ever
//! asked for. (What a leader plans while the set shrinks may be one step behind, never two.)

use super::{Invariant, Sight};
use crate::operators::{PODS, SETS, is_active, replicas};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Replicas;

impl Invariant for Replicas {
    fn name(&self) -> &'static str {
        "no pod too many"
    }

    fn end(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let mut found = Vec::new();
        let mut asked: BTreeMap<Arc<str>, u64> = BTreeMap::new();
        let mut active: BTreeMap<Arc<str>, BTreeSet<Arc<str>>> = BTreeMap::new();
        for (revision, set) in &sight.chronicle.sets {
            let mut made = BTreeSet::new();
            for change in &set.changes {
                let object = change.object();
                match &*object.key.resource {
                    SETS => {
                        if let Some(replicas) = change.after.as_ref().and_then(|set| replicas(set))
                        {
                            let most = asked.entry(object.meta.uid.clone()).or_default();
                            *most = replicas.max(*most);
                        }
                    }
                    PODS => {
                        let owner = object.controller().filter(|it| &*it.kind == "ReplicaSet");
                        let Some(owner) = owner else {
                            continue;
                        };
                        let pods = active.entry(owner.uid.clone()).or_default();
                        if change.after.as_ref().is_some_and(|pod| is_active(pod)) {
                            pods.insert(object.meta.uid.clone());
                            if change.before.is_none() {
                                made.insert(owner.uid.clone());
                            }
                        } else {
                            pods.remove(&object.meta.uid);
                        }
                    }
                    _ => {}
                }
            }
            for owner in made {
                let pods = active.get(&owner).map_or(0, BTreeSet::len) as u64;
                let most = asked.get(&owner).copied().unwrap_or(0);
                if pods > most {
                    found.push(format!(
                        "at revision {revision} set {owner} has {pods} pods, it never asked for more than {most}"
                    ));
                }
            }
        }
        found
    }
}
