//! The PVCs that `compose down --volumes` may delete.

use super::Model;
use crate::Manifests;
use crate::object::{Object, Pod};
use crate::units::label;
use pontoon_types::internal::volume_annotations::REPLICA_VOLUMES;
use std::collections::{BTreeMap, BTreeSet};

/// The PVCs of some services' volumes. External volumes and bind mounts are not among them.
#[derive(Debug, Default)]
pub struct OwnVolumes {
    named: BTreeSet<String>,
    anonymous: BTreeSet<String>,
}

impl OwnVolumes {
    /// `services` are DNS labels.
    #[must_use]
    pub fn of(model: &Model, manifests: &Manifests, services: &BTreeSet<String>) -> Self {
        let objects = Vec::from_iter(manifests.objects.iter().map(|it| Object::of(&it.0)));
        let claims = objects
            .iter()
            .filter(|it| it.kind == "PersistentVolumeClaim");
        let claims = BTreeSet::from_iter(claims.map(|it| it.metadata.name));
        let pods = objects.iter().map(|it| &it.spec.template);
        let pods = BTreeMap::from_iter(pods.filter_map(|it| Some((it.service()?, it))));
        let mut own = Self::default();
        for (key, node) in model.root.entries("services") {
            let part = label(key);
            let Some(pod) = pods.get(part.as_str()).filter(|_| services.contains(&part)) else {
                continue;
            };
            let written = node.items("volumes").iter();
            let types = BTreeMap::from_iter(
                written.filter_map(|it| it.word("target").ok().zip(it.word("type").ok())),
            );
            let anonymous = anonymous_volumes(pod);
            // A pod's volume has the name of its PVC.
            for mount in pod.mounts() {
                let (name, target) = (mount.name, mount.mount_path);
                let written = types.get(target).copied();
                if !claims.contains(name) || written.is_some_and(|it| it != "volume") {
                    continue;
                }
                if anonymous.contains(name) {
                    own.anonymous.insert(name.to_owned());
                } else if written.is_some() {
                    own.named.insert(name.to_owned());
                }
            }
        }
        own
    }

    /// Leaves the named volumes out.
    #[must_use]
    pub fn only_anonymous(mut self) -> Self {
        self.named.clear();
        self
    }

    /// Further replicas add their number to the name of an anonymous volume.
    #[must_use]
    pub fn contains(&self, claim: &str) -> bool {
        let numbered = claim
            .rsplit_once('-')
            .filter(|it| it.1.parse::<u16>().is_ok());
        self.named.contains(claim)
            || self.anonymous.contains(claim)
            || numbered.is_some_and(|it| self.anonymous.contains(it.0))
    }
}

pub(super) fn anonymous_volumes<'a>(pod: &Pod<'a>) -> BTreeSet<&'a str> {
    let names = pod.annotation(REPLICA_VOLUMES);
    names.unwrap_or_default().split_terminator(',').collect()
}
