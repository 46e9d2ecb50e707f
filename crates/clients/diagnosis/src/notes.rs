//! What controllers publish about an object: in an Event whose name no client may write, or in an
//! upgraded cluster in an annotation of the object (ADR 35).

use crate::{
    lookup::Lookup,
    object::{Event, Head, Kind as _},
};

/// The annotation with the text, the reason of the Event, and what follows the uid in its name.
pub(crate) type Topic = [&'static str; 3];

pub(crate) const ROUTING: Topic = ["pontoon/ingress-status", "Routing", "routing"];
pub(crate) const CERTIFICATES: Topic = ["acme.pontoon/status", "Certificates", "certificates"];
pub(crate) const CONFIG: Topic = [pontoon_api::rollout::CONFIG, "ConfigWatched", "config"];

/// The text of an object's note; `Some(None)` if it has none.
pub(crate) fn read<'a>(look: &Lookup<'a>, object: &Head, topic: Topic) -> Option<Option<String>> {
    let [annotation, reason, suffix] = topic;
    let name = format!("{}.{suffix}", object.uid);
    let chosen = match look.pass.is_survey() {
        true => format!("reason={reason}"),
        false => format!("metadata.name={name}"),
    };
    let published = |look: &Lookup<'a>| {
        let events = look.list(Event::NAME, &object.namespace, &chosen)?;
        let event = events.named::<Event>(&object.namespace, &name);
        Some(event.and_then(|it| it.annotation(annotation)))
    };
    // The Event comes first, because the object's author can write the annotation.
    let text = match object.annotation(annotation) {
        Some(own) => published(&look.separate()).flatten().or(Some(own)),
        None => published(look)?,
    };
    Some(text.map(str::to_owned))
}
