//! watch: changes of a collection, from any retained revision, in order, none twice, none missing.

mod marked;

use super::Verbs;
use super::pin::PinnedNamespace;
use crate::authorize::selecting;
use crate::error::{VerbError, too_old};
use crate::fanout::{Ended, Frames, Subscription, line};
use crate::limits::{BOOKMARK_PERIOD, DEFINITION_POLL, WATCH_LIFETIME};
use crate::request::{Caller, Target, Verb, WatchOptions, WatchStart};
use crate::selection::Selection;
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use pontoon_api::Revision;
use pontoon_objects::Catalogue;
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{Change, Object, Stored, View, Watch, WatchEnd};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

/// What happened to an object, as the watcher sees it: an object that enters its selection is added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    /// It came, or came into the selection.
    Added,
    /// It changed.
    Modified,
    /// It went, or left the selection.
    Deleted,
}

impl EventKind {
    /// The word on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Added => "ADDED",
            Self::Modified => "MODIFIED",
            Self::Deleted => "DELETED",
        }
    }
}

/// One event of a watch.
#[derive(Clone)]
pub enum Event {
    /// An object changed, or was there at the start.
    Change {
        /// What happened.
        kind: EventKind,
        /// The object; of a deletion, as it last was, at the deletion's revision.
        object: Arc<Object>,
        /// The event as one line of JSON, shared with other watchers.
        line: Bytes,
        /// Whether the watch may end behind it: no further event of its transaction follows.
        whole: bool,
    },
    /// Everything up to the revision has been sent.
    Bookmark {
        /// That revision.
        revision: Revision,
        /// Whether it ends the initial objects of a streaming list.
        initial_end: bool,
    },
}

/// The events of a watch. Ends without an error when its time is up.
pub type WatchStream = Pin<Box<dyn Stream<Item = Result<Event, VerbError>> + Send>>;

/// The events of a watch, each with the revision of its transaction.
type Transactions = Pin<Box<dyn Stream<Item = Result<(Revision, Event), VerbError>> + Send>>;

/// The API that a watcher uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Its clients do not know of transactions.
    Rest,
    Grpc,
}

/// A watch being served.
struct Watcher {
    verbs: Arc<Verbs>,
    target: Target,
    resource: String,
    selection: Selection,
    bookmarks: bool,
    source: Source,
    pinned: Option<PinnedNamespace>,
    /// The revision that a REST client has named, until the first set is read.
    resumed: Option<Revision>,
}

/// Where a watcher reads.
enum Source {
    /// The feed, or history behind it, while catching up.
    Feed(Watch),
    /// The topic of its resource.
    Topic(Subscription),
}

impl Verbs {
    /// Starts a watch.
    ///
    /// # Errors
    /// 400, 403, 504 when the revision is not reached. 410 comes as the stream's first item, as in Kubernetes.
    pub async fn watch(
        self: &Arc<Self>,
        caller: &Caller,
        target: &Target,
        options: WatchOptions,
    ) -> Result<WatchStream, VerbError> {
        let events = self.start_watch(caller, target, options, Protocol::Grpc);
        Ok(Box::pin(events.await?.map_ok(|(_, event)| event)))
    }

