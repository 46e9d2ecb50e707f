//! One attempt of one container, and how its state follows Docker's.

use bollard::models::{self, ContainerStateStatusEnum as Status};
use jiff::Timestamp;
use pontoon_runtime::cgroup::{Cgroups, Group, quota_micros, shares};
use pontoon_runtime::{
    ContainerId, ContainerState, ContainerStatus, Exit, ExitReason, ResourceLimits, RuntimeError,
    RuntimeEvent,
};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{Inner, blocking, group_of, state};
use crate::logs::Log;

/// Docker tells a signal as this plus its number.
const SIGNALLED: i32 = 128;

/// Exit code of a program that was killed, or whose end nobody saw.
pub(super) const KILLED: i32 = 137;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub status: ContainerStatus,
    /// Docker's id, from before the order to start: the program may have run.
    pub begun: Option<String>,
    pub log_path: PathBuf,
    pub tty: bool,
    pub stdin: bool,
    pub stdin_once: bool,
    pub stop_signal: i32,
    /// Whether the program is the first process of a pid namespace.
    pub is_first: bool,
    /// Whether it was killed in place of a stop signal that the kernel would have dropped.
    pub killed_instead: bool,
}

/// The task that copies the output of a running container.
pub(super) type Copier = Option<AbortOnDropHandle<()>>;

pub(super) struct Container {
    pub id: ContainerId,
    pub directory: PathBuf,
    pub record: watch::Sender<Record>,
    /// Held by whoever changes its state, so that of several callers one acts.
    pub gate: tokio::sync::Mutex<Copier>,
}

