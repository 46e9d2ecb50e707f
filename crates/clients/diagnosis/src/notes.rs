//! What the cluster has noted about an object: in an Event that stays, or in an upgraded cluster in an
//! annotation of the object (ADR 35).

use crate::{collection::Key, fields, lookup::Look};
use serde_json::Value;

/// The annotation with the text, the reason of the Event, and what follows the uid in its name.
pub(crate) type Topic = [&'static str; 3];

pub(crate) const ROUTING: Topic = ["pontoon/ingress-status", "Routing", "routing"];
pub(crate) const CERTIFICATES: Topic = ["acme.pontoon/status", "Certificates", "certificates"];
pub(crate) const CONFIG: Topic = [pontoon_api::rollout::CONFIG, "ConfigWatched", "config"];

/// The text of an object's note; `Some(None)` if it has none.
pub(crate) fn read(look: &Look<'_>, object: &Value, topic: Topic) -> Option<Option<String>> {
    let [annotation, reason, suffix] = topic;
    let text = |holder: &Value| {
        let text = holder["metadata"]["annotations"][annotation].as_str();
        text.map(str::to_owned)
    };
    if let Some(own) = text(object) {
        return Some(Some(own));
    }
    let namespace = fields::namespace(object);
    let name = format!("{}.{suffix}", fields::text(object, "/metadata/uid"));
    let chosen = if look.pass.is_survey() {
        format!("reason={reason}")
    } else {
        format!("metadata.name={name}")
    };
    let events = look.all(("v1", "Event"), namespace, &chosen)?;
    let event = events.by(&Key::Name(namespace.to_owned(), name)).next();
    Some(event.and_then(text))
}
