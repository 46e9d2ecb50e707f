//! Where the dispatcher leaves news for sessions. One lock guards all of it, and nothing is decoded
//! under that lock.

use super::Round;
use crate::limits::TOPIC_LOG_BYTES;
use parking_lot::Mutex;
use pontoon_api::Revision;
use pontoon_state::{Change, ChangeSet, Key, View};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use tokio::sync::Notify;

type SessionId = u64;

/// W3C `traceparent` of a write; may be empty.
type Trace = Arc<str>;

/// Names an object that has changed.
pub(super) enum Mark {
    /// A pod that is or was on this node.
    Pod(Arc<str>, Key, Trace),
    /// A local volume of this node.
    Volume(Arc<str>, Key),
    /// Something that pods may refer to.
    Reference(Key, Trace),
}

/// The objects of a node that have changed.
#[derive(Default)]
pub(crate) struct Inbox {
    pub(crate) pods: BTreeMap<Key, Trace>,
    pub(crate) references: BTreeMap<Arc<Key>, Trace>,
    pub(crate) volumes: BTreeSet<Key>,
}

/// All that a session has not read yet.
pub(crate) struct News {
    pub(crate) view: Arc<View>,
    pub(crate) policies: pontoon_policy::Snapshot,
    pub(crate) round: Arc<Round>,
    pub(crate) inbox: Inbox,
    /// The changes of each topic that has any. `None` when they are no longer kept.
    pub(crate) topics: Vec<(&'static str, Option<Vec<Arc<ChangeSet>>>)>,
}

struct Session {
    inbox: Inbox,
    wake: Arc<Notify>,
}

/// The newest changes that concern a topic.
#[derive(Default)]
struct Log {
    followers: usize,
    sets: VecDeque<Arc<ChangeSet>>,
    bytes: usize,
    /// `sets` has all after this revision.
    start: Revision,
}

impl Log {
    fn push(&mut self, set: ChangeSet, compacted: Revision) {
        self.bytes += set.weight();
        self.sets.push_back(Arc::new(set));
        while let Some(oldest) = self.sets.front()
            && (self.bytes > TOPIC_LOG_BYTES || oldest.revision <= compacted)
        {
            self.bytes -= oldest.weight();
            self.start = oldest.revision;
            self.sets.pop_front();
        }
    }
}

pub(super) struct Hub {
    /// Every change up to this view is in the inboxes and logs.
    pub(super) view: Arc<View>,
    /// The facts of network policies in `view`.
    pub(super) policies: pontoon_policy::Snapshot,
    pub(super) round: Arc<Round>,
    sessions: HashMap<SessionId, Session>,
    /// A node has two sessions while a newer one ends the older.
    nodes: HashMap<Arc<str>, Vec<SessionId>>,
    /// For each object, the sessions whose pods refer to it, and how many pods do.
    referrers: HashMap<Arc<Key>, BTreeMap<SessionId, u32>>,
    logs: HashMap<&'static str, Log>,
    last_id: SessionId,
    is_closed: bool,
}

impl Hub {
    pub(super) fn new(view: Arc<View>) -> Self {
        Self {
            view,
            policies: pontoon_policy::Snapshot::default(),
            round: Arc::default(),
            sessions: HashMap::new(),
            nodes: HashMap::new(),
            referrers: HashMap::new(),
            logs: HashMap::new(),
            last_id: 0,
            is_closed: false,
        }
    }

    /// Without `wakes`, the sessions find it when the next round wakes them.
    pub(super) fn deliver(&mut self, mark: Mark, wakes: bool) {
        let mut put = |id: &SessionId, put: &dyn Fn(&mut Inbox)| {
            if let Some(session) = self.sessions.get_mut(id) {
                put(&mut session.inbox);
                if wakes {
                    session.wake.notify_one();
                }
            }
        };
        let sessions_of = |node: &str| self.nodes.get(node).into_iter().flatten();
        match mark {
            Mark::Pod(node, pod, trace) => sessions_of(&node)
                .for_each(|id| put(id, &|it| _ = it.pods.insert(pod.clone(), trace.clone()))),
            Mark::Volume(node, volume) => sessions_of(&node)
                .for_each(|id| put(id, &|it| _ = it.volumes.insert(volume.clone()))),
            Mark::Reference(key, trace) => {
                if let Some((key, sessions)) = self.referrers.get_key_value(&key) {
                    for id in sessions.keys() {
                        put(id, &|it| {
                            _ = it.references.insert(key.clone(), trace.clone())
                        });
                    }
                }
            }
        }
    }

    /// Keeps changes for those who follow a topic, and says whether anybody does.
    pub(super) fn append(&mut self, topic: &str, revision: Revision, changes: Vec<Change>) -> bool {
        let Some(log) = self.logs.get_mut(topic) else {
            return false;
        };
        let set = ChangeSet {
            revision,
            changes,
            trace: Arc::default(),
        };
        log.push(set, self.view.compacted());
        true
    }

    /// Returns what wakes each session.
    pub(super) fn publish(&mut self, round: Round) -> Vec<Arc<Notify>> {
        self.round = Arc::new(round);
        self.sessions.values().map(|it| it.wake.clone()).collect()
    }

    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.sessions.values().for_each(|it| it.wake.notify_one());
    }

