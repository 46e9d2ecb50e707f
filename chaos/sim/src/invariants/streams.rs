//! Watches of the verb layer: what is there at the beginning, then every change, once, in order, of the right kind, none left
//! out, over every member that a watcher goes to; bookmarks promise nothing that is still to come; and a watcher of a healed
//! cluster is told everything.

use super::fresh_reads::{newest, shown};
use super::pages::contents;
use super::{Invariant, Sight};
use crate::callers::{NAMESPACE, RESOURCE, Seen, Session, is_red};
use pontoon_apiserver::verbs::EventKind;
use pontoon_state::Object;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Streams;

/// Own revision, kind and name of each change, in order.
type Events = Vec<(u64, EventKind, String)>;

impl Invariant for Streams {
    fn name(&self) -> &'static str {
        "streams = log"
    }

    fn end(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let mut found = Vec::new();
        let known = shown(sight.deeds);
        let logs = [events(sight, false), events(sight, true)];
        let mut last: BTreeMap<usize, (u64, &Events)> = BTreeMap::new();
        for session in sight.sessions {
            let log = &logs[usize::from(session.red)];
            if let Err(wrong) = follow(sight, session, log, newest(&known, session.called)) {
                found.push(format!(
                    "watcher {} at member {}: {wrong}",
                    session.watcher, session.member
                ));
            }
            if let Some(reached) = session.reached() {
                last.insert(session.watcher, (reached, log));
            }
        }
        for (watcher, (reached, log)) in last {
            if log.last().is_some_and(|(at, ..)| *at > reached) {
                found.push(format!(
                    "watcher {watcher} ended at revision {reached}, the log goes on with {:?}",
                    log.iter().find(|(at, ..)| *at > reached)
                ));
            }
        }
        found
    }
}

fn events(sight: &Sight<'_>, red: bool) -> Events {
    let mut events = Events::new();
    for (revision, change) in sight.chronicle.changes() {
        let key = &change.object().key;
        if &*key.resource != RESOURCE || &*key.namespace != NAMESPACE {
            continue;
        }
        let selected = |object: &Option<Arc<Object>>| {
            object.as_ref().is_some_and(|object| !red || is_red(object))
        };
        let kind = match (selected(&change.before), selected(&change.after)) {
            (false, true) => EventKind::Added,
            (true, true) => EventKind::Modified,
            (true, false) => EventKind::Deleted,
            (false, false) => continue,
        };
        events.push((revision, kind, key.name.to_string()));
    }
    events
}

fn follow(sight: &Sight<'_>, session: &Session, log: &Events, known: u64) -> Result<(), String> {
    let mut seen = session.seen.iter();
    let start = match session.after {
        Some(after) => after,
        None => {
            let mut initial = Vec::new();
            let revision = loop {
                match seen.next() {
                    None => return Ok(()),
                    Some(Seen::Change(EventKind::Added, shown)) => {
                        initial.push((shown.name.clone(), shown.revision));
                    }
                    Some(Seen::Initial(revision)) => break *revision,
                    Some(other) => return Err(format!("it began with {other:?}")),
                }
            };
            if revision < known {
                return Err(format!(
                    "it began at {revision}, {known} was known before it was asked for"
                ));
            }
            let expected = contents(sight.chronicle, revision, session.red);
            if initial != expected {
                return Err(format!(
                    "it began with {initial:?} at {revision}, the log says {expected:?}"
                ));
            }
            revision
        }
    };
    let mut expected = log.iter().filter(|(at, ..)| *at > start).peekable();
    for seen in seen {
        match seen {
            Seen::Change(kind, shown) => {
                let told = (shown.revision, *kind, shown.name.clone());
                let next = expected.next();
                if next != Some(&told) {
                    return Err(format!("it delivered {told:?}, the log says {next:?}"));
                }
            }
            Seen::Bookmark(revision) => {
                if let Some(next) = expected.peek().filter(|(at, ..)| at <= revision) {
                    return Err(format!("a bookmark of {revision} came before {next:?}"));
                }
            }
            Seen::Initial(_) => return Err("its beginning ended twice".into()),
        }
    }
    Ok(())
}
