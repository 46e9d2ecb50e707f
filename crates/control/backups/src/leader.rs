//! The leader's work. Backups, thinning and checks take turns, so none of them finds another in a
//! repository. Restores go on beside them.

mod backup;
mod check;
mod jobs;
mod restores;
mod thinning;
mod volumes;

use crate::context::{Context, blocking, news};
use crate::limits::{IDLE_TICK, NODE_SILENCE, TICK};
use crate::records::{self, Job, ONLY, Setting};
use crate::schedule::{self, Next};
use crate::{Error, catalog, target};
use pontoon_api::Term;
use pontoon_objects::{Draft, Start, Stop, VerbError};
use pontoon_repository::{Repository, Snapshot};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::sync::Arc;
use std::time::Duration;

/// One leader with one setting. It is dropped when either changes.
struct Leader<'a> {
    context: &'a Context,
    term: Term,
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

pub(crate) async fn run(context: &Context) {
    loop {
        let leadership = context.replica.leadership();
        tokio::select! {
            _ = context.replica.leadership_changed(leadership) => {}
            () = lead(context, leadership.term), if leadership.ready => {}
        }
    }
}

async fn lead(context: &Context, term: Term) {
    let since = context.world.clock().monotonic();
    let mut changed = context.changed.subscribe();
    let stored = || records::get::<Setting>(&context.replica.view(), ONLY);
    loop {
        let known = stored();
        let work = async {
            match known.clone().filter(|it| !it.is_importing) {
                Some(setting) => {
                    let leader = Leader {
                        context,
                        term,
                        since,
                        setting,
                    };
                    tokio::join!(Box::pin(leader.take_turns()), Box::pin(leader.restore()));
                }
                None => std::future::pending().await,
            }
        };
        let outdated = async { while changed.changed().await.is_ok() && stored() == known {} };
        tokio::select! {
            () = work => {}
            () = outdated => {}
        }
    }
}

impl Leader<'_> {
    async fn take_turns(&self) {
        let mut changed = self.context.changed.subscribe();
        let Setting {
            every_seconds,
            since,
            ..
        } = self.setting;
        loop {
            let state = records::state(&self.view());
            let done = match schedule::next(&state, every_seconds, since, self.context.now()) {
                _ if self.setting.cluster != self.context.cluster => {
                    match self.end_backup_jobs().await {
                        Ok(()) => std::future::pending().await,
                        failed => failed,
                    }
                }
                Next::Backup => Box::pin(self.back_up()).await,
                Next::Thin => Box::pin(self.thin()).await,
                Next::Check => Box::pin(self.check()).await,
                Next::Nothing => {
                    news(&mut changed, IDLE_TICK).await;
                    Ok(())
                }
            };
            if let Err(error) = done {
                tracing::warn!(%error, "the state of backups cannot be stored");
                tokio::time::sleep(TICK).await;
            }
        }
    }

    fn view(&self) -> Arc<View> {
        self.context.replica.view()
    }

    fn monotonic(&self) -> Duration {
        self.context.world.clock().monotonic()
    }

    /// Writes only in this term and under this setting.
    async fn write<T: Send>(
        &self,
        mut step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<T, Error> {
        let mut request = self.context.own_request();
        request.fence = Some(self.term);
        let written = self.context.writer.write(request, Start::Local, |draft| {
            target::require(draft, Some(&self.setting))?;
            step(draft)
        });
        Ok(Box::pin(written).await?.result)
    }

    /// The newest view, if a majority still takes this server for the leader. A target has no
    /// fence, so this comes before each removal in it.
    async fn confirmed_view(&self) -> Result<Arc<View>, Error> {
        let view = self.context.replica.read().await?;
        if self.context.replica.leadership().term != self.term {
            return Err(VerbError::Unavailable("another server leads".into()).into());
        }
        Ok(view)
    }

    fn presence(&self, node: &str) -> Presence {
        let is_recent = |time| self.monotonic().saturating_sub(time) < NODE_SILENCE;
        if self.context.server.heard(node).is_some_and(is_recent) {
            Presence::Heard
        } else if is_recent(self.since) {
            Presence::Unknown
        } else {
            Presence::Silent
        }
    }

    /// The repository of the objects and its snapshots, unless another cluster has taken the target.
    async fn own_objects(&self) -> Result<(Repository, Vec<Snapshot>), Error> {
        let setting = self.setting.clone();
        blocking(move |_| {
            let repository = catalog::open_objects(&setting)?;
            let snapshots = repository.snapshots()?;
            match catalog::rival(&snapshots, &setting.cluster, setting.epoch) {
                None => Ok((repository, snapshots)),
                Some(other) => Err(Error::Refused(format!(
                    "cluster {other} has taken the target over; name another one"
                ))),
            }
        })
        .await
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
