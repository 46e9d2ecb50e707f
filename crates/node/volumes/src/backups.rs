//! Backs local volumes up and restores them, as the topic `backups` says.
//!
//! A job reaches its repository through a server (`remote`), and runs on threads of its own with a
//! low priority. It keeps no state but what must be undone after a crash (`scratch`).
//!
//! Invariants:
//! - only the file system in a volume's own image is frozen, and never longer than its limit;
//! - a frozen volume never waits for a server or the target;
//! - a pod's command after a backup runs if its command before has begun, also after a restart.

mod copy;
mod freeze;
mod hooks;
mod remote;
mod scratch;
mod settings;
#[cfg(test)]
mod tests;
mod threads;

use crate::context::Context;
use crate::limits::{BACKUP_JOBS_COUNT, BACKUP_REPORT_PERIOD};
use crate::pods::Pods;
use crate::session::Dial;
use crate::topics::Known;
use hooks::{Busy, PodHooks};
use pontoon_repository::{Progress, Repository};
use pontoon_wire::node::v1::{BackupJob, BackupJobReport, BackupJobResult, RestoreOrder};
use remote::Remote;
use scratch::Scratch;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

const TOPIC: &str = "backups";

/// Its text goes into the result of a job.
type Failure = Box<dyn std::error::Error + Send + Sync>;

struct Jobs {
    context: Arc<Context>,
    pods: Arc<Pods>,
    dial: Arc<dyn Dial>,
    backups: Arc<Semaphore>,
    /// Somebody waits for a restore, so it does not queue behind backups.
    restores: Arc<Semaphore>,
    busy: Busy,
}

/// Stops the threads of a job when its task ends.
struct Stop(Remote, Progress);

/// Call it before the session starts.
pub(crate) fn start(
    context: &Arc<Context>,
    pods: &Arc<Pods>,
    dial: &Arc<dyn Dial>,
    tasks: &mut JoinSet<()>,
) {
    let jobs = Jobs {
        context: Arc::clone(context),
        pods: Arc::clone(pods),
        dial: Arc::clone(dial),
        backups: Arc::new(Semaphore::new(BACKUP_JOBS_COUNT)),
        restores: Arc::new(Semaphore::new(BACKUP_JOBS_COUNT)),
        busy: Busy::default(),
    };
    tasks.spawn(Arc::new(jobs).follow(context.topics.follow(TOPIC)));
}

impl Jobs {
    async fn follow(self: Arc<Self>, mut topic: watch::Receiver<Known>) {
        scratch::recover(&self.context).await;
        // A job that has ended stays here until it leaves the topic, so that it runs once.
        let (mut begun, mut tasks) = (BTreeMap::<String, AbortHandle>::new(), JoinSet::new());
        // What the ledger has is old.
        let _ = topic.wait_for(|known| known.revision.is_some()).await;
        loop {
            let wanted = topic.borrow_and_update().entries.clone();
            for (_, task) in begun.extract_if(.., |id, _| !wanted.contains_key(id)) {
                task.abort();
            }
            for id in wanted.keys() {
                let run = || tasks.spawn(Arc::clone(&self).run(id.clone()));
                begun.entry(id.clone()).or_insert_with(run);
            }
            while tasks.try_join_next().is_some() {}
            if topic.changed().await.is_err() {
                return;
            }
        }
    }

