//! What a server does for the history by itself. While nothing is written, it wakes once an hour.

use super::{Verbs, blocking, unreadable};
use crate::error::VerbError;
use crate::limits::{
    HISTORY_EXPIRY_PERIOD, HISTORY_MARK_PAUSE, HISTORY_MARKS, HISTORY_MILLISECONDS,
};
use crate::server::ApiServer;
use pontoon_leader::internal::{Fenced, Next, StepError, Task, async_trait};
use pontoon_state::journal::Note;
use pontoon_state::{Replica as _, Transaction};
use pontoon_world::World;
use pontoon_world::internal::StepDetector;
use std::sync::Arc;
use std::time::Duration;

/// Nothing expires until the clock has run for this long without a step: time to notice a wrong one.
const CLOCK_TRUSTED_AFTER: Duration = Duration::from_hours(24);

/// Runs until the server stops.
pub(crate) async fn keep(server: Arc<ApiServer>) {
    let verbs = &server.verbs;
    let clock = Arc::new(StepDetector::new(verbs.world.clone()));
    let expiry = verbs.runner().run("history", |store| Expiry {
        store,
        world: verbs.world.clone(),
        clock: clock.clone(),
    });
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

struct Expiry {
    store: Fenced,
    world: World,
    clock: Arc<StepDetector>,
}

#[async_trait]
impl Task for Expiry {
    async fn step(&mut self) -> Result<Next, StepError> {
        if self.clock.steady_for() >= CLOCK_TRUSTED_AFTER {
            expire(&self.store, &self.world).await?;
        }
        Ok(Next::within(HISTORY_EXPIRY_PERIOD))
    }
}

/// Drops the changes that are older than the history is long. A journal has entries only where all
/// servers understand notes.
pub(crate) async fn expire(store: &Fenced, world: &World) -> Result<(), VerbError> {
    let journal = store.history().journal();
    let before = world.now().as_millisecond() - HISTORY_MILLISECONDS;
    if blocking(move || journal.has_expired(before).map_err(unreadable)).await?? {
        let mut note = Note::default();
        note.expire_before = before;
        let mut transaction = Transaction::default();
        transaction.writes.push(note.write());
        store.propose(transaction).await?;
    }
    Ok(())
}
