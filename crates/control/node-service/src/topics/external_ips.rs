//! The topic of the external IPs that administrators have granted. It is the same for all nodes.

use super::{Entries, Kind, Topic};
use pontoon_objects::internal::external_ips::{Grants, is_grant};
use pontoon_state::View;
use pontoon_types::internal::traffic::EXTERNAL_IPS_TOPIC;

pub(crate) const KIND: Kind = Kind {
    name: EXTERNAL_IPS_TOPIC,
    open: |_| Box::new(ExternalIps),
    // The traffic controller removes the grant of a deleted service.
    concerns: |change, _| is_grant(&change.object().key),
};

struct ExternalIps;

impl Topic for ExternalIps {
    fn present(&mut self, view: &View) -> Entries {
        let grants = Grants::of(view);
        let entries = grants.0.iter().map(|(key, grant)| {
            let json = serde_json::json!(grant).to_string();
            (format!("{}/{}", key.namespace, key.name), json)
        });
        entries.collect()
    }
}
