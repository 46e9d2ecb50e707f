//! What a server does for the history by itself. While nothing is written, it wakes once an hour.

use super::{Verbs, blocking, unreadable};
use crate::error::VerbError;
use crate::limits::{
    HISTORY_EXPIRY_PERIOD, HISTORY_MARK_PAUSE, HISTORY_MARKS, HISTORY_MILLISECONDS,
};
use crate::server::ApiServer;
use pontoon_state::Transaction;
use pontoon_state::journal::Note;
use std::sync::Arc;

/// Runs until the server stops.
pub(crate) async fn keep(server: Arc<ApiServer>) {
    let verbs = &server.verbs;
    // The first pause comes first: a clock that is wrong at a start is soon put right.
    let expiry = async {
        loop {
            tokio::time::sleep(HISTORY_EXPIRY_PERIOD).await;
            if let Err(error) = verbs.expire_history().await {
                tracing::info!(%error, "old changes stay in the history for another while");
            }
        }
    };
    tokio::select! {
        biased;
        () = server.stopping.cancelled() => {}
        () = mark(verbs) => {}
        () = expiry => {}
    }
}

/// Notes which revision was the present at which time, for as long as it can be read.
async fn mark(verbs: &Verbs) {
    let mut next = verbs.replica.view().revision();
    while let Some(view) = verbs.replica.reached(next).await {
        next = view.revision().next();
        {
            let mut marks = verbs.history.marks.lock();
            marks.push_back((verbs.world.now().as_millisecond(), view.revision()));
            let compacted = marks.partition_point(|(_, revision)| *revision < view.compacted());
            let excess = marks.len().saturating_sub(HISTORY_MARKS);
            marks.drain(..compacted.max(excess));
        }
        drop(view);
        tokio::time::sleep(HISTORY_MARK_PAUSE).await;
    }
}

impl Verbs {
    /// Drops the changes that are older than the history is long, if this server leads. A journal
    /// has entries only where all servers understand notes.
    ///
    /// # Errors
    /// 500, 503 and 504 of the store.
    pub async fn expire_history(&self) -> Result<(), VerbError> {
        let (leadership, journal) = (self.replica.leadership(), self.replica.history().journal());
        let before = self.world.now().as_millisecond() - HISTORY_MILLISECONDS;
        let has_expired = move || journal.has_expired(before).map_err(unreadable);
        if leadership.ready && blocking(has_expired).await?? {
            let mut note = Note::default();
            note.expire_before = before;
            let mut transaction = Transaction::default().fenced(leadership.term);
            transaction.writes.push(note.write());
            self.replica.propose(transaction).await?;
        }
        Ok(())
    }
}
