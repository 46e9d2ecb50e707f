//! Lets Kubernetes' clients resume a watch that broke between two events of one transaction (ADR 60).

use super::{Event, Watcher, ended};
use crate::error::VerbError;
use crate::fanout::Frames;
use crate::limits::WATCH_CHUNK_BYTES;
use crate::request::WatchStart;
use pontoon_api::Revision;
use pontoon_state::WatchEnd;

/// The revisions of which a client cannot know whether it has all events.
pub(super) struct Resumption {
    /// The revision that the client has named, until the first set is read.
    start: Option<Revision>,
    /// The revision of the last events, if they were several and no bookmark has followed.
    open: Option<Revision>,
}

impl Resumption {
    pub(super) const fn new(start: WatchStart) -> Self {
        let start = match start {
            WatchStart::After(revision) => Some(revision),
            WatchStart::Present(_) | WatchStart::Newest(_) => None,
        };
        Self { start, open: None }
    }
}

impl Watcher {
    /// The events of a set. If the watch begins with a marker, those of its transaction may be repeated.
    pub(super) async fn resumed(&mut self, frames: &Frames) -> Result<Vec<Event>, VerbError> {
        let start = self.resumption.as_mut().and_then(|it| it.start.take());
        let (revision, events) = match start.filter(|start| frames.marked() == Some(*start)) {
            Some(start) => (start, Box::pin(self.repeated(start)).await?),
            None => (frames.revision(), self.of_set(frames).await?),
        };
        if let Some(resumption) = self.resumption.as_mut().filter(|_| !events.is_empty()) {
            resumption.open = (events.len() > 1).then_some(revision);
        }
        Ok(events)
    }

    /// The events of a transaction, if the client may have only a part of them.
    async fn repeated(&mut self, revision: Revision) -> Result<Vec<Event>, VerbError> {
        let replica = &self.verbs.replica;
        let set = replica
            .watch(Revision(revision.0 - 1))
            .and_then(|mut watch| watch.poll())
            .and_then(|sets| {
                let first = sets.into_iter().flatten().next();
                first.ok_or(WatchEnd::Expired(revision))
            })
            .map_err(|end| ended(&end, replica.view().revision()))?;
        let events = self.of_set(&Frames::new(set)).await?;
        let lengths = events.iter().map(|event| match event {
            Event::Change { line, .. } => line.len(),
            Event::Bookmark { .. } => 0,
        });
        let was_split = self.bookmarks || lengths.sum::<usize>() > WATCH_CHUNK_BYTES;
        Ok(match was_split && events.len() > 1 {
            true => events,
            false => Vec::new(),
        })
    }

    /// Moves the client past a transaction that it has whole, so that it is not repeated.
    pub(super) fn closing_bookmark(&mut self) -> Option<Event> {
        let open = self.resumption.as_ref()?.open.filter(|_| self.bookmarks)?;
        let revision = Some(self.quiet_until()).filter(|quiet| *quiet > open)?;
        self.resumption.as_mut()?.open = None;
        Some(Event::Bookmark {
            revision,
            initial_end: false,
        })
    }
}
