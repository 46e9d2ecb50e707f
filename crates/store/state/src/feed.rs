//! The published state of a replica: the current view, and the changes that led to it.
//!
//! Watchers read the feed. Each has a position, and none has a queue. A watcher that needs changes
//! which are no longer in memory ends, and nobody waits for it. A watcher that starts far back
//! first reads the history in the store.

mod compat;

use crate::apply::{History, PastError};
use crate::change::ChangeSet;
use crate::limits::{FEED_BYTES, FEED_REVISIONS, FEED_REVISIONS_AT_LEAST, WATCH_BATCH};
use crate::seeded::{self, Bug};
use crate::view::View;
use event_listener::Event;
use pontoon_types::Revision;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use crate::apply::PastError as WatchStartError;

/// How many of the newest change sets are compared one by one before a binary search begins.
const NEWEST: usize = 8;

/// The published state of one replica. A clone is cheap.
pub struct Feed {
    ring: Mutex<Ring>,
    published: Event,
    history: Arc<dyn History>,
}

struct Ring {
    view: Arc<View>,
    sets: VecDeque<Arc<ChangeSet>>,
    bytes: usize,
    /// `sets` holds every change set after this revision.
    start: Revision,
    closed: bool,
}

impl Ring {
    /// Whether the oldest change set must go. No watch can start at one that is `compacted`.
    fn is_overfull(&self, compacted: Revision) -> bool {
        let count = self.sets.len();
        count > FEED_REVISIONS
            || (count > 1 && self.bytes > FEED_BYTES)
            || (count > FEED_REVISIONS_AT_LEAST && self.sets[0].revision <= compacted)
    }

    /// The index of the first change set after `cursor`. O(1) for a watcher that keeps up. A binary
    /// search would read change sets all over the memory.
    fn behind(&self, cursor: Revision) -> usize {
        let mut newest = self.sets.iter().rev().take(NEWEST);
        match newest.position(|set| set.revision <= cursor) {
            Some(unseen) => self.sets.len() - unseen,
            None => self.sets.partition_point(|set| set.revision <= cursor),
        }
    }
}

/// Why a watch ended.
#[derive(Debug, thiserror::Error)]
pub enum WatchEnd {
    /// The watcher is too slow or starts too far back: the next changes are no longer kept. The
    /// client must list again.
    #[error("revision {0} is too old to go on from")]
    Expired(Revision),
    /// The replica stops.
    #[error("the store is closing")]
    Closed,
    /// The store failed.
    #[error(transparent)]
    Store(PastError),
}

impl Feed {
    /// A feed at `view`, with `history` for watchers that start before it.
    #[must_use]
    pub fn new(view: Arc<View>, history: Arc<dyn History>) -> Self {
        let start = view.revision();
        let ring = Ring {
            view,
            sets: VecDeque::new(),
            bytes: 0,
            start,
            closed: false,
        };
        Self {
            ring: Mutex::new(ring),
            published: Event::new(),
            history,
        }
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current view.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        self.ring().view.clone()
    }

    /// Reads of the past.
    #[must_use]
    pub fn history(&self) -> Arc<dyn History> {
        self.history.clone()
    }

    /// Publishes the result of a batch. The view and its changes become visible together.
    pub fn publish(&self, view: Arc<View>, changes: Vec<Arc<ChangeSet>>) {
        let mut ring = self.ring();
        // Freed after the lock, which every request takes.
        let (replaced, mut forgotten) = (std::mem::replace(&mut ring.view, view), Vec::new());
        for set in changes {
            if seeded::makes(Bug::DroppedEvent) && set.revision.0 % 37 == 0 {
                continue;
            }
            if seeded::makes(Bug::RepeatedEvent) && set.revision.0 % 37 == 0 {
                ring.sets.push_back(set.clone());
            }
            ring.bytes += set.weight();
            ring.sets.push_back(set);
        }
        // A replica that catches up may get changes and their compaction in one batch.
        while ring.is_overfull(replaced.compacted()) {
            let Some(oldest) = ring.sets.pop_front() else {
                break;
            };
            ring.bytes -= oldest.weight();
            ring.start = oldest.revision;
            forgotten.push(oldest);
        }
        drop(ring);
        self.published.notify(usize::MAX);
    }

    /// Starts again at `view`, after a snapshot replaced the store. The changes in memory are
    /// dropped.
    pub fn reset(&self, view: Arc<View>) {
        let mut ring = self.ring();
        if !seeded::makes(Bug::FeedNotReset) {
            ring.sets.clear();
            ring.bytes = 0;
            ring.start = view.revision();
        }
        ring.view = view;
        drop(ring);
        self.published.notify(usize::MAX);
    }

    /// Ends every watch and wait.
    pub fn close(&self) {
        self.ring().closed = true;
        self.published.notify(usize::MAX);
    }

    /// Waits until the current view is at `revision` or later. `None` when the feed closes first.
    pub async fn reached(&self, revision: Revision) -> Option<Arc<View>> {
        loop {
            let listener = self.published.listen();
            {
                let ring = self.ring();
                if ring.view.revision() >= revision {
                    return Some(ring.view.clone());
                }
                if ring.closed {
                    return None;
                }
            }
            listener.await;
        }
    }

    /// Changes after `after`, which may be the revision of a change inside a transaction.
    ///
    /// # Errors
    /// [`WatchEnd::Expired`] when they are compacted.
    pub fn watch(self: &Arc<Self>, after: Revision) -> Result<Watch, WatchEnd> {
        let view = self.view();
        if after < view.compacted() {
            return Err(WatchEnd::Expired(after));
        }
        let after = match after < view.revision() {
            true => (self.history.span(after).map_err(ended(after))?).watch_from(after),
            false => after,
        };
        let live = after >= self.ring().start;
        Ok(Watch {
            feed: self.clone(),
            cursor: after,
            live,
        })
    }
}

