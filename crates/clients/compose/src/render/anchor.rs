//! The first pod of a group chooses the node for all. One that has none of the group's existing
//! PVCs names one without mounting it. Unlike a node's name, that stays right when volumes move.

use super::{Draft, Renderer, push, volumes::claim_volume};
use crate::object::Object;
use crate::stored::ANCHOR;
use pontoon_types::internal::volume_annotations::ENFORCED_SIZE;
use std::collections::BTreeSet;

impl Renderer<'_> {
    pub(super) fn rendered_claim(&self, name: &str) -> Option<Object<'_>> {
        let key = ("PersistentVolumeClaim".to_owned(), name.to_owned());
        Some(Object::of(&self.out.objects[*self.positions.get(&key)?].0))
    }

    pub(super) fn anchor(&self, drafts: &mut [Draft<'_>], group: &[usize]) {
        let stored = &self.target.stored;
        let is_own = |name: &str| self.rendered_claim(name).is_some();
        let is_bound = |name: &str| stored.claims.get(name).is_some_and(|it| it.is_bound);
        let claims = group.iter().flat_map(|&it| &drafts[it].claims);
        let claims: BTreeSet<String> = claims.filter(|it| is_own(it)).cloned().collect();
        let bound = claims.iter().find(|it| is_bound(it));
        for &position in group {
            let draft = &mut drafts[position];
            // Another choice would restart the service.
            let earlier = stored.services.get(&draft.name);
            let earlier = earlier.and_then(|it| claims.get(it.anchor.as_ref()?));
            let needed = if draft.claims.iter().any(|it| is_own(it)) {
                bound.filter(|_| !draft.claims.iter().any(|it| is_bound(it)))
            } else {
                bound.or(claims.first())
            };
            let Some(name) = earlier.or(needed).filter(|it| !draft.claims.contains(*it)) else {
                continue;
            };
            // The node needs all pods of the volume to stop for a new size.
            draft.inputs += self
                .rendered_claim(name)
                .and_then(|it| it.metadata.annotations.get(ENFORCED_SIZE))
                .unwrap_or_default();
            push(&mut draft.pod.volumes, claim_volume(ANCHOR, name));
        }
    }
}
