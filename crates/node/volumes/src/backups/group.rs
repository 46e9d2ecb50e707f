//! Runs the jobs of a group as one piece of work. A restore or a lone volume is a group of one.
//!
//! The first job that begins does the work of all, so no job waits for another to arrive or to get a
//! place. Each job reports its own part.

use super::Jobs;
use super::capture::Capture;
use super::copy::{Backup, Destination};
use super::error::JobError;
use super::hooks::PodHooks;
use super::host_path;
use super::remote::Remote;
use super::scratch::Scratch;
use super::source::Source;
use super::space::Space;
use crate::limits::{BACKUP_EXTRA_JOB_MEMORY_BYTES, BACKUP_PLACE_TIME, BACKUP_REPORT_PERIOD};
use pontoon_repository::{Error, Progress, Repository};
use pontoon_wire::internal::node::v1::{BackupJob, BackupJobResult};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::{OnceCell, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Code;

pub(super) struct Group {
    pub(super) members: Vec<Member>,
    pub(super) is_in_hook: AtomicBool,
    node: Arc<Jobs>,
    /// The id of the capture. A group that begins again after a restart has another.
    id: String,
    space: Arc<Space>,
    cancelled: CancellationToken,
    results: OnceCell<Vec<BackupJobResult>>,
}

pub(super) struct Member {
    pub(super) remote: Remote,
    pub(super) progress: Progress,
}

impl Group {
    pub(super) fn new(node: &Arc<Jobs>, remotes: impl Iterator<Item = Remote>) -> Self {
        let config = &node.config;
        let id = config.world.entropy().uuid().to_string();
        let member = |remote| Member {
            remote,
            progress: Progress::default(),
        };
        Self {
            members: remotes.map(member).collect(),
            is_in_hook: AtomicBool::new(false),
            node: Arc::clone(node),
            space: node.volumes.room.track(Space::new(
                Scratch::path(&config.directory, &id),
                config.thresholds.clone(),
            )),
            id,
            cancelled: CancellationToken::new(),
            results: OnceCell::new(),
        }
    }

    /// Ends the work soon. Results that are there stay.
    pub(super) fn cancel(&self) {
        self.cancelled.cancel();
        for member in &self.members {
            member.progress.cancel();
            member.remote.tasks.cancel();
        }
    }

    /// Does the work, or waits for the member that does.
    pub(super) async fn result(
        self: &Arc<Self>,
        member: usize,
        job: &BackupJob,
    ) -> BackupJobResult {
        let run = || Box::pin(self.run(member, job));
        self.results.get_or_init(run).await[member].clone()
    }

    async fn run(self: &Arc<Self>, member: usize, job: &BackupJob) -> Vec<BackupJobResult> {
        // The other members must not begin again if this one is dropped.
        let _cancel = self.cancelled.clone().drop_guard();
        let mut jobs = Vec::new();
        let work = async {
            for (place, other) in self.members.iter().enumerate() {
                jobs.push(match place == member {
                    true => job.clone(),
                    false => other.begin().await?,
                });
            }
            self.supervise(jobs.clone()).await
        };
        let outcome = tokio::select! {
            biased;
            () = self.cancelled.cancelled() => Err(JobError::Incomplete),
            outcome = work => outcome,
        };
        outcome.unwrap_or_else(|error| {
            self.cancel();
            tracing::warn!(volume = job.volume, %error, "a backup or restore has failed");
            (0..self.members.len())
                .map(|it| failure(&error, it, &jobs))
                .collect()
        })
    }

    /// A place only decides when the work starts. Work that is slow gives its place up, and continues.
    async fn supervise(
        self: &Arc<Self>,
        jobs: Vec<BackupJob>,
    ) -> Result<Vec<BackupJobResult>, JobError> {
        let places = match jobs[0].restore {
            Some(_) => &self.node.restores,
            None => &self.node.backups,
        };
        let mut place = places.acquire().await.ok();
        let (sender, mut outcome) = oneshot::channel();
        let (group, began) = (Arc::clone(self), Instant::now());
        // The runtime would wait for a blocking task when the agent ends.
        let thread = std::thread::Builder::new().name("backup".to_owned());
        thread.spawn(move || drop(sender.send(group.work(&jobs))))?;
        loop {
            if let Ok(outcome) = timeout(BACKUP_REPORT_PERIOD, &mut outcome).await {
                return outcome.map_err(|_| JobError::Crashed)?;
            }
            if self.space.is_needed_back() {
                return Err(JobError::SpaceNeeded);
            }
            place.take_if(|_| {
                self.is_in_hook.load(Relaxed)
                    || began.elapsed() > BACKUP_PLACE_TIME
                        && self.space.free_memory_bytes() > BACKUP_EXTRA_JOB_MEMORY_BYTES
            });
        }
    }

    fn work(&self, jobs: &[BackupJob]) -> Result<Vec<BackupJobResult>, JobError> {
        if let ([job], [member]) = (jobs, &self.members[..])
            && let Some(image) = &job.image
        {
            let repository = member.open(job)?;
            return Ok(vec![self.node.back_up_image(image, &repository, member)?]);
        }
        if let ([job], [member]) = (jobs, &self.members[..])
            && let Some(order) = &job.restore
        {
            let repository = member.open(job)?;
            return Ok(vec![self.node.restore(
                job,
                order,
                &repository,
                &member.progress,
            )?]);
        }
        let (mut loans, mut sources, mut destinations) = (Vec::new(), Vec::new(), Vec::new());
        let (mut directories, mut copied) = (Vec::new(), Vec::new());
        for (number, (job, member)) in jobs.iter().zip(&self.members).enumerate() {
            if let Some(order) = &job.host_path {
                let Jobs { config, pods, .. } = &*self.node;
                let opened = host_path::borrow(config, &**pods, &job.namespace, &order.path);
                let opened = opened.map_err(|it| JobError::of(number, it.at(&order.path)))?;
                let Some((source, directory)) = opened else {
                    continue;
                };
                sources.push(source);
                directories.push(directory);
            } else {
                let loan = self.node.volumes.borrow(&job.volume);
                let loan = loan.map_err(|it| JobError::of(number, it))?;
                sources.push(Source {
                    data: loan.data.clone(),
                    host_path: None,
                    volume: Some(job.volume.clone()),
                    own_file_system: loan.file_system.clone(),
                    is_subvolume: loan.is_subvolume,
                });
                loans.push(loan);
            }
            copied.push(number);
            destinations.push(Destination {
                repository: member.open(job).map_err(|it| JobError::of(number, it))?,
                progress: member.progress.clone(),
                tags: vec![
                    format!("claim-uid={}", job.claim_uid),
                    format!("volume={}", job.volume),
                    format!("job={}", member.remote.job),
                ],
            });
        }
        host_path::results(jobs, &copied, || {
            let results = self.back_up(&sources, &destinations)?;
            for loan in &loans {
                loan.check()?;
            }
            Ok(results)
        })
    }

    fn back_up(
        &self,
        sources: &[Source],
        destinations: &[Destination],
    ) -> Result<Vec<BackupJobResult>, JobError> {
        let Jobs {
            config,
            pods,
            busy,
            pauses,
            ..
        } = &*self.node;
        let Member { remote, progress } = &self.members[0];
        let scratch = Scratch::new(&config.directory, &self.id)?;
        let mut hooks = PodHooks::new(
            pods,
            sources,
            busy,
            &scratch,
            &remote.tasks,
            &self.is_in_hook,
        );
        let backup = Backup {
            capture: Capture {
                sources,
                pods: &**pods,
                pauses,
                scratch: &scratch,
                space: self.space.as_ref(),
                progress,
                freeze_timeout: hooks.freeze_timeout()?,
            },
            destinations,
            world: &config.world,
            host: config.node.as_str(),
        };
        let outcome = backup.run(&mut hooks)?;
        let mut shared = BackupJobResult {
            pause_micros: u64::try_from(outcome.longest_pause.as_micros()).unwrap_or(u64::MAX),
            warning: hooks.warnings.join("; "),
            ..BackupJobResult::default()
        };
        match outcome.inconsistency {
            Some(why) => shared.not_at_one_moment = why.to_string(),
            None => shared.capture.clone_from(&self.id),
        }
        let results = outcome.snapshots.into_iter().map(|it| BackupJobResult {
            snapshot: it.id,
            added_bytes: it.added_bytes,
            ..shared.clone()
        });
        Ok(results.collect())
    }
}

impl Member {
    async fn begin(&self) -> Result<BackupJob, JobError> {
        loop {
            match self.remote.begin().await {
                Ok(job) => return Ok(job),
                Err(it) if it.code() == Code::PermissionDenied => return Err(JobError::Incomplete),
                Err(_) => sleep(BACKUP_REPORT_PERIOD).await,
            }
        }
    }

    fn open(&self, job: &BackupJob) -> Result<Repository, Error> {
        Repository::open_with_master_key(Arc::new(self.remote.clone()), &job.master_key)
    }
}

fn failure(error: &JobError, member: usize, jobs: &[BackupJob]) -> BackupJobResult {
    let (error, is_damaged) = match error {
        JobError::Member { number, error } if *number != member => {
            let claim = &jobs[*number].claim;
            let kind = jobs[*number].host_path.as_ref().map_or("PVC ", |_| "");
            (
                format!("it is backed up together with {kind}{claim}, which has failed: {error}"),
                false,
            )
        }
        error => (error.to_string(), error.is_damage()),
    };
    BackupJobResult {
        error,
        is_damaged: Some(is_damaged),
        ..BackupJobResult::default()
    }
}
