//! One attempt of one container, and how its state follows Docker's.

use bollard::models::{self, ContainerStateStatusEnum as Status};
use bollard::query_parameters::KillContainerOptions;
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_runtime::cgroup::{quota_micros, shares};
use pontoon_runtime::driver::Backend;
use pontoon_runtime::{
    ContainerSpec, ContainerState, ContainerStatus, Exit, ExitReason, ProcessScope, ResourceLimits,
    RuntimeError, signals,
};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

use super::{Inner, Sandbox, blocking, driver, group_of, state};
use crate::daemon::{CallError, Daemon};
use crate::logs::Log;

/// Docker tells a signal as this plus its number.
const SIGNALLED: i32 = 128;

/// Exit code of a program that was killed, or whose end nobody saw.
pub(super) const KILLED: i32 = 137;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    /// Its state is created or exited. Only Docker can tell whether it runs.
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
    /// Whether an agent of an earlier release killed it in place of its stop signal.
    pub killed_instead: bool,
}

pub(super) type Container = driver::Container<Attempt>;

/// What this runtime keeps of an attempt.
pub struct Attempt {
    pub(super) directory: PathBuf,
    pub(super) record: Mutex<Record>,
    /// The task that copies its output while it runs.
    copier: Mutex<Option<AbortOnDropHandle<()>>>,
}

impl Attempt {
    pub(super) fn new(directory: PathBuf, record: Record) -> Self {
        Self {
            directory,
            record: Mutex::new(record),
            copier: Mutex::default(),
        }
    }

    pub(super) fn describe(
        sandbox: &Sandbox,
        status: &ContainerStatus,
        spec: &ContainerSpec,
    ) -> Self {
        let record = Record {
            status: status.clone(),
            begun: None,
            log_path: spec.log_path.clone(),
            tty: spec.tty,
            stdin: spec.stdin,
            stdin_once: spec.stdin_once,
            stop_signal: signals::TERM,
            is_first: sandbox.record.spec.processes == ProcessScope::Container,
            killed_instead: false,
        };
        let name = format!("{}_{}", spec.name, spec.attempt);
        Self::new(sandbox.directory.join(name), record)
    }

    pub(super) fn record(&self) -> Record {
        self.record.lock().clone()
    }

    /// Changes the record, in memory and on disk.
    pub(super) async fn save(&self, change: impl FnOnce(&mut Record)) -> Result<(), RuntimeError> {
        change(&mut self.record.lock());
        state::save(&self.directory, self.record()).await
    }

    pub(super) async fn record_end(&self, exit: Exit) -> ContainerState {
        let mut record = self.record();
        record.status.state = ContainerState::Exited(exit);
        if let Err(error) = state::save(&self.directory, record.clone()).await {
            // A full disk must not keep a dead container running in the list.
            tracing::warn!(container = %record.status.id, %error, "the end of a container is not recorded");
        }
        record.status.state
    }
}

/// What Docker says of a container. Its output is copied while it runs.
pub(super) async fn inspect(
    inner: &Inner,
    container: &Container,
) -> Result<ContainerState, RuntimeError> {
    let found = inner.daemon.inspect(container.id.as_str()).await?;
    let record = container.record();
    let Some((id, told)) = found.and_then(|found| found.id.zip(found.state)) else {
        if record.begun.is_none() {
            return Ok(ContainerState::Created);
        }
        *container.copier.lock() = None;
        let exit = unknown(&container.status().state);
        return Ok(container.record_end(exit).await);
    };
    let Some(started_at) = time(told.started_at.as_deref()) else {
        return Ok(ContainerState::Created);
    };
    let log = Log {
        daemon: inner.daemon.clone(),
        container: id.clone(),
        path: record.log_path,
        terminal: record.tty,
    };
    if let Some(Status::RUNNING | Status::PAUSED | Status::RESTARTING) = told.status {
        let copy = || AbortOnDropHandle::new(tokio::spawn(log.follow()));
        container.copier.lock().get_or_insert_with(copy);
        let pid = told.pid.and_then(|pid| i32::try_from(pid).ok());
        // Docker has no option for it.
        if let Some(path) = pid.and_then(|pid| group_of(pid, &id)) {
            inner.cgroups.group(&path, None).kill_together();
        }
        container.record.lock().begun = Some(id);
        return Ok(ContainerState::Running { pid, started_at });
    }
    let copier = container.copier.lock().take();
    if let Some(copier) = copier {
        copier.abort();
        // Only one may write to the file.
        let _ = copier.await;
    }
    log.finish().await?;
    let instead = record.killed_instead.then_some(record.stop_signal);
    Ok(container.record_end(exit(&told, started_at, instead)).await)
}

/// The exit code as Docker has it. The container's own state waits until its log is copied.
pub(super) async fn docker_exit_code(
    daemon: &Daemon,
    container: &Container,
) -> Result<Option<i32>, CallError> {
    let found = daemon.inspect(container.id.as_str()).await?;
    let state = found.and_then(|found| found.state);
    let record = container.record();
    let instead = record.killed_instead.then_some(record.stop_signal);
    Ok(state
        .filter(|state| state.status == Some(Status::EXITED))
        .map(|state| exit(&state, Timestamp::UNIX_EPOCH, instead).exit_code))
}

pub(super) async fn signal(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
    signal: i32,
) -> Result<(), RuntimeError> {
    let (client, signal) = (inner.daemon.ready().await?, signal.to_string());
    let sent = client.kill_container(container.id.as_str(), Some(KillContainerOptions { signal }));
    match inner.daemon.call(sent).await {
        // It has ended by itself.
        Err(CallError::Absent(_) | CallError::Conflict(_)) => {
            driver::refresh(inner, container).await
        }
        answer => Ok(answer?),
    }
}

/// Docker writes the limits, so that systemd knows them where it keeps the control groups.
pub(super) async fn resize(
    inner: &Inner,
    container: &Arc<Container>,
    limits: &ResourceLimits,
) -> Result<(), RuntimeError> {
    let (group, wanted) = (inner.group(container), limits.clone());
    let group = group.ok_or_else(|| container.not_running())?;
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
    let updated = Box::pin(client.update_container(container.id.as_str(), body));
    Ok(inner.daemon.call(updated).await?)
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

fn unknown(before: &ContainerState) -> Exit {
    Exit {
        exit_code: KILLED,
        signal: None,
        reason: ExitReason::Unknown,
        message: "how it ended is not known: it was removed from Docker".to_owned(),
        started_at: match before {
            ContainerState::Running { started_at, .. } => Some(*started_at),
            _ => None,
        },
        finished_at: Timestamp::now(),
    }
}
