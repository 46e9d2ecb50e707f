//! What clients of the verb layer are shown is what the log says: byte for byte the version of its resourceVersion, in
//! answers, on pages and in watches.

use super::{Invariant, Sight};
use crate::callers::{NAMESPACE, RESOURCE, Seen, Shown, Told};
use crate::chronicle::Chronicle;
use pontoon_apiserver::verbs::EventKind;
use pontoon_state::Key;

#[derive(Debug)]
pub(super) struct ShownIsStored;

impl Invariant for ShownIsStored {
    fn name(&self) -> &'static str {
        "what is shown is stored"
    }

    fn end(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let mut found = Vec::new();
        for deed in sight.deeds {
            let who = format!("deed {} at member {}", deed.id, deed.member);
            match deed.answer.as_ref().map(|(_, told)| told) {
                Some(Told::Wrote(_)) if deed.what == crate::callers::What::Namespace => {}
                Some(Told::Wrote(shown) | Told::Removed(shown) | Told::Got(shown)) => {
                    found.extend(wrong(sight.chronicle, &who, shown));
                }
                Some(Told::Page { shown, .. } | Told::Together(shown)) => {
                    let wrong = shown
                        .iter()
                        .filter_map(|shown| wrong(sight.chronicle, &who, shown));
                    found.extend(wrong);
                }
                Some(Told::Nonsense(what)) => found.push(format!("{who} was answered: {what}")),
                _ => {}
            }
        }
        for session in sight.sessions {
            let who = format!("watcher {} at member {}", session.watcher, session.member);
            for seen in &session.seen {
                // A removal is shown as it last was, at the removal's revision.
                if let Seen::Change(EventKind::Added | EventKind::Modified, shown) = seen {
                    found.extend(wrong(sight.chronicle, &who, shown));
                }
            }
        }
        found
    }
}

fn wrong(chronicle: &Chronicle, who: &str, shown: &Shown) -> Option<String> {
    let key = Key::new(RESOURCE, NAMESPACE, &shown.name);
    let versions = chronicle.versions.get(&key);
    let version = versions.and_then(|versions| versions.get(&shown.revision)?.as_ref());
    let same = version.is_some_and(|object| object.json == shown.json);
    (!same).then(|| {
        format!(
            "{who} was shown {} at revision {}, which the log does not say: {}",
            shown.name,
            shown.revision,
            String::from_utf8_lossy(&shown.json)
        )
    })
}