fn ended(cursor: Revision) -> impl Fn(PastError) -> WatchEnd {
    move |error| match error {
        PastError::Compacted(_) => WatchEnd::Expired(cursor),
        error @ PastError::Kv(_) => WatchEnd::Store(error),
    }
}

impl std::fmt::Debug for Feed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ring = self.ring();
        f.debug_struct("Feed")
            .field("revision", &ring.view.revision())
            .field("kept", &ring.sets.len())
            .finish()
    }
}

/// The position of one watcher in the feed. A watcher gets every change once, in order, in whole
/// transactions, and can resume.
#[derive(Debug)]
pub struct Watch {
    feed: Arc<Feed>,
    cursor: Revision,
    live: bool,
}

enum Pulled {
    Sets(Vec<Arc<ChangeSet>>),
    Behind,
    Nothing,
}

impl Watch {
    /// The watcher has all changes up to this revision.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.cursor
    }

    /// Waits for the next changes: at least one set, at most [`WATCH_BATCH`]. Safe to cancel.
    ///
    /// # Errors
    /// [`WatchEnd`]; the watch is over.
    pub async fn next(&mut self) -> Result<Vec<Arc<ChangeSet>>, WatchEnd> {
        loop {
            let listener = self.feed.published.listen();
            if let Some(sets) = self.poll()? {
                return Ok(sets);
            }
            listener.await;
        }
    }

    /// The next changes if there are any.
    ///
    /// # Errors
    /// [`WatchEnd`]; the watch is over.
    pub fn poll(&mut self) -> Result<Option<Vec<Arc<ChangeSet>>>, WatchEnd> {
        match self.pull()? {
            Pulled::Nothing => Ok(None),
            Pulled::Sets(sets) => {
                self.live = true;
                self.advance(&sets);
                Ok(Some(sets))
            }
            Pulled::Behind if self.live => Err(WatchEnd::Expired(self.cursor)),
            Pulled::Behind => {
                let sets = self.feed.history.batch_after(self.cursor);
                let sets = sets.map_err(ended(self.cursor))?;
                // A snapshot has replaced the changes that memory should hold.
                if sets.is_empty() {
                    return Err(WatchEnd::Expired(self.cursor));
                }
                self.advance(&sets);
                Ok(Some(sets))
            }
        }
    }

    fn advance(&mut self, sets: &[Arc<ChangeSet>]) {
        if let Some(last) = sets.last() {
            self.cursor = last.revision;
        }
    }

    fn pull(&self) -> Result<Pulled, WatchEnd> {
        let ring = self.feed.ring();
        if ring.closed {
            return Err(WatchEnd::Closed);
        }
        if self.cursor < ring.start {
            return Ok(Pulled::Behind);
        }
        let from = ring.behind(self.cursor);
        if from == ring.sets.len() {
            return Ok(Pulled::Nothing);
        }
        let mut sets = Vec::from_iter(ring.sets.range(from..).take(WATCH_BATCH).cloned());
        let previous = (from.checked_sub(1)).map_or(ring.start, |it| ring.sets[it].revision);
        drop(ring);
        if previous < self.cursor {
            sets[0] = Arc::new(sets[0].rest(previous, self.cursor));
        }
        Ok(Pulled::Sets(sets))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Key, Replica as _, Solo, Transaction, encode};
    use futures::FutureExt as _;

    #[test]
    fn large_changes_come_from_the_store_in_small_batches_of_whole_transactions() {
        let store = Solo::new();
        for (round, size) in [300_000, 300_000, 900_000, 300_000, 300_000, 300_000]
            .into_iter()
            .enumerate()
        {
            let writes = ["a", "b"]
                .into_iter()
                .fold(Transaction::default(), |writes, resource| {
                    let name = round.to_string();
                    let object =
                        serde_json::json!({"metadata": {"name": name}, "text": "x".repeat(size)});
                    writes.put(Key::new(resource, "", &name), encode(&object).unwrap())
                });
            let outcome = store.propose(writes).now_or_never().unwrap();
            outcome.unwrap().committed().unwrap();
        }
        let feed = Arc::new(Feed::new(store.view(), store.history()));
        let (mut watch, mut batches) = (feed.watch(Revision(0)).unwrap(), Vec::new());
        while let Some(sets) = watch.poll().unwrap() {
            assert!(sets.iter().all(|set| set.changes.len() == 2));
            batches.push(sets.iter().map(|set| set.revision.0).collect::<Vec<_>>());
        }
        assert_eq!(batches, [vec![1, 2], vec![3], vec![4, 5], vec![6]]);
    }

    #[test]
    fn compacted_changes_leave_memory_except_for_the_newest() {
        let feed = Arc::new(Feed::new(Arc::default(), Solo::new().history()));
        let view = |compacted| {
            Arc::new(View {
                revision: Revision(5_000),
                compacted: Revision(compacted),
                ..View::default()
            })
        };
        let set = |revision| {
            Arc::new(ChangeSet {
                revision: Revision(revision),
                changes: Vec::new(),
                trace: Arc::default(),
            })
        };
        feed.publish(view(2_000), (1..=5_000).map(set).collect());
        let mut watch = feed.watch(Revision(4_900)).unwrap();
        for kept in [3_000, FEED_REVISIONS_AT_LEAST] {
            feed.publish(view(5_000), Vec::new());
            assert_eq!(feed.ring().sets.len(), kept);
        }
        assert_eq!(watch.poll().unwrap().unwrap().len(), 100);
    }
}
