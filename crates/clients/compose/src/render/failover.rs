//! Lets services follow their replicated volume to another node, and warns of those that cannot.

use super::{Draft, Renderer, placement::sharing, push, volumes::claim_volume};
use crate::stored::ANCHOR;
use pontoon_replication::internal::CLASS;
use pontoon_types::internal::volume_annotations::{REPLICA_VOLUMES, items};
use std::collections::BTreeMap;

impl Renderer<'_> {
    /// Makes all pods of a group name one replicated PVC, and tells whether there is one. They then
    /// need no pod affinity, by which each would hold the others on the old primary's node.
    pub(super) fn anchor_to_primary(&self, drafts: &mut [Draft<'_>], group: &[usize]) -> bool {
        let Some(name) = self.leading_claim(drafts, group) else {
            return false;
        };
        for &position in group {
            let draft = &mut drafts[position];
            if !draft.claims.contains(&name) {
                push(&mut draft.pod.volumes, claim_volume(ANCHOR, &name));
            }
        }
        true
    }

    fn leading_claim(&self, drafts: &[Draft<'_>], group: &[usize]) -> Option<String> {
        let stored = &self.target.stored;
        let members = || group.iter().map(|&it| &drafts[it]);
        let is_bound = |name: &str| stored.claims.get(name).is_some_and(|it| it.is_bound);
        let mut users = BTreeMap::<&str, usize>::new();
        for claim in members().flat_map(|it| &it.claims) {
            *users.entry(claim.as_str()).or_default() += 1;
        }
        // A volume that exists has chosen the node.
        let has_node = users.keys().any(|it| is_bound(it));
        users.retain(|it, _| self.is_replicated(it) && is_bound(it) == has_node);
        // Each pod of a service has another PVC under such a name.
        for draft in members().filter(|it| it.has_several_replicas()) {
            for own in items(
                draft.annotations[REPLICA_VOLUMES]
                    .as_str()
                    .unwrap_or_default(),
            ) {
                users.remove(own);
            }
        }
        // Another choice would restart services.
        let earlier = members()
            .filter_map(|it| stored.services.get(&it.name)?.anchor.as_deref())
            .find(|it| users.contains_key(*it));
        let most_used = users.iter().max_by_key(|it| *it.1).map(|it| *it.0);
        earlier.or(most_used).map(str::to_owned)
    }

    pub(super) fn warn_of_ties(&mut self, drafts: &[Draft<'_>]) {
        for group in sharing(drafts) {
            let claims = || group.iter().flat_map(|&it| &drafts[it].claims);
            let local = claims().find(|it| !self.is_replicated(it) && self.has_local_class(it));
            for draft in group.iter().map(|&it| &drafts[it]) {
                if !draft.claims.iter().any(|it| self.is_replicated(it)) {
                    continue;
                }
                let tie = match (draft.node(), local) {
                    (Some(node), _) => format!(
                        "a bind mount, device, port or constraint ties it to the node {node}"
                    ),
                    (None, Some(claim)) => {
                        format!("it must run with the PVC {claim}, which is not replicated")
                    }
                    (None, None) => continue,
                };
                self.warn(
                    draft.service,
                    format!(
                        "{} cannot fail over with its replicated volume: {tie}",
                        draft.key
                    ),
                );
            }
        }
    }

    pub(super) fn is_replicated(&self, claim: &str) -> bool {
        self.target
            .stored
            .claims
            .get(claim)
            .is_some_and(|it| it.is_replicated)
            || self.class(claim) == Some(CLASS)
    }

    /// Any node may reach a volume of another class.
    pub(super) fn has_local_class(&self, claim: &str) -> bool {
        matches!(
            self.class(claim),
            Some("" | "pontoon-local" | super::claims::DIRECTORY_CLASS)
        )
    }

    /// Empty for the default class.
    fn class(&self, claim: &str) -> Option<&str> {
        if let Some(stored) = self.target.stored.claims.get(claim) {
            return Some(&stored.class);
        }
        Some(self.rendered_claim(claim)?.spec.storage_class_name)
    }
}
