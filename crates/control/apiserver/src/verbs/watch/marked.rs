//! Watches of a cluster that is not fully upgraded from 0.3.0. There, the events of a transaction share one
//! revision, and a marker follows it.

use super::{Event, Watcher, ended};
use crate::error::VerbError;
use crate::fanout::Frames;
use pontoon_api::Revision;
use pontoon_state::WatchEnd;

impl Watcher {
    /// The events of the transaction that a marker follows, if they are several. A client of Kubernetes
    /// that resumes from their revision may have only a part of them.
    pub(super) async fn repeated(&mut self, revision: Revision) -> Result<Vec<Event>, VerbError> {
        let (replica, previous) = (&self.verbs.replica, Revision(revision.0 - 1));
        let set = replica
            .watch(previous)
            .and_then(|mut watch| watch.poll())
            .and_then(|sets| {
                let first = sets.into_iter().flatten().next();
                first.ok_or(WatchEnd::Expired(revision))
            })
            .map_err(|end| ended(&end, replica.view().revision()))?;
        let events = self.of_set(&Frames::new(previous, set)).await?;
        Ok(if events.len() > 1 { events } else { Vec::new() })
    }
}
