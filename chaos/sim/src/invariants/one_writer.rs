//! Pods have only the volume open that their PVC is bound to. So two copies never both have a writer.

use super::{Invariant, Sight};

#[derive(Debug)]
pub(super) struct OneWriter;

impl Invariant for OneWriter {
    fn name(&self) -> &'static str {
        "one writer"
    }

    fn turn(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let Some(storage) = sight.storage else {
            return Vec::new();
        };
        let (facts, site, mut found) = (&storage.facts, storage.site.lock(), Vec::new());
        for (name, volume) in &site.volumes {
            let bound = facts.volume_of(&volume.claim);
            if volume.is_mounted && bound != Some(name) {
                found.push(format!("a pod writes to {name}, but its PVC has {bound:?}"));
            }
        }
        found
    }
}
