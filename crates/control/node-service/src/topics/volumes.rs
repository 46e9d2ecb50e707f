//! The topic of a node's local volumes: whose they are, and which are only kept.

use super::{Entries, Kind, Topic};
use bytes::Bytes;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::volume::{self, local};
use pontoon_csi::local::Entry;
use pontoon_objects::internal::namespaces::NAMESPACE_UID;
use pontoon_objects::internal::readable;
use pontoon_objects::volumes::kept_since;
use pontoon_state::{ChangeSet, Key, View};
use pontoon_volume_control::internal::orders::is_on;
use std::sync::Arc;

pub const KIND: Kind = Kind {
    name: pontoon_csi::local::TOPIC,
    open: |node| Box::new(Volumes::new(node)),
    concerns: |change, _| change.object().key.is::<PersistentVolume>(),
};

struct Volumes {
    node: String,
    entries: Entries,
}

impl Volumes {
    fn new(node: &str) -> Self {
        Self {
            node: node.to_owned(),
            entries: Entries::new(),
        }
    }

    fn read(&mut self, view: &View, key: &Key) {
        match entry(view, &self.node, key) {
            Some(entry) => self.entries.insert(key.name.to_string(), entry),
            None => self.entries.remove(&*key.name),
        };
    }
}

impl Topic for Volumes {
    fn present(&mut self, view: &View) -> Entries {
        for volume in view
            .of::<PersistentVolume>()
            .labelled(None, local::NODE, &self.node)
        {
            self.read(view, volume.key());
        }
        self.entries.clone()
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        let mut is_touched = false;
        for change in sets.iter().flat_map(|set| &set.changes) {
            let object = change.object();
            if is_on(object, &self.node) || self.entries.contains_key(&*object.key.name) {
                self.read(view, &object.key);
                is_touched = true;
            }
        }
        is_touched.then(|| self.entries.clone())
    }
}

fn entry(view: &View, node: &str, key: &Key) -> Option<Bytes> {
    let object = view.get(key).filter(|it| is_on(it, node))?;
    let volume: PersistentVolume = readable(object.content()).filter(local::is_local)?;
    let mut entry = Entry::default();
    entry.is_made = local::confirmed(&volume).is_some();
    entry.kept_since = kept_since(view, &volume).map(|since| since.as_second());
    let names = &mut entry.names;
    names.class = volume::class_of_volume(&volume).to_owned();
    names.bytes = volume::capacity(&volume).units().unsigned_abs();
    let namespace_uid = volume::annotation(&volume.metadata, NAMESPACE_UID);
    names.namespace_uid = namespace_uid.unwrap_or_default().to_owned();
    let spec = volume.spec?;
    let claim = spec.claim_ref.unwrap_or_default();
    names.access_modes = spec.access_modes.unwrap_or_default();
    names.namespace = claim.namespace.unwrap_or_default();
    names.claim = claim.name.unwrap_or_default();
    names.claim_uid = claim.uid.unwrap_or_default();
    // It stays for a day after its claim, so it keeps no spare capacity.
    let json = serde_json::to_vec(&entry).ok()?;
    Some(Bytes::copy_from_slice(&json))
}
