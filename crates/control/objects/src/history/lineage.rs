//! Whether a namespace is still the one in which a change was made. One that an undo brought back
//! counts as the same, although it has another uid.

use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::Revision;
use pontoon_state::Object;
use pontoon_state::journal::{Action, Entry};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// What happened to the namespaces of each name, from a change on.
#[derive(Debug, Default)]
pub(super) struct Lineages(BTreeMap<Arc<str>, BTreeMap<Revision, Event>>);

#[derive(Debug)]
enum Event {
    Deleted {
        uid: String,
    },
    Created {
        uid: String,
        undoes: RangeInclusive<u64>,
    },
}

impl Lineages {
    /// Takes entries in any order.
    pub(super) fn note(&mut self, entry: &Entry) {
        for item in entry.items.iter().filter(|it| it.key.is::<Namespace>()) {
            let (uid, undoes) = (
                item.uid.clone(),
                entry.author.undoes_from..=entry.author.undoes,
            );
            let event = match item.action {
                Action::Created => Event::Created { uid, undoes },
                Action::Changed => continue,
                _ => Event::Deleted { uid },
            };
            let events = self.0.entry(item.key.name.clone()).or_default();
            events.insert(entry.revision, event);
        }
    }

    /// Whether a present namespace has only its name in common with that of the change.
    pub(super) fn is_another(&self, namespace: &Object) -> bool {
        let (mut own, mut deletions) = (None::<&String>, Vec::<u64>::new());
        for (revision, event) in self.0.get(&namespace.key.name).into_iter().flatten() {
            match event {
                Event::Deleted { uid } if own.is_none_or(|own| own == uid) => {
                    own = Some(uid);
                    deletions.push(revision.0);
                }
                Event::Created { uid, undoes }
                    if deletions.iter().any(|it| undoes.contains(it)) =>
                {
                    own = Some(uid);
                }
                _ => {}
            }
        }
        own.is_some_and(|own| **own != *namespace.meta.uid)
    }
}