    fn release(&mut self, id: SessionId, key: &Key) {
        let Some(sessions) = self.referrers.get_mut(key) else {
            return;
        };
        match sessions.get_mut(&id) {
            Some(pods @ 2..) => *pods -= 1,
            _ => _ = sessions.remove(&id),
        }
        if sessions.is_empty() {
            self.referrers.remove(key);
        }
    }
}

/// A session's place in the hub.
pub(crate) struct Subscription {
    hub: Arc<Mutex<Hub>>,
    id: SessionId,
    node: Arc<str>,
    topics: Vec<&'static str>,
    wake: Arc<Notify>,
    /// The revision of the last news.
    read: Revision,
    /// The first round had all shared changes up to this revision.
    pub(crate) synced: Revision,
}

impl Subscription {
    /// The first news have no changes: the session sends all that they hold.
    pub(super) fn new(
        shared: Arc<Mutex<Hub>>,
        node: &str,
        topics: Vec<&'static str>,
        synced: Revision,
    ) -> (Self, News) {
        let (node, wake) = (Arc::<str>::from(node), Arc::new(Notify::new()));
        let mut hub = shared.lock();
        hub.last_id += 1;
        let id = hub.last_id;
        let session = Session {
            inbox: Inbox::default(),
            wake: wake.clone(),
        };
        hub.sessions.insert(id, session);
        hub.nodes.entry(node.clone()).or_default().push(id);
        for topic in &topics {
            hub.logs.entry(topic).or_default().followers += 1;
        }
        if hub.is_closed {
            wake.notify_one();
        }
        let news = News {
            view: hub.view.clone(),
            policies: hub.policies.clone(),
            round: hub.round.clone(),
            inbox: Inbox::default(),
            topics: Vec::new(),
        };
        drop(hub);
        let subscription = Self {
            hub: shared,
            id,
            node,
            topics,
            wake,
            read: news.view.revision(),
            synced,
        };
        (subscription, news)
    }

    /// Waits until there may be news. Safe to cancel.
    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// `None` when the dispatcher has ended.
    pub(crate) fn news(&mut self) -> Option<News> {
        let mut hub = self.hub.lock();
        let inbox = std::mem::take(&mut hub.sessions.get_mut(&self.id)?.inbox);
        let read = std::mem::replace(&mut self.read, hub.view.revision());
        let topics = self.topics.iter().filter_map(|topic| {
            let log = hub.logs.get(topic)?;
            if read < log.start {
                return Some((*topic, None));
            }
            let unread = log.sets.iter().rev().take_while(|set| set.revision > read);
            let mut sets: Vec<_> = unread.cloned().collect();
            sets.reverse();
            (!sets.is_empty()).then_some((*topic, Some(sets)))
        });
        (!hub.is_closed).then(|| News {
            view: hub.view.clone(),
            policies: hub.policies.clone(),
            round: hub.round.clone(),
            inbox,
            topics: topics.collect(),
        })
    }

    /// Asks for the changes of objects that one pod refers to. The session has read them in `view`.
    pub(crate) fn refer(&self, keys: BTreeSet<Key>, view: &View) -> Box<[Arc<Key>]> {
        let mut hub = self.hub.lock();
        let shared = keys.into_iter().map(|key| {
            let known = hub.referrers.get_key_value(&key).map(|it| it.0.clone());
            let key = known.unwrap_or_else(|| Arc::new(key));
            let sessions = hub.referrers.entry(key.clone()).or_default();
            *sessions.entry(self.id).or_insert(0) += 1;
            key
        });
        let shared: Box<[Arc<Key>]> = shared.collect();
        let newest = hub.view.clone();
        drop(hub);
        // The dispatcher may have routed a change before it knew of this session's interest.
        for key in &shared {
            if newest.revision() > view.revision()
                && newest.get(key) != view.get(key)
                && let Some(session) = self.hub.lock().sessions.get_mut(&self.id)
            {
                (session.inbox.references).insert(key.clone(), Trace::default());
                self.wake.notify_one();
            }
        }
        shared
    }

    /// Takes back what [`Subscription::refer`] returned.
    pub(crate) fn release(&self, keys: &[Arc<Key>]) {
        let mut hub = self.hub.lock();
        keys.iter().for_each(|key| hub.release(self.id, key));
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut hub = self.hub.lock();
        hub.sessions.remove(&self.id);
        if let Some(ids) = hub.nodes.get_mut(&self.node) {
            ids.retain(|id| *id != self.id);
            if ids.is_empty() {
                hub.nodes.remove(&self.node);
            }
        }
        for topic in &self.topics {
            match hub.logs.get_mut(topic).map(|log| &mut log.followers) {
                Some(followers @ 2..) => *followers -= 1,
                _ => _ = hub.logs.remove(topic),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_log_drops_what_is_compacted() {
        let mut log = Log::default();
        for revision in 3..=9 {
            let set = ChangeSet {
                revision: Revision(revision),
                changes: Vec::new(),
                trace: Arc::default(),
            };
            log.push(set, Revision(revision - 2));
        }
        assert_eq!((log.start, log.sets.len()), (Revision(7), 2));
    }
}
