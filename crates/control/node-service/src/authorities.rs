//! The topic `authorities`: whom a node is to trust, and its note that it does.

use super::Inner;
use super::topics::{Entries, Kind, Topic};
use bytes::Bytes;
use pontoon_administration::authorities::{announcement, take_note};
use pontoon_identity::authority::generations::TOPIC;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use serde_json::json;
use tonic::Status;

pub(super) const KIND: Kind = Kind {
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

impl Inner {
    pub(super) async fn take_trust_note(&self, node: &str, note: &[u8]) -> Result<Bytes, Status> {
        let digest: String = serde_json::from_slice(note)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        take_note(&*self.replica, node, &digest).await?;
        Ok(Bytes::from_static(b"null"))
    }
}
