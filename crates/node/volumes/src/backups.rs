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
mod error;
mod freeze;
mod hooks;
mod remote;
mod scratch;
mod settings;
#[cfg(test)]
mod tests;
mod threads;

use crate::config::Config;
use crate::limits::{BACKUP_JOBS_COUNT, BACKUP_REPORT_PERIOD};
use crate::local::LocalVolumes;
use crate::ports::{Servers, Topic, Workloads};
use error::JobError;
use hooks::{Busy, PodHooks};
use pontoon_repository::{Progress, Repository};
use pontoon_wire::internal::node::v1::{BackupJob, BackupJobReport, BackupJobResult, RestoreOrder};
use remote::Remote;
use scratch::Scratch;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

const TOPIC: &str = "backups";

struct Jobs {
    config: Arc<Config>,
    volumes: LocalVolumes,
    servers: Arc<dyn Servers>,
    pods: Arc<dyn Workloads>,
    backups: Arc<Semaphore>,
    /// Somebody waits for a restore, so it does not queue behind backups.
    restores: Arc<Semaphore>,
    busy: Busy,
}

/// Stops the threads of a job when its task ends.
struct Stop(Remote, Progress);

/// Call it before the session starts.
pub(crate) fn start(
    config: &Arc<Config>,
    volumes: &LocalVolumes,
    servers: &Arc<dyn Servers>,
    pods: &Arc<dyn Workloads>,
    tasks: &mut JoinSet<()>,
) {
    let jobs = Jobs {
        config: Arc::clone(config),
        volumes: volumes.clone(),
        pods: Arc::clone(pods),
        servers: Arc::clone(servers),
        backups: Arc::new(Semaphore::new(BACKUP_JOBS_COUNT)),
        restores: Arc::new(Semaphore::new(BACKUP_JOBS_COUNT)),
        busy: Busy::default(),
    };
    tasks.spawn(Arc::new(jobs).follow(servers.follow(TOPIC)));
}

impl Jobs {
    async fn follow(self: Arc<Self>, mut topic: watch::Receiver<Topic>) {
        scratch::recover(&self.config.directory, &self.pods).await;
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
        let stop = Stop(Remote::new(&id, &self.servers), Progress::default());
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
                is_damaged: Some(error.is_damage()),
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
    ) -> Result<BackupJobResult, JobError> {
        let turns = match job.restore {
            Some(_) => &self.restores,
            None => &self.backups,
        };
        let turn = Arc::clone(turns).acquire_owned().await;
        let turn = turn.map_err(|_| JobError::Stopped)?;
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
        (outcome.await).map_err(|_| JobError::Crashed)?
    }

    fn back_up(
        &self,
        job: &BackupJob,
        remote: &Remote,
        repository: &Repository,
        progress: &Progress,
    ) -> Result<BackupJobResult, JobError> {
        let loan = self.volumes.borrow(&job.volume)?;
        let scratch = Scratch::new(&self.config.directory, &remote.job)?;
        let mut hooks = PodHooks::new(&self.pods, &job.volume, &self.busy, &scratch, &remote.tasks);
        let backup = copy::Backup {
            repository,
            progress,
            data: &loan.data,
            own_file_system: loan.file_system.as_deref(),
            is_subvolume: loan.is_subvolume,
            freeze_timeout: hooks.freeze_timeout()?,
            scratch: &scratch,
            room: &self.volumes.room,
            world: &self.config.world,
            host: self.config.node.as_str(),
            tags: vec![
                format!("claim-uid={}", job.claim_uid),
                format!("volume={}", job.volume),
                format!("job={}", remote.job),
            ],
        };
        let (snapshot, inconsistency) = backup.run(&mut hooks)?;
        Ok(BackupJobResult {
            snapshot: snapshot.id,
            added_bytes: snapshot.added_bytes,
            not_at_one_moment: inconsistency.map(|it| it.to_string()).unwrap_or_default(),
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
    ) -> Result<BackupJobResult, JobError> {
        let volumes = &self.volumes;
        let limit = order.enforce_size.then_some(order.bytes);
        let made = volumes.make_from(volume, limit, |data| {
            threads::gently(|| repository.restore_directory(&order.snapshot, data, progress))
                .map_err(io::Error::other)
        });
        let typed = |it: io::Error| {
            it.downcast()
                .map_or_else(JobError::Disk, JobError::Repository)
        };
        let not_enforced = made.map_err(typed)?;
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
