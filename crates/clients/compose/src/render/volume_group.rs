//! Keeps a project's local volumes on one node, where a task such as a backup can mount all of them.
//!
//! Only PVCs say so. A rule in the pods would replace them whenever the project gains a volume.

use super::{Draft, Renderer};
use crate::object::annotate;
use pontoon_types::internal::volume_annotations::{
    FIRST_NODE, REPLICA_VOLUMES, VOLUME_GROUP, items,
};
use std::collections::BTreeSet;

impl Renderer<'_> {
    pub(super) fn group_volumes(&mut self, drafts: &[Draft<'_>]) {
        let (mut members, mut first_node) = (BTreeSet::new(), None);
        for draft in drafts {
            // Replicas with volumes of their own may spread.
            let own = draft.annotations[REPLICA_VOLUMES].as_str();
            let own = own.filter(|_| draft.has_several_replicas());
            for claim in &draft.claims {
                if self.has_local_class(claim)
                    && !self.is_replicated(claim)
                    && items(own.unwrap_or_default()).all(|it| it != claim)
                {
                    members.insert(claim);
                    let is_free = draft.service.get("deploy.placement").is_none();
                    first_node = first_node.or(draft.node().filter(|_| is_free));
                }
            }
        }
        // A task of another profile may need this machine's paths beside the volumes.
        let local = self.target.local_node.as_deref();
        let first_node = first_node.or(local.filter(|_| self.model.has_inactive_binds));
        for name in members {
            let key = ("PersistentVolumeClaim".to_owned(), name.clone());
            let Some(&position) = self.positions.get(&key) else {
                continue;
            };
            let claim = &mut self.out.objects[position].0;
            crate::object::set_label(claim, VOLUME_GROUP, &self.model.name);
            if let Some(node) = first_node {
                annotate(claim, FIRST_NODE, node);
            }
        }
    }
}