    /// It repeats calls until they succeed. The servers end a job by taking it from the topic.
    async fn run(self: Arc<Self>, id: String) {
        let stop = Stop(Remote::new(&id, &self.dial), Progress::default());
        let Stop(remote, progress) = &stop;
        let job = loop {
            match remote.begin().await {
                Ok(job) => break job,
                Err(error) => tracing::debug!(job = id, %error, "a job cannot begin yet"),
            }
            sleep(BACKUP_REPORT_PERIOD).await;
        };
        let volume = job.volume.clone();
        let report = |result| {
            remote.report(BackupJobReport {
                job: id.clone(),
                done_bytes: progress.done_bytes(),
                total_bytes: progress.total_bytes(),
                result,
            })
        };
        let reporting = async {
            loop {
                sleep(BACKUP_REPORT_PERIOD).await;
                let _ = report(None).await;
            }
        };
        let outcome = tokio::select! {
            outcome = self.work(job, remote.clone(), progress.clone()) => outcome,
            never = reporting => never,
        };
        let result = outcome.unwrap_or_else(|error| {
            tracing::warn!(job = id, volume, %error, "a backup or restore has failed");
            BackupJobResult {
                error: error.to_string(),
                ..BackupJobResult::default()
            }
        });
        while report(Some(result.clone())).await.is_err() {
            sleep(BACKUP_REPORT_PERIOD).await;
        }
    }

    async fn work(
        self: Arc<Self>,
        job: BackupJob,
        remote: Remote,
        progress: Progress,
    ) -> Result<BackupJobResult, Failure> {
        let turns = match job.restore {
            Some(_) => &self.restores,
            None => &self.backups,
        };
        let turn = Arc::clone(turns).acquire_owned().await?;
        let (sender, outcome) = oneshot::channel();
        // The runtime would wait for a blocking task when the agent ends.
        let thread = std::thread::Builder::new().name("backup".to_owned());
        thread.spawn(move || {
            let _turn = turn;
            let opened =
                Repository::open_with_master_key(Arc::new(remote.clone()), &job.master_key);
            let done = opened
                .map_err(Into::into)
                .and_then(|it| match &job.restore {
                    Some(order) => self.restore(&job.volume, order, &it, &progress),
                    None => self.back_up(&job, &remote, &it, &progress),
                });
            let _ = sender.send(done);
        })?;
        (outcome.await).map_err(|_| "the job has crashed; see the log of the node")?
    }

    fn back_up(
        &self,
        job: &BackupJob,
        remote: &Remote,
        repository: &Repository,
        progress: &Progress,
    ) -> Result<BackupJobResult, Failure> {
        let loan = self.context.provisioner.volumes.borrow(&job.volume)?;
        let scratch = Scratch::new(&self.context.directory, &remote.job)?;
        let mut hooks = PodHooks::new(&self.pods, &job.volume, &self.busy, &scratch, &remote.tasks);
        let backup = copy::Backup {
            repository,
            progress,
            data: &loan.data,
            own_file_system: loan.file_system.as_deref(),
            is_subvolume: loan.is_subvolume,
            freeze_timeout: hooks.freeze_timeout()?,
            scratch: &scratch,
            room: &self.context.provisioner.volumes.room,
            world: &self.context.world,
            host: self.context.node.as_str(),
            tags: vec![
                format!("claim-uid={}", job.claim_uid),
                format!("volume={}", job.volume),
                format!("job={}", remote.job),
            ],
        };
        let (snapshot, not_at_one_moment) = backup.run(&mut hooks)?;
        Ok(BackupJobResult {
            snapshot: snapshot.id,
            added_bytes: snapshot.added_bytes,
            not_at_one_moment: not_at_one_moment.unwrap_or_default(),
            warning: hooks.warnings.join("; "),
            ..BackupJobResult::default()
        })
    }

    fn restore(
        &self,
        volume: &str,
        order: &RestoreOrder,
        repository: &Repository,
        progress: &Progress,
    ) -> Result<BackupJobResult, Failure> {
        let volumes = &self.context.provisioner.volumes;
        let limit = order.enforce_size.then_some(order.bytes);
        let not_enforced = volumes.make_from(volume, limit, |data| {
            threads::gently(|| repository.restore_directory(&order.snapshot, data, progress))
                .map_err(io::Error::other)
        })?;
        Ok(BackupJobResult {
            directory: volumes.directory(volume)?.display().to_string(),
            not_enforced: not_enforced.unwrap_or_default(),
            ..BackupJobResult::default()
        })
    }
}

impl Drop for Stop {
    fn drop(&mut self) {
        self.1.cancel();
        self.0.tasks.cancel();
    }
}
