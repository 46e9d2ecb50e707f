//! Stages the busy files of a group as they are at one instant. It never waits for the target.

use super::error::Inconsistency;
use super::freeze::{Freeze, Target};
use super::pauses::{Announcement, Pauses};
use super::scratch::Scratch;
use super::source::{self, Source};
use super::space::Space;
use super::threads::gently;
use crate::limits::{
    BACKUP_ASIDE_TIMEOUT, BACKUP_IDLE_TIME, BACKUP_PROCESSORS_COUNT, BACKUP_ROUNDS_COUNT,
    FREEZE_COPY_BYTES_PER_SECOND, FREEZE_QUICK_FLUSH, PAUSE_STOP_WAIT, STAGING_SLOWNESS,
};
use crate::ports::{RunningPod, Workloads};
use pontoon_repository::Progress;
use pontoon_repository::internal::{Cutoff, Pass, StageError, StagedBackup};
use pontoon_repository::limits::CHANGE_TIME_GRAIN;
use pontoon_runtime::internal::Freezer;
use std::fs::File;
use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Each slice that its methods take has one element for each source.
pub(super) struct Capture<'a> {
    pub(super) sources: &'a [Source],
    pub(super) pods: &'a dyn Workloads,
    pub(super) pauses: &'a Pauses,
    pub(super) scratch: &'a Scratch,
    pub(super) space: &'a Space,
    /// It tells whether the group is cancelled.
    pub(super) progress: &'a Progress,
    /// Zero for no freeze.
    pub(super) freeze_timeout: Duration,
}

/// What earlier attempts have shown.
#[derive(Default)]
pub(super) struct Attempts {
    pub(super) longest_pause: Duration,
    /// The last freeze of a file system has failed, so the next attempt freezes cgroups instead.
    avoids_file_systems: bool,
}

/// What one pause freezes.
#[derive(Default)]
struct Targets {
    cgroups: Vec<Target>,
    file_systems: Vec<Target>,
    /// Why a container that may write is not among them.
    gap: Option<io::Error>,
}

