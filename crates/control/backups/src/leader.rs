//! The leader's work. Backups and thinning take turns in one task. Checks and restores go on beside
//! them, and no check meets a backup or thinning in one repository.

mod access;
mod backup;
mod check;
mod earlier;
mod handover;
mod images;
mod jobs;
mod outage;
mod places;
mod prune;
mod queue;
mod restores;
mod results;
mod task;
#[cfg(test)]
mod tests;
mod thinning;
mod volumes;

pub(crate) use task::run;

use crate::context::own_request;
use crate::limits::NODE_SILENCE;
use crate::records::{self, Job, Setting};
use crate::repositories::{Repositories, Repository, Snapshot};
use crate::{Error, Server, catalog, claims, schedule, target};
use pontoon_leader::internal::{Fenced, Next};
use pontoon_objects::{Draft, Start, Stop};
use pontoon_repository::{StoreError, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{Replica as _, View};
use pontoon_world::World;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// One leader with one setting. It is dropped when either changes.
struct Leader<'a> {
    store: Fenced,
    server: &'a dyn Server,
    repositories: &'a dyn Repositories,
    world: &'a World,
    cluster: &'a str,
    changed: &'a watch::Sender<()>,
    /// When the term began, in monotonic time.
    since: Duration,
    setting: Setting,
}

/// Whether the leader hears a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    Heard,
    /// The leader is new, and has not heard it yet.
    Unknown,
    Silent,
}

impl Leader<'_> {
    async fn take_turn(&self, memory: &mut volumes::Memory) -> Result<Next, Error> {
        let (setting, state) = (&self.setting, records::state(&self.view()));
        if setting.cluster != self.cluster {
            return self.end_backup_jobs().await.map(|()| Next::ON_CHANGE);
        }
        let mut next = Next::NOW;
        if schedule::is_thinning_due(&state) {
            Box::pin(self.thin()).await?;
        } else if schedule::is_round_due(&state, setting.every_seconds, self.now()) {
            Box::pin(self.begin_round()).await?;
        } else if let Some(run) = &state.backup.running {
            next = Box::pin(self.back_up(run, memory)).await?;
        } else {
            next = Box::pin(self.retry_volumes(memory)).await?;
        }
        Box::pin(self.advance_check()).await?;
        Ok(next)
    }

    fn now(&self) -> i64 {
        self.world.now().as_second()
    }

    fn view(&self) -> Arc<View> {
        self.store.view()
    }

    fn monotonic(&self) -> Duration {
        self.world.clock().monotonic()
    }

    /// Writes only in this term and under this setting.
    async fn write<T: Send>(
        &self,
        mut step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<T, Error> {
        let request = own_request(self.world);
        let written = self.store.write(request, Start::Local, |draft| {
            target::require(draft, Some(&self.setting))?;
            step(draft)
        });
        Ok(written.await?.result)
    }

    /// The newest view, if a majority still takes this server for the leader. It comes between
    /// the choice of what to remove in the target and the removal.
    async fn confirmed_view(&self) -> Result<Arc<View>, Error> {
        Ok(self.store.read().await?)
    }

    /// The target, with a confirmation of the term before each change of a file. Work on another
    /// thread outlives this task, and a stalled server does not know that its term has ended.
    fn target(&self) -> Target {
        let (store, runtime) = (self.store.clone(), tokio::runtime::Handle::current());
        let fence = move || {
            // Unlike a lost quorum, this is final.
            if store.leadership().term != store.term() {
                return Err(StoreError::Denied("another server leads".into()));
            }
            let (store, (sender, answer)) = (store.clone(), std::sync::mpsc::sync_channel(1));
            runtime.spawn(async move { sender.send(store.read().await.is_ok()) });
            let in_doubt = || StoreError::Unavailable("no quorum confirms this leader".into());
            (answer.recv() == Ok(true))
                .then_some(())
                .ok_or_else(in_doubt)
        };
        pontoon_repository::internal::fenced(&self.setting.target, Arc::new(fence))
    }

    fn presence(&self, node: &str) -> Presence {
        let is_recent = |time| self.monotonic().saturating_sub(time) < NODE_SILENCE;
        if self.server.heard(node).is_some_and(is_recent) {
            Presence::Heard
        } else if is_recent(self.since) {
            Presence::Unknown
        } else {
            Presence::Silent
        }
    }

    fn is_down(&self, node: &str) -> bool {
        self.presence(node) == Presence::Silent
            || self.view().get(&claims::node_key(node)).is_none()
    }

    async fn open(&self, name: &str, master_key: &str) -> Result<Box<dyn Repository>, Error> {
        self.repositories
            .open(&self.target(), name, master_key)
            .await
    }

    /// The repository of the objects and its snapshots, unless another cluster has taken the target.
    async fn own_objects(&self) -> Result<(Box<dyn Repository>, Vec<Snapshot>), Error> {
        let setting = &self.setting;
        let repository = self.open(catalog::OBJECTS, &setting.master_key).await?;
        let snapshots = repository.list().await?;
        match catalog::rival(&snapshots, &setting.cluster, setting.epoch) {
            None => Ok((repository, snapshots)),
            Some(other) => Err(Error::Refused(format!(
                "cluster {other} has taken the target over; name another one"
            ))),
        }
    }

    fn backup_jobs(&self) -> Vec<(String, Job)> {
        let view = self.view();
        let jobs = Job::all(&view);
        jobs.filter(|(_, job)| job.fill.is_none()).collect()
    }

    async fn end_backup_jobs(&self) -> Result<(), Error> {
        let jobs = self.backup_jobs();
        let written = self.write(|draft| {
            (jobs.iter()).for_each(|(id, _)| records::remove::<Job>(draft, id));
            Ok(())
        });
        written.await
    }

    /// How the ids of the backup jobs of this epoch begin. Nodes put the id into their snapshots.
    fn job_prefix(&self) -> String {
        format!("e{}-", self.setting.epoch)
    }
}

/// Splits off the failures of the store, after which a step is repeated. Any other failure is the
/// step's outcome.
fn outcome<T>(result: Result<T, Error>) -> Result<Result<T, String>, Error> {
    match result {
        Err(error @ Error::Store(_)) => Err(error),
        other => Ok(other.map_err(crate::error::stored)),
    }
}