    pub(crate) async fn start_watch(
        self: &Arc<Self>,
        caller: &Caller,
        target: &Target,
        options: WatchOptions,
        protocol: Protocol,
    ) -> Result<Transactions, VerbError> {
        if !target.descriptor().verbs.contains(&Verb::Watch) {
            return Err(VerbError::MethodNotAllowed);
        }
        self.permit_selected(caller, Verb::Watch, target, &options.selection)
            .await?;
        let pinned =
            self.pin_namespace(caller, &selecting(Verb::Watch, target, &options.selection));
        let lifetime = options.timeout.unwrap_or_else(|| {
            let spread = u64::try_from(WATCH_LIFETIME.as_millis()).unwrap_or(u64::MAX);
            WATCH_LIFETIME + Duration::from_millis(self.world.entropy().u64() % spread)
        });
        let (after, present) = match options.start {
            WatchStart::After(revision) => {
                self.reached(revision).await?;
                let repeated = u64::from(seeded::makes(Bug::WatchRepeats));
                (Revision(revision.0.saturating_sub(repeated)), None)
            }
            WatchStart::Present(freshness) => {
                let view = self.view(freshness).await?;
                (view.revision(), Some(view))
            }
            WatchStart::Newest(freshness) => (self.view(freshness).await?.revision(), None),
        };
        let watch = match self.replica.watch(after) {
            Ok(watch) => watch,
            Err(end) => {
                let error = ended(&end, self.replica.view().revision());
                return Ok(Box::pin(futures::stream::iter([Err(error)])));
            }
        };
        if let Some(pinned) = &pinned
            && let Err(error) = self.check_namespace(pinned, after).await
        {
            return Ok(Box::pin(futures::stream::iter([Err(error)])));
        }
        let watcher = Watcher {
            verbs: self.clone(),
            resource: target.kind.storage(),
            target: target.as_of(&self.replica.view())?.into_owned(),
            selection: options.selection,
            bookmarks: options.bookmarks,
            source: Source::Feed(watch),
            pinned,
            resumed: (protocol == Protocol::Rest && matches!(options.start, WatchStart::After(_)))
                .then_some(after),
        };
        Ok(Box::pin(watcher.events(
            present,
            options.mark_initial,
            lifetime,
        )))
    }
}

impl Watcher {
    fn events(
        mut self,
        present: Option<Arc<View>>,
        mark_initial: bool,
        lifetime: Duration,
    ) -> impl Stream<Item = Result<(Revision, Event), VerbError>> + Send {
        let end = tokio::time::Instant::now() + lifetime;
        async_stream::stream! {
            if let Some(view) = present {
                let initial = match self.verbs.selected(&view, &self.target, &self.selection).await {
                    Ok(initial) => initial,
                    Err(error) => {
                        yield Err(error);
                        return;
                    }
                };
                for object in initial {
                    let line = line(EventKind::Added, &object.json);
                    let written = view.stored(&object.key).map_or(object.revision, Stored::transaction);
                    yield Ok((written, Event::Change { kind: EventKind::Added, object, line, whole: true }));
                }
                if mark_initial && self.bookmarks {
                    let revision = view.revision();
                    yield Ok((revision, Event::Bookmark { revision, initial_end: true }));
                }
            }
            let mut bookmark = tokio::time::interval(BOOKMARK_PERIOD);
            bookmark.reset();
            let is_custom = self.target.definition().is_some();
            let mut poll = tokio::time::interval(DEFINITION_POLL);
            let mut is_redefined = false;
            let mut timeout = pin!(tokio::time::sleep_until(end));
            loop {
                let next = tokio::select! {
                    biased;
                    () = &mut timeout => return,
                    next = self.next() => next,
                    _ = poll.tick(), if is_custom => {
                        // One period later, so that the last deletions have come through.
                        if std::mem::replace(&mut is_redefined, self.is_redefined()) {
                            return;
                        }
                        poll.reset();
                        continue;
                    }
                    _ = bookmark.tick(), if self.bookmarks => {
                        let revision = self.quiet_until();
                        yield Ok((revision, Event::Bookmark { revision, initial_end: false }));
                        continue;
                    }
                };
                match next {
                    Ok(sets) => {
                        for frames in &sets {
                            let events = match self.resumed.take().filter(|it| frames.marked() == Some(*it)) {
                                Some(revision) => Box::pin(self.repeated(revision)).await,
                                None => self.of_set(frames).await,
                            };
                            match events {
                                Ok(events) => for event in events {
                                    yield Ok((frames.revision(), event));
                                },
                                Err(error) => {
                                    yield Err(error);
                                    return;
                                }
                            }
                        }
                        // A replay without events never waits, and would keep Raft from this thread.
                        if matches!(self.source, Source::Feed(_)) {
                            drop(sets);
                            tokio::task::yield_now().await;
                        }
                    }
                    Err(why) => {
                        // A stopping server closes its watches in silence: clients go on elsewhere.
                        if !matches!(why, WatchEnd::Closed) {
                            yield Err(ended(&why, self.verbs.replica.view().revision()));
                        }
                        return;
                    }
                }
            }
        }
    }

