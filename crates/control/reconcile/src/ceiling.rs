//! The ceiling of all events: when they hold too much memory, the oldest go.
//!
//! It counts what is in the store, whoever wrote it: controllers, agents or clients. Events are
//! kept in the order in which they were last written, so that a look at a change, and finding the
//! oldest, cost the same however many there are.
//!
//! The Events of notes do not count. They are few for each object, and would be written again at once.
//!
//! Soft state of the leader, made from the store when its leadership begins.

use crate::limits::{EVENTS_BYTES, EVENTS_REMOVED};
use k8s_openapi::api::core::v1::Event;
use pontoon_api::Resource as _;
use pontoon_api::{Revision, Term};
use pontoon_objects::notes;
use pontoon_state::{Change, Key, Object, Transaction, View};
use std::collections::BTreeMap;

/// Share of the ceiling, in percent, that is left after events were removed: so that not each new
/// one removes another.
const LEFT_PERCENT: usize = 95;

/// All events of the store by age.
#[derive(Debug)]
pub(crate) struct Ceiling {
    /// Bytes of each event, by the revision that last wrote it.
    by_age: BTreeMap<(Revision, Key), usize>,
    bytes: usize,
    /// Whether some are being removed.
    removes: bool,
}

impl Ceiling {
    /// Counts the events there are.
    pub(crate) fn new(view: &View) -> Self {
        let mut ceiling = Self {
            by_age: BTreeMap::new(),
            bytes: 0,
            removes: false,
        };
        for event in view.list(Event::RESOURCE, None) {
            ceiling.add(view, event);
        }
        ceiling
    }

    /// Takes in a change.
    pub(crate) fn observe(&mut self, view: &View, change: &Change) {
        if !change.object().key.is::<Event>() {
            return;
        }
        if let Some(before) = &change.before {
            let known = self.by_age.remove(&place(before));
            self.bytes -= known.unwrap_or(0);
        }
        if let Some(after) = &change.after {
            self.add(view, after);
        }
    }

    fn add(&mut self, view: &View, event: &Object) {
        if notes::is_standing(view, event) {
            return;
        }
        let bytes = event.weight();
        self.bytes += bytes;
        self.bytes -= self.by_age.insert(place(event), bytes).unwrap_or(0);
    }

    /// Whether events have to go that are not on their way yet.
    pub(crate) const fn is_passed(&self) -> bool {
        self.bytes > EVENTS_BYTES && !self.removes
    }

    /// Removes the oldest events, as far as one transaction may. The next follows when this one has
    /// [ended](Self::ended).
    pub(crate) fn remove_oldest(&mut self, term: Term) -> Transaction {
        self.removes = true;
        let mut left = self.bytes;
        let too_much = |((_, key), bytes): (&(Revision, Key), &usize)| {
            let goes = left > EVENTS_BYTES / 100 * LEFT_PERCENT;
            left = left.saturating_sub(*bytes);
            goes.then(|| key.clone())
        };
        let oldest = self.by_age.iter().map_while(too_much).take(EVENTS_REMOVED);
        // One that happens again meanwhile is lost with its count: events are advice.
        oldest.fold(Transaction::default().fenced(term), Transaction::delete)
    }

    /// What was to be removed is, or could not be.
    pub(crate) const fn ended(&mut self) {
        self.removes = false;
    }
}

fn place(event: &Object) -> (Revision, Key) {
    (event.revision, event.key.clone())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_state::{Replica as _, Solo, encode};
    use serde_json::json;

    #[tokio::test]
    async fn only_the_note_of_an_object_that_exists_is_left_out() {
        let (solo, mut all) = (Solo::new(), Transaction::default());
        for (resource, name) in [
            ("ingresses.networking.k8s.io", "web"),
            (Event::RESOURCE, "web.routing"),
            (Event::RESOURCE, "gone.routing"),
        ] {
            let metadata = json!({"namespace": "shop", "name": name, "uid": name});
            let object = json!({"metadata": metadata, "involvedObject": {"name": "web"}});
            all = all.put(Key::new(resource, "shop", name), encode(&object).unwrap());
        }
        solo.propose(all).await.unwrap();
        let counted = Ceiling::new(&solo.view()).by_age.into_keys();
        let names = Vec::from_iter(counted.map(|(_, key)| key.name.to_string()));
        assert_eq!(names, ["gone.routing"]);
    }
}
