//! The topic that says whether the addresses of pods are closed to machines outside the cluster.

use super::{Entries, Kind, Topic};
use bytes::Bytes;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::networking::v1::ServiceCIDR;
use pontoon_objects::internal::readable;
use pontoon_policy::SYSTEM_NAMESPACE;
use pontoon_policy::internal::pod_addresses::{CLOSED, LABEL, TOPIC};
use pontoon_state::{Key, View};

pub(crate) const KIND: Kind = Kind {
    name: TOPIC,
    open: |_| Box::new(Setting),
    concerns: |change, _| {
        let key = &change.object().key;
        key.is::<ServiceCIDR>() || (key.is::<Namespace>() && &*key.name == SYSTEM_NAMESPACE)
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
            // One that is being deleted may still have services.
            for cidr in view.of::<ServiceCIDR>().list(None) {
                let ranges = readable(cidr.content()).and_then(|it| it.spec?.cidrs);
                for range in ranges.unwrap_or_default() {
                    entries.insert(range, Bytes::from_static(b"true"));
                }
            }
        }
        entries
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_state::{Replica as _, Solo, Transaction, encode};
    use serde_json::json;

    #[tokio::test]
    async fn an_added_service_range_is_closed_too() {
        let store = Solo::new();
        let system = json!({"metadata": {"name": SYSTEM_NAMESPACE, "labels": {LABEL: CLOSED}}});
        let more = json!({"metadata": {"name": "more"}, "spec": {"cidrs": ["10.200.0.0/24"]}});
        for (key, object) in [
            (Key::of::<Namespace>("", SYSTEM_NAMESPACE), system),
            (Key::of::<ServiceCIDR>("", "more"), more),
        ] {
            let put = Transaction::default().put(key, encode(&object).unwrap());
            store.propose(put).await.unwrap();
        }
        assert!(Setting.present(&store.view()).contains_key("10.200.0.0/24"));
    }
}