impl Container {
    pub(super) fn new(directory: PathBuf, record: Record) -> Self {
        Self {
            id: record.status.id.clone(),
            directory,
            record: watch::Sender::new(record),
            gate: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn record(&self) -> Record {
        self.record.borrow().clone()
    }

    pub(super) fn status(&self) -> ContainerStatus {
        self.record.borrow().status.clone()
    }

    pub(super) fn is_new(&self) -> bool {
        self.record.borrow().status.state == ContainerState::Created
    }

    pub(super) fn exit_code(&self) -> Option<i32> {
        match &self.record.borrow().status.state {
            ContainerState::Exited(exit) => Some(exit.exit_code),
            _ => None,
        }
    }

    /// Its program, while that runs.
    pub(super) fn pid(&self) -> Option<i32> {
        match self.record.borrow().status.state {
            ContainerState::Running { pid, .. } => pid,
            _ => None,
        }
    }

    pub(super) fn group(&self, cgroups: &Cgroups) -> Result<Group, RuntimeError> {
        let running = self.pid().zip(self.record().begun);
        let path = running.and_then(|(pid, id)| group_of(pid, &id));
        Ok(cgroups.group(&path.ok_or_else(|| self.not_running())?, None))
    }

    /// Docker writes the limits, so that systemd knows them where it keeps the control groups.
    pub(super) async fn resize(
        &self,
        inner: &Inner,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        let (group, wanted) = (self.group(&inner.cgroups)?, limits.clone());
        blocking(move || group.fits(&wanted)).await??;
        let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let client = inner.daemon.ready().await?;
        let body = models::ContainerUpdateBody {
            memory: limits.memory_limit_bytes.map(signed),
            memory_swap: limits.memory_limit_bytes.map(signed),
            cpu_shares: limits.cpu_request_millis.map(shares).map(signed),
            cpu_quota: limits.cpu_limit_millis.map(quota_micros).map(signed),
            ..Default::default()
        };
        let updated = Box::pin(client.update_container(self.id.as_str(), body));
        Ok(inner.daemon.call(updated).await?)
    }

    pub(super) fn not_running(&self) -> RuntimeError {
        let what = format!("container {}", self.id);
        RuntimeError::NotRunning { what }
    }

    /// Waits for its end; returns the exit code.
    pub(super) async fn ended(&self) -> i32 {
        let mut changes = self.record.subscribe();
        loop {
            if let Some(code) = self.exit_code() {
                return code;
            }
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Changes the record, in memory and on disk. The caller holds the gate.
    pub(super) async fn save(&self, change: impl FnOnce(&mut Record)) -> Result<(), RuntimeError> {
        self.record.send_modify(change);
        state::save(&self.directory, self.record()).await
    }

    /// Brings its state to what Docker says.
    pub(super) async fn look(&self, inner: &Inner) -> Result<(), RuntimeError> {
        self.refresh_state(inner, &mut *self.gate.lock().await)
            .await
    }

    /// As [`Container::look`], for a caller who holds the gate.
    pub(super) async fn refresh_state(
        &self,
        inner: &Inner,
        copier: &mut Copier,
    ) -> Result<(), RuntimeError> {
        if self.exit_code().is_some() {
            return Ok(());
        }
        let found = inner.daemon.inspect(self.id.as_str()).await?;
        let record = self.record();
        let Some((id, told)) = found.and_then(|found| found.id.zip(found.state)) else {
            if record.begun.is_some() {
                *copier = None;
                self.end(inner, unknown(&record.status.state)).await;
            }
            return Ok(());
        };
        let Some(started_at) = time(told.started_at.as_deref()) else {
            return Ok(());
        };
        let log = Log {
            daemon: inner.daemon.clone(),
            container: id.clone(),
            path: record.log_path,
            terminal: record.tty,
        };
        if matches!(
            told.status,
            Some(Status::RUNNING | Status::PAUSED | Status::RESTARTING)
        ) {
            copier.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(log.follow())));
            let pid = told.pid.and_then(|pid| i32::try_from(pid).ok());
            self.record.send_modify(|record| {
                record.begun = Some(id);
                record.status.state = ContainerState::Running { pid, started_at };
            });
            return Ok(());
        }
        if let Some(copier) = copier.take() {
            copier.abort();
            // Only one may write to the file.
            let _ = copier.await;
        }
        log.finish().await?;
        let instead = record.killed_instead.then_some(record.stop_signal);
        self.end(inner, exit(&told, started_at, instead)).await;
        Ok(())
    }

    /// Records its end and tells it. The caller holds the gate.
    pub(super) async fn end(&self, inner: &Inner, exit: Exit) {
        let mut record = self.record();
        record.status.state = ContainerState::Exited(exit);
        if let Err(error) = state::save(&self.directory, record.clone()).await {
            // A full disk must not keep a dead container running in the list.
            tracing::warn!(container = %self.id, %error, "the end of a container is not recorded");
        }
        self.record.send_replace(record);
        inner.announce(RuntimeEvent::ContainerExited(Box::new(self.status())));
    }
}

/// Docker says year 1 for never.
fn time(text: Option<&str>) -> Option<Timestamp> {
    text?.parse().ok().filter(|at| *at > Timestamp::UNIX_EPOCH)
}

fn exit(told: &models::ContainerState, started_at: Timestamp, instead: Option<i32>) -> Exit {
    let code = told.exit_code.and_then(|code| i32::try_from(code).ok());
    let exit_code = match (code.unwrap_or(KILLED), instead) {
        (KILLED, Some(signal)) => SIGNALLED + signal,
        (code, _) => code,
    };
    let finished_at = time(told.finished_at.as_deref()).unwrap_or_else(Timestamp::now);
    Exit {
        exit_code,
        signal: Some(exit_code - SIGNALLED).filter(|signal| (1..=64).contains(signal)),
        reason: match exit_code {
            0 => ExitReason::Completed,
            _ if told.oom_killed == Some(true) => ExitReason::OomKilled,
            _ => ExitReason::Error,
        },
        message: told.error.clone().unwrap_or_default(),
        started_at: Some(started_at),
        finished_at: finished_at.max(started_at),
    }
}

/// The end of a container whose program was not executed.
pub(super) fn never_ran(reason: ExitReason, message: String) -> Exit {
    Exit {
        exit_code: SIGNALLED,
        signal: None,
        reason,
        message,
        started_at: None,
        finished_at: Timestamp::now(),
    }
}

fn unknown(before: &ContainerState) -> Exit {
    let message = "how it ended is not known: it was removed from Docker".to_owned();
    Exit {
        exit_code: KILLED,
        started_at: match before {
            ContainerState::Running { started_at, .. } => Some(*started_at),
            _ => None,
        },
        ..never_ran(ExitReason::Unknown, message)
    }
}
