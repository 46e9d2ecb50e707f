//! Backs local volumes up and restores them, as the topic `backups` says.
//!
//! A job reaches its repository through a server (`remote`), and runs on threads of its own with a
//! low priority. It keeps no state but what must be undone after a crash (`scratch`).
//!
//! Invariants:
//! - the volumes of a group are captured at one instant, or none counts as crash-consistent;
//! - only a volume's own file system and its pods' cgroups are frozen, and only for a limited time;
//! - a frozen volume never waits for a server or the target;
//! - a pod's command after a backup runs if its command before has begun, also after a restart.

mod capture;
mod copy;
mod error;
mod freeze;
mod group;
mod hooks;
pub(crate) mod host_path;
pub(crate) mod images;
pub(crate) mod pauses;
mod remote;
pub(crate) mod scratch;
mod settings;
mod source;
mod space;
#[cfg(test)]
mod tests;
mod threads;

use crate::config::Config;
use crate::limits::{BACKUP_JOBS_COUNT, BACKUP_REPORT_PERIOD};
use crate::local::LocalVolumes;
use crate::ports::{Servers, Topic, Workloads};
use error::JobError;
use group::{Group, Member};
use hooks::Busy;
use parking_lot::Mutex;
use pauses::Pauses;
use pontoon_repository::{Progress, Repository};
use pontoon_wire::internal::node::v1::{BackupJob, BackupJobReport, BackupJobResult, RestoreOrder};
use remote::Remote;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

const TOPIC: &str = "backups";

struct Jobs {
    config: Arc<Config>,
    volumes: LocalVolumes,
    servers: Arc<dyn Servers>,
    pods: Arc<dyn Workloads>,
    backups: Semaphore,
    /// Somebody waits for a restore, so it does not queue behind backups.
    restores: Semaphore,
    busy: Busy,
    pauses: Pauses,
    /// By the ids of their jobs.
    groups: Mutex<BTreeMap<Vec<String>, Weak<Group>>>,
}

/// Stops the threads of a group when the task of one of its jobs ends.
struct Stop(Arc<Group>);

/// Call it before the session starts.
pub(crate) fn start(
    config: &Arc<Config>,
    volumes: &LocalVolumes,
    servers: &Arc<dyn Servers>,
    pods: &Arc<dyn Workloads>,
    pauses: &Pauses,
    tasks: &mut JoinSet<()>,
) {
    let jobs = Jobs {
        config: Arc::clone(config),
        volumes: volumes.clone(),
        pods: Arc::clone(pods),
        servers: Arc::clone(servers),
        backups: Semaphore::new(BACKUP_JOBS_COUNT),
        restores: Semaphore::new(BACKUP_JOBS_COUNT),
        busy: Busy::default(),
        pauses: pauses.clone(),
        groups: Mutex::default(),
    };
    tasks.spawn(Arc::new(jobs).follow(servers.follow(TOPIC)));
}

impl Jobs {
    async fn follow(self: Arc<Self>, mut topic: watch::Receiver<Topic>) {
        let _recovery = scratch::recover(&self.config.directory, &self.pods, &self.busy).await;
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
        let remote = Remote::new(&id, &self.servers);
        let job = loop {
            match remote.begin().await {
                Ok(job) => break job,
                Err(error) => tracing::debug!(job = id, %error, "a job cannot begin yet"),
            }
            sleep(BACKUP_REPORT_PERIOD).await;
        };
        let (stop, member) = self.join(remote, &job);
        let Member { remote, progress } = &stop.0.members[member];
        let report = |result| {
            remote.report(BackupJobReport {
                job: id.clone(),
                done_bytes: progress.done_bytes(),
                total_bytes: progress.total_bytes(),
                result,
                target_error: remote.target_error(),
                is_in_hook: stop.0.is_in_hook.load(Relaxed),
            })
        };
        let reporting = async {
            loop {
                sleep(BACKUP_REPORT_PERIOD).await;
                let _ = report(None).await;
            }
        };
        let result = tokio::select! {
            result = stop.0.result(member, &job) => result,
            never = reporting => never,
        };
        while report(Some(result.clone())).await.is_err() {
            sleep(BACKUP_REPORT_PERIOD).await;
        }
        // A member that begins late must still find the results.
        std::future::pending::<()>().await;
    }

    /// Gives the group of a job, and the job's number in it.
    fn join(self: &Arc<Self>, own: Remote, job: &BackupJob) -> (Stop, usize) {
        let (ids, member) = match job.group.iter().position(|id| *id == own.job) {
            Some(member) if job.restore.is_none() => (job.group.clone(), member),
            _ => (vec![own.job.clone()], 0),
        };
        let remote = |id: &String| match *id == own.job {
            true => own.clone(),
            false => Remote::new(id, &self.servers),
        };
        let mut groups = self.groups.lock();
        groups.retain(|_, it| it.strong_count() > 0);
        let known = groups.get(&ids).and_then(Weak::upgrade);
        let group = known.unwrap_or_else(|| Arc::new(Group::new(self, ids.iter().map(remote))));
        groups.insert(ids, Arc::downgrade(&group));
        (Stop(group), member)
    }

    fn restore(
        &self,
        job: &BackupJob,
        order: &RestoreOrder,
        repository: &Repository,
        progress: &Progress,
    ) -> Result<BackupJobResult, JobError> {
        let fill = |data: &std::path::Path| {
            threads::gently(|| repository.restore_directory(&order.snapshot, data, progress))
        };
        if let Some(path) = &job.host_path {
            let node = (&*self.config, &*self.pods);
            host_path::restore::run(node, path, order.bytes, |data| Ok(fill(data)?))?;
            return Ok(BackupJobResult::default());
        }
        let (volumes, volume) = (&self.volumes, job.volume.as_str());
        if !order.replaces.is_empty()
            && let Err(error) = volumes.release_unused(&order.replaces)
        {
            // The new volume may fit without that.
            tracing::warn!(volume = order.replaces, %error, "a replaced volume keeps its disk space");
        }
        let limit = order.enforce_size.then_some(order.bytes);
        let made = volumes.make_from(volume, limit, |data| fill(data).map_err(io::Error::other));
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
        self.0.cancel();
    }
}