impl Capture<'_> {
    /// After a success, all backups have staged the same instant.
    pub(super) fn attempt(
        &self,
        backups: &mut [StagedBackup],
        attempts: &mut Attempts,
    ) -> Result<(), Inconsistency> {
        let cutoffs = gently(|| source::settle(self.pods, self.sources))?;
        if gently(|| self.stage_live(backups, &cutoffs))? {
            return Ok(());
        }
        let limit = self.freeze_timeout;
        if limit.is_zero() {
            return Err(Inconsistency::FreezeForbidden);
        }
        self.await_stops();
        // The first pass has copied, which is slow. This one leaves the pause little to patch.
        if gently(|| self.stage_live(backups, &cutoffs))? {
            return Ok(());
        }
        let bytes: u64 = backups.iter().map(StagedBackup::bytes_to_compare).sum();
        let too_short = Inconsistency::FreezeTooShort {
            mib: bytes >> 20,
            limit,
        };
        let speed = FREEZE_COPY_BYTES_PER_SECOND * BACKUP_PROCESSORS_COUNT as u64;
        if bytes as f64 > speed as f64 * limit.as_secs_f64() {
            return Err(too_short);
        }
        self.pause(backups, &cutoffs, attempts)
            .map_err(|why| match why {
                Inconsistency::Staging(StageError::Interrupted) => too_short,
                Inconsistency::FreezeFailed(it) if it.kind() == io::ErrorKind::TimedOut => {
                    too_short
                }
                why => why,
            })
    }

    /// Stages while the pods run, and tells whether they changed nothing.
    fn stage_live(
        &self,
        backups: &mut [StagedBackup],
        cutoffs: &[Cutoff],
    ) -> Result<bool, StageError> {
        let until = Instant::now() + BACKUP_ASIDE_TIMEOUT + self.freeze_timeout * STAGING_SLOWNESS;
        let pass = Pass {
            space: self.space,
            threads: 1,
            may_continue: &|| self.has_time(until),
        };
        stage(backups, cutoffs, &pass)?;
        sleep(BACKUP_IDLE_TIME);
        match backups.iter().try_for_each(|it| it.verify(&pass)) {
            Err(StageError::Changed) => Ok(false),
            verified => verified.map(|()| true),
        }
    }

    /// A pause would use up a part of the grace period of a pod that is being stopped.
    fn await_stops(&self) {
        let until = Instant::now() + PAUSE_STOP_WAIT;
        let is_stopping = |it: &RunningPod| it.is_ending && !it.containers.is_empty();
        while self.has_time(until) && self.users().iter().any(is_stopping) {
            sleep(BACKUP_IDLE_TIME);
        }
    }

    fn pause(
        &self,
        backups: &mut [StagedBackup],
        cutoffs: &[Cutoff],
        attempts: &mut Attempts,
    ) -> Result<(), Inconsistency> {
        let freezes_file_systems =
            !std::mem::take(&mut attempts.avoids_file_systems) && self.flush()?;
        let announcement = self.announce()?;
        let Targets {
            cgroups,
            file_systems,
            gap,
        } = self.targets(freezes_file_systems);
        let changed = gap.map_or(Inconsistency::UnknownWriter, Inconsistency::FreezeFailed);
        if cgroups.is_empty() && file_systems.is_empty() {
            return Err(changed);
        }
        let _marks = self
            .scratch
            .mark_frozen(cgroups.iter().chain(&file_systems))?;
        let (began, mut freeze) = (Instant::now(), Freeze::default());
        let until = began + self.freeze_timeout;
        let pass = Pass {
            space: self.space,
            threads: BACKUP_PROCESSORS_COUNT,
            may_continue: &|| self.has_time(until) && !announcement.is_interrupted(),
        };
        // A process that waits for a frozen file system cannot be frozen, so cgroups come first.
        let frozen = freeze
            .add(&cgroups, until, pass.may_continue)
            .and_then(|()| {
                let added = freeze.add(&file_systems, until, pass.may_continue);
                attempts.avoids_file_systems = added.is_err();
                added
            });
        let staged =
            frozen.map(|()| self.stage_paused(backups, cutoffs, &pass, freezes_file_systems));
        let thawed = freeze.end();
        let pause = began.elapsed();
        attempts.longest_pause = attempts.longest_pause.max(pause);
        tracing::info!(volume = %self.sources[0].data.display(), frozen = ?pause, "a volume was frozen for its backup");
        match thawed.and(staged) {
            Ok(Ok(())) => Ok(()),
            _ if announcement.is_interrupted() => Err(Inconsistency::PodStopped),
            Ok(Err(StageError::Changed)) => Err(changed),
            Ok(Err(error)) => Err(error.into()),
            Err(error) => Err(Inconsistency::FreezeFailed(error)),
        }
    }

    /// Only a frozen file system stops every writer, so all other sources are verified.
    fn stage_paused(
        &self,
        backups: &mut [StagedBackup],
        cutoffs: &[Cutoff],
        pass: &Pass<'_>,
        freezes_file_systems: bool,
    ) -> Result<(), StageError> {
        let is_open = |it: &Source| !freezes_file_systems || it.own_file_system.is_none();
        if self.sources.iter().any(is_open) {
            // From then on, a write gets another change time than the last one of the pods.
            sleep(CHANGE_TIME_GRAIN);
        }
        let mut round = || {
            stage(backups, cutoffs, pass)?;
            let mut open = backups.iter().zip(self.sources).filter(|it| is_open(it.1));
            open.try_for_each(|(backup, _)| backup.verify(pass))
        };
        match round() {
            // The asynchronous writes of a frozen process still arrive.
            Err(StageError::Changed) => round(),
            outcome => outcome,
        }
    }

    /// A file system flushes when it is frozen, and nothing can interrupt that. So this flushes first,
    /// and tells whether the rest will fit into the pause.
    fn flush(&self) -> io::Result<bool> {
        let mut took = Duration::ZERO;
        for _ in 0..BACKUP_ROUNDS_COUNT {
            let began = Instant::now();
            for mount_point in self.sources.iter().flat_map(|it| &it.own_file_system) {
                rustix::fs::syncfs(File::open(mount_point)?)?;
            }
            took = began.elapsed();
            if took < FREEZE_QUICK_FLUSH {
                return Ok(true);
            }
        }
        Ok(took < self.freeze_timeout / 2)
    }

    fn announce(&self) -> Result<Announcement<'_>, StageError> {
        while !self.progress.is_cancelled() {
            let uids = self.users().into_iter().map(|it| it.id.uid).collect();
            match self
                .pauses
                .announce(self.sources, uids, self.freeze_timeout)
            {
                Some(announcement) => return Ok(announcement),
                None => sleep(BACKUP_IDLE_TIME),
            }
        }
        Err(StageError::Interrupted)
    }

    /// The agent starts no container after the announcement. If one was just starting and writes, the
    /// verification fails, and the next attempt has it.
    fn targets(&self, freezes_file_systems: bool) -> Targets {
        let (mut targets, mut open) = (Targets::default(), Vec::new());
        for source in self.sources {
            match source
                .own_file_system
                .clone()
                .filter(|_| freezes_file_systems)
            {
                Some(mount_point) => targets.file_systems.push(Target::FileSystem(mount_point)),
                None => open.push(source),
            }
        }
        let mut writers = self.users();
        writers.retain(|pod| open.iter().any(|it| it.is_writable_by(&pod.objects)));
        for cgroup in writers.iter().flat_map(|it| source::cgroups(self.pods, it)) {
            let cgroup = cgroup.ok_or_else(|| io::Error::other("a container has no cgroup"));
            match cgroup.and_then(|it| Freezer::of(&it)) {
                // Whoever has frozen it decides when it thaws.
                Ok(freezer) if freezer.is_frozen() => {}
                Ok(freezer) => targets.cgroups.push(Target::Cgroup(freezer)),
                Err(error) => targets.gap = Some(error),
            }
        }
        targets
    }

    fn users(&self) -> Vec<RunningPod> {
        source::users(self.pods, self.sources)
    }

    fn has_time(&self, until: Instant) -> bool {
        Instant::now() < until && !self.progress.is_cancelled()
    }
}

fn stage(
    backups: &mut [StagedBackup],
    cutoffs: &[Cutoff],
    pass: &Pass<'_>,
) -> Result<(), StageError> {
    let mut both = backups.iter_mut().zip(cutoffs);
    both.try_for_each(|(backup, cutoff)| backup.stage(cutoff, pass))
}
