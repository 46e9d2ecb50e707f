//! The topic that says whether the addresses of pods are closed to machines outside the cluster.

use super::topics::{Entries, Kind, Topic};
use bytes::Bytes;
use k8s_openapi::api::core::v1::Namespace;
use pontoon_policy::SYSTEM_NAMESPACE;
use pontoon_policy::internal::pod_addresses::{CLOSED, LABEL, TOPIC};
use pontoon_state::{Key, View};

pub(super) const KIND: Kind = Kind {
    name: TOPIC,
    open: |_| Box::new(Setting),
    concerns: |change, _| {
        let key = &change.object().key;
        key.is::<Namespace>() && &*key.name == SYSTEM_NAMESPACE
    },
};

struct Setting;

impl Topic for Setting {
    fn present(&mut self, view: &View) -> Entries {
        let mut entries = Entries::new();
        if let Some(namespace) = view.get(&Key::of::<Namespace>("", SYSTEM_NAMESPACE))
            && namespace.meta.labels.get(LABEL).map(|it| &**it) == Some(CLOSED)
        {
            entries.insert(CLOSED.to_owned(), Bytes::from_static(b"true"));
        }
        entries
    }
}