    /// The next sets that may concern this watcher: from the feed until it has caught up, then from its topic.
    async fn next(&mut self) -> Result<Vec<Arc<Frames>>, WatchEnd> {
        loop {
            match &mut self.source {
                Source::Feed(watch) => {
                    let mut at = watch.revision();
                    if let Some(sets) = watch.poll()? {
                        let frames = sets.into_iter().map(|set| {
                            let previous = std::mem::replace(&mut at, set.revision);
                            Arc::new(Frames::new(previous, set))
                        });
                        return Ok(frames.collect());
                    }
                    let replica = &self.verbs.replica;
                    match self.verbs.fanout.subscribe(replica, &self.resource, at) {
                        Some(subscription) => self.source = Source::Topic(subscription),
                        // The topic is ahead of what the feed had a moment ago: there is more by now.
                        None => tokio::task::yield_now().await,
                    }
                }
                Source::Topic(topic) => match topic.next().await {
                    Ok(sets) => return Ok(sets),
                    Err(Ended::Closed) => return Err(WatchEnd::Closed),
                    Err(Ended::Behind) => {
                        self.source = Source::Feed(self.verbs.replica.watch(topic.revision())?)
                    }
                },
            }
        }
    }

    /// The newest revision up to which there is nothing left to send.
    fn quiet_until(&mut self) -> Revision {
        match &mut self.source {
            Source::Feed(watch) => watch.revision(),
            Source::Topic(topic) => topic.skip_quiet(),
        }
    }

    /// Whether the definition of a custom kind has changed or gone since the watch began.
    fn is_redefined(&self) -> bool {
        let catalogue = Catalogue::of(&self.verbs.replica.view());
        self.target.definition().is_some_and(|known| {
            catalogue
                .definition(&known.name)
                .is_none_or(|found| found.edition != known.edition)
        })
    }

    async fn of_set(&mut self, frames: &Frames) -> Result<Vec<Event>, VerbError> {
        let mut events = Vec::new();
        for (index, change) in frames.changes() {
            let mut kind = self.kind_of(change);
            if kind.is_some() && self.selection.awaits_conversion(&self.target) {
                let mut shown = change.clone();
                self.verbs
                    .show(&self.target, shown.before.as_mut_slice())
                    .await?;
                self.verbs
                    .show(&self.target, shown.after.as_mut_slice())
                    .await?;
                kind = self.kind_of(&shown);
            }
            let Some(kind) = kind else { continue };
            let stored = frames.object(index, kind);
            let object = self.verbs.shown(&self.target, stored.clone()).await?;
            // Lines are shared by those who watch the stored form.
            let line = if Arc::ptr_eq(&object, &stored) {
                frames.line(index, kind)
            } else {
                line(kind, &object.json)
            };
            events.push(Event::Change {
                kind,
                object,
                line,
                whole: false,
            });
        }
        if !events.is_empty()
            && let Some(pinned) = &self.pinned
        {
            self.verbs
                .check_namespace(pinned, frames.revision())
                .await?;
        }
        if let Some(Event::Change { whole, .. }) = events.last_mut() {
            *whole = true;
        }
        Ok(events)
    }

    /// What a change is to this watcher, if anything.
    fn kind_of(&self, change: &Change) -> Option<EventKind> {
        let key = &change.object().key;
        if *key.resource != *self.resource
            || self
                .target
                .scope()
                .is_some_and(|namespace| *key.namespace != *namespace)
        {
            return None;
        }
        let selected = |object: &Option<Arc<Object>>| {
            object
                .as_ref()
                .is_some_and(|object| self.selection.matches(&*self.target.kind, object))
        };
        match (selected(&change.before), selected(&change.after)) {
            (false, true) => Some(EventKind::Added),
            (true, true) => Some(EventKind::Modified),
            (true, false) if seeded::makes(Bug::LeavingUntold) && change.after.is_some() => None,
            (true, false) => Some(EventKind::Deleted),
            (false, false) => None,
        }
    }
}

fn ended(end: &WatchEnd, current: Revision) -> VerbError {
    match end {
        WatchEnd::Expired(revision) => {
            too_old(format!("too old resource version: {revision} ({current})"))
        }
        WatchEnd::Closed => VerbError::Unavailable("the server is stopping".into()),
        WatchEnd::Store(error) => {
            tracing::error!(%error, "the store cannot be read");
            VerbError::Internal(error.to_string())
        }
    }
}
