//! The order in which a leader's appends and snapshots reach Raft.
//!
//! When openraft takes a snapshot, it forgets the entries that the snapshot covers at once. A
//! command of an earlier append may still wait for the disk then, and so hold up the snapshot's.
//! openraft goes on to apply what it has of the log, finds those entries gone, and panics (its
//! issue 2116). So a snapshot is handed over alone: when every append before it is answered, which
//! means that nothing of it waits, and before the next one. That next one need not wait for the
//! installation, only until Raft has taken the snapshot in.
//!
//! Snapshots made here need no such care: they end with an entry that is applied.

use crate::limits::{HANDOVER_DEADLINE, HANDOVER_POLL};
use crate::types::{Raft, TypeConfig, Vote};
use openraft::errors::Fatal;
use openraft::raft::SnapshotResponse;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, crate::disk::SnapshotData>;

/// Readers are appends, the writer is a snapshot. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Intake(Arc<RwLock<()>>);

/// A snapshot was not handed over.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IntakeError {
    /// It may be sent again.
    #[error("appends from before the snapshot are not answered yet")]
    Busy,
    /// Raft has ended.
    #[error(transparent)]
    Fatal(#[from] Fatal<TypeConfig>),
}

/// The appends of one stream that Raft has not answered.
#[derive(Debug, Clone)]
pub(crate) struct Unanswered {
    intake: Intake,
    /// `None` when nobody reads the answers any more.
    waiting: Arc<Mutex<Option<VecDeque<OwnedRwLockReadGuard<()>>>>>,
}

impl Intake {
    pub(crate) fn stream(&self) -> Unanswered {
        Unanswered {
            intake: self.clone(),
            waiting: Arc::new(Mutex::new(Some(VecDeque::new()))),
        }
    }

    /// Has Raft install a snapshot.
    pub(crate) async fn install(
        &self,
        raft: &Raft,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, IntakeError> {
        let last = snapshot.meta.last_log_id;
        let installed = self
            .alone(raft.install_full_snapshot(vote, snapshot), || {
                // Its commands have run then, as far as nothing holds them up.
                raft.with_raft_state(move |state| state.snapshot_meta.last_log_id >= last)
            })
            .await;
        Ok(installed.ok_or(IntakeError::Busy)??)
    }

    /// Does `install` when all appends are answered, and holds up the next ones until `taken` says
    /// yes or it is done. `None` when that takes too long; nothing was begun then.
    async fn alone<T, E, F>(
        &self,
        install: impl Future<Output = Result<T, E>>,
        taken: impl Fn() -> F,
    ) -> Option<Result<T, E>>
    where
        F: Future<Output = Result<bool, E>>,
    {
        let alone = tokio::time::timeout(HANDOVER_DEADLINE, self.0.write()).await;
        let alone = alone.ok()?;
        let mut install = pin!(install);
        loop {
            tokio::select! {
                biased;
                installed = &mut install => return Some(installed),
                taken = taken() => match taken {
                    Ok(true) => break,
                    Ok(false) => {}
                    Err(error) => return Some(Err(error)),
                },
            }
            tokio::time::sleep(HANDOVER_POLL).await;
        }
        drop(alone);
        Some(install.await)
    }
}

impl Unanswered {
    /// The next append is about to be handed over.
    pub(crate) async fn enter(&self) {
        let turn = self.intake.0.clone().read_owned().await;
        if let Some(waiting) = &mut *self.waiting.lock() {
            waiting.push_back(turn);
        }
    }

    /// The first one is answered.
    pub(crate) fn answered(&self) {
        if let Some(waiting) = &mut *self.waiting.lock() {
            waiting.pop_front();
        }
    }

    /// No more answers are read.
    pub(crate) fn end(&self) {
        self.waiting.lock().take();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::convert::Infallible;
    use std::task::Poll;
    use tokio::sync::watch;

    #[tokio::test]
    async fn a_snapshot_waits_for_the_answers_to_appends_and_the_next_append_until_it_is_taken_in()
    {
        let intake = Intake::default();
        let (before, after) = (intake.stream(), intake.stream());
        before.enter().await;
        before.enter().await;
        let (taken, is_taken) = watch::channel(false);
        let (begun, has_begun) = watch::channel(false);
        let install = async {
            begun.send_replace(true);
            std::future::pending::<Result<(), Infallible>>().await
        };
        let taking = || std::future::ready(Ok(*is_taken.borrow()));
        let mut installing = pin!(intake.alone(install, taking));
        before.answered();
        assert!(futures::poll!(&mut installing).is_pending());
        assert!(!*has_begun.borrow(), "an append is not answered");
        let mut next = pin!(after.enter());
        assert!(futures::poll!(&mut next).is_pending());
        before.answered();
        assert!(futures::poll!(&mut installing).is_pending());
        assert!(*has_begun.borrow());
        assert!(futures::poll!(&mut next).is_pending(), "it is not taken in");
        taken.send_replace(true);
        tokio::select! {
            _ = &mut installing => unreachable!("it is never installed"),
            () = &mut next => {}
        }
    }

    #[tokio::test]
    async fn appends_whose_answers_nobody_reads_hold_up_no_snapshot() {
        let intake = Intake::default();
        let gone = intake.stream();
        gone.enter().await;
        gone.end();
        gone.enter().await;
        let install = std::future::ready(Ok::<_, Infallible>("installed"));
        let mut installing = pin!(intake.alone(install, || std::future::ready(Ok(false))));
        assert_eq!(
            futures::poll!(&mut installing),
            Poll::Ready(Some(Ok("installed")))
        );
    }
}
