//! The topic `authorities`: whom a node is to trust.

use super::{Entries, Kind, Topic};
use bytes::Bytes;
use pontoon_administration::authorities::announcement;
use pontoon_identity::authority::generations::TOPIC;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use serde_json::json;

pub(crate) const KIND: Kind = Kind {
    name: TOPIC,
    open: |_| Box::new(Announcements),
    concerns: |change, _| &*change.object().key.resource == TrustBundle::RESOURCE,
};

struct Announcements;

impl Topic for Announcements {
    fn present(&mut self, view: &View) -> Entries {
        let json = announcement(view).map(|it| Bytes::from(json!(it).to_string()));
        json.map(|json| (TOPIC.to_owned(), json))
            .into_iter()
            .collect()
    }
}
