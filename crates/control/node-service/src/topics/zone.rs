//! The topic of a node's own zone, which it compares with the hints of endpoints.

use super::{Entries, Kind, Topic};
use k8s_openapi::api::core::v1::Node;
use pontoon_api::Resource as _;
use pontoon_services::{ZONE_LABEL, ZONE_TOPIC};
use pontoon_state::{Key, Object, View};
use std::sync::Arc;

pub(crate) const KIND: Kind = Kind {
    name: ZONE_TOPIC,
    open: |node| Box::new(Zone(Key::new(Node::RESOURCE, "", node))),
    concerns: |change, _| {
        change.object().key.is::<Node>()
            && zone(change.before.as_ref()) != zone(change.after.as_ref())
    },
};

/// Of the Node with this key.
struct Zone(Key);

impl Topic for Zone {
    fn present(&mut self, view: &View) -> Entries {
        let json = zone(view.get(&self.0)).map(|zone| serde_json::json!(zone).to_string());
        json.into_iter()
            .map(|json| (ZONE_LABEL.to_owned(), json))
            .collect()
    }
}

fn zone(node: Option<&Arc<Object>>) -> Option<&str> {
    node?.meta.labels.get(ZONE_LABEL).map(|zone| &**zone)
}
