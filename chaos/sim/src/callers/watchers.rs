//! Watchers: each has one session at some member, and goes on at another where that one ended. Most sessions
//! ask for no bookmarks, and many leave after any event, as ordinary REST clients do.

use super::deeds::{caller, selection, target};
use super::story::{Seen, Shown, Story};
use super::{NAMESPACE, RESOURCE, lives};
use crate::chance::Chance;
use crate::chronicle::Chronicle;
use crate::member::Member;
use futures::StreamExt as _;
use pontoon_api::Revision;
use pontoon_apiserver::VerbError;
use pontoon_apiserver::request::{Freshness, WatchOptions, WatchStart};
use pontoon_apiserver::verbs::{Event, Verbs};
use pontoon_consensus::Consensus;
use pontoon_state::Object;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Shortest and longest life of a session, in milliseconds.
const SESSION_MILLIS: (u64, u64) = (300, 9_000);

/// How often one who does not read looks whether to go on.
const IDLE_LOOK: Duration = Duration::from_millis(20);

/// Longest wait before a session that ended is followed by another.
const REST_MILLIS: u64 = 200;

/// The share of resumed sessions that ask for bookmarks.
const BOOKMARKS_PERCENT: u64 = 25;

/// The share of resumed sessions that leave after a few changes.
const LEAVING_PERCENT: u64 = 70;

/// The most changes of such a session: one more than a transaction of the group has.
const LEAVING_CHANGES: u64 = 5;

/// What a session asks for, and how long it stays.
#[derive(Debug, Clone, Copy)]
struct Visit {
    after: Option<u64>,
    red: bool,
    bookmarks: bool,
    lifetime: Duration,
    /// It leaves after so many changes.
    changes: Option<u64>,
}

/// All watchers of a run.
#[derive(Debug)]
pub(super) struct Watchers {
    story: Story,
    watchers: Vec<Watcher>,
}

#[derive(Debug, Default)]
struct Watcher {
    session: Option<(usize, u64, u64)>,
    /// Everything up to here has been delivered; `None` begins with what is there.
    place: Option<u64>,
    rests_until: Duration,
    /// Its session leaves by itself, and the next follows at once.
    hurries: bool,
    /// Only red objects.
    red: bool,
}

impl Watchers {
    pub(super) fn new(count: u64, story: Story) -> Self {
        let watcher = |index| Watcher {
            red: index % 2 == 1,
            ..Watcher::default()
        };
        Self {
            story,
            watchers: (0..count).map(watcher).collect(),
        }
    }

    pub(super) fn step(&mut self, now: Duration, chance: &Chance, members: &BTreeMap<u64, Member>) {
        for index in 0..self.watchers.len() {
            let Some(watcher) = self.watchers.get_mut(index) else {
                continue;
            };
            if let Some((session, member, life)) = watcher.session {
                let (place, ended) = self.story.place(session).unwrap_or_default();
                watcher.place = place;
                if ended.is_none() && lives(members, member, life) {
                    continue;
                }
                if ended == Some(true) {
                    watcher.place = None;
                }
                watcher.session = None;
                if !watcher.hurries {
                    watcher.rests_until = now + chance.millis(0, REST_MILLIS);
                }
            }
            if now < watcher.rests_until {
                continue;
            }
            let open: Vec<&Member> = members.values().filter(|member| serves(member)).collect();
            let Some(member) = chance.pick(&open).copied() else {
                continue;
            };
            let Some(verbs) = member.verbs() else {
                continue;
            };
            let (after, red) = (watcher.place, watcher.red);
            watcher.hurries = after.is_some() && chance.percent(LEAVING_PERCENT);
            let visit = Visit {
                after,
                red,
                // A bookmark ends the initial objects.
                bookmarks: after.is_none() || chance.percent(BOOKMARKS_PERCENT),
                lifetime: chance.millis(SESSION_MILLIS.0, SESSION_MILLIS.1),
                changes: watcher.hurries.then(|| 1 + chance.below(LEAVING_CHANGES)),
            };
            let session = self.story.watch(index, member.id, red, after);
            watcher.session = Some((session, member.id, member.lives));
            let (story, idle) = (self.story.clone(), member.idle_readers.clone());
            member.spawn(async move {
                let ended = serve(&verbs, &story, session, visit, &idle).await;
                // A session that was too old begins from the present, others where they were.
                story.ended(session, matches!(ended, Err(VerbError::Expired { .. })));
            });
        }
    }

    pub(super) fn behind(&self, chronicle: &Chronicle) -> bool {
        self.watchers.iter().any(|watcher| {
            let place = watcher.session.and_then(|(session, ..)| {
                let (place, _) = self.story.place(session)?;
                place
            });
            place.or(watcher.place) < last_change(chronicle, watcher.red)
        })
    }
}

/// Whether a member is alive and has ever had a place in the cluster: one that is refused it never
/// hears of anything, and nobody is sent to it.
fn serves(member: &Member) -> bool {
    let knows = |replica: Arc<Consensus>| !replica.inspect().members.is_empty();
    member.verbs().is_some() && member.replica().is_some_and(knows)
}

/// The last revision that concerns those who watch red objects, or all.
fn last_change(chronicle: &Chronicle, red: bool) -> Option<u64> {
    let concerns =
        |object: &Option<Arc<Object>>| object.as_ref().is_some_and(|object| !red || is_red(object));
    let last = chronicle.changes().rfind(|(_, change)| {
        let key = &change.object().key;
        &*key.resource == RESOURCE
            && &*key.namespace == NAMESPACE
            && (concerns(&change.before) || concerns(&change.after))
    });
    last.map(|(revision, _)| revision)
}

/// Whether an object has the label that some watchers and lists select by.
pub(crate) fn is_red(object: &Object) -> bool {
    let colour = object.meta.labels.get("colour");
    colour.is_some_and(|colour| &**colour == "red")
}

async fn serve(
    verbs: &Arc<Verbs>,
    story: &Story,
    session: usize,
    visit: Visit,
    idle: &AtomicBool,
) -> Result<(), VerbError> {
    let options = WatchOptions {
        start: match visit.after {
            Some(after) => WatchStart::After(Revision(after)),
            None => WatchStart::Present(Freshness::Newest),
        },
        selection: selection(visit.red),
        bookmarks: visit.bookmarks,
        mark_initial: visit.bookmarks,
        timeout: Some(visit.lifetime),
    };
    let mut stream = verbs.watch(&caller(), &target(""), options).await?;
    let mut changes = 0;
    while visit.changes != Some(changes) {
        while idle.load(Ordering::Relaxed) {
            tokio::time::sleep(IDLE_LOOK).await;
        }
        let Some(event) = stream.next().await else {
            return Ok(());
        };
        match event? {
            Event::Change { kind, object, .. } => {
                let shown = Shown {
                    name: object.key.name.to_string(),
                    revision: object.revision.0,
                    json: object.json.clone(),
                };
                story.seen(session, Seen::Change(kind, shown));
                changes += 1;
            }
            Event::Bookmark {
                revision,
                initial_end: true,
            } => story.seen(session, Seen::Initial(revision.0)),
            Event::Bookmark { revision, .. } => {
                story.seen(session, Seen::Bookmark(revision.0));
            }
        }
    }
    Ok(())
}
