//! The ends of containers: how they are learnt, kept, and cleaned up after.
//!
//! containerd forgets an end together with the task. So the order is: ask, write down, delete.

use jiff::Timestamp;
use pontoon_runtime::{ContainerState, Exit, ExitReason, RuntimeError, signals};
use std::io;
use std::sync::Arc;
use std::time::Instant;

use super::attach;
use super::container::{BegunRecord, Container, ContainerRecord};
use super::{CallError, Inner, STEP_WAIT, blocking, driver, orphans};
use crate::daemon::unless_absent;
use crate::layout;
use crate::limits::{KILL_WAIT, LOG_WAIT, LOOK_PAUSE};
use crate::proto::services::containers::v1::DeleteContainerRequest;
use crate::proto::services::snapshots::v1::RemoveSnapshotRequest;
use crate::proto::services::tasks::v1 as tasks;

/// Exit code of a container whose end nobody saw: that of a killed one.
const UNKNOWN_EXIT: i32 = 137;

/// Signals have numbers up to this one.
const SIGNALS: i32 = 64;

/// What is known of a container's end.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Witness {
    /// Code and time; `None` when containerd has no task any longer.
    told: Option<(u32, Timestamp)>,
    started_at: Timestamp,
    same_boot: bool,
    oom_killed: bool,
    /// Whether its logger lived until then.
    logged: bool,
}

impl Witness {
    /// The end in the contract's terms. containerd tells a signal as 128 plus its number.
    fn exit(self, now: Timestamp) -> Exit {
        let unknown = |cause: &str| {
            let message = format!("how it ended is not known: {cause}");
            (UNKNOWN_EXIT, None, ExitReason::Unknown, message)
        };
        let ended_at = self.told.map_or(now, |(_, at)| at);
        let (exit_code, signal, reason, message) = match self.told {
            None if !self.same_boot => unknown("the node was restarted"),
            None => unknown("containerd's shim was killed"),
            Some((137, _)) if !self.logged && !self.oom_killed => unknown("its logger was killed"),
            Some((code, _)) => {
                let code = i32::try_from(code).unwrap_or(UNKNOWN_EXIT);
                let signal = Some(code - 128).filter(|signal| (1..=SIGNALS).contains(signal));
                let reason = match code {
                    0 => ExitReason::Completed,
                    _ if self.oom_killed => ExitReason::OomKilled,
                    _ => ExitReason::Error,
                };
                (code, signal, reason, String::new())
            }
        };
        Exit {
            exit_code,
            signal,
            reason,
            message,
            started_at: Some(self.started_at),
            finished_at: ended_at.max(self.started_at),
        }
    }
}

/// The time in containerd's terms. It says year 1 for never.
fn time(at: Option<prost_types::Timestamp>) -> Option<Timestamp> {
    let at = at.filter(|at| at.seconds > 0)?;
    Timestamp::new(at.seconds, at.nanos).ok()
}

/// What containerd says of a container. The task of one that has ended is deleted.
pub(super) async fn inspect(
    inner: &Inner,
    container: &Container,
) -> Result<ContainerState, CallError> {
    let refused = |error: io::Error| CallError::Refused(error.to_string());
    let begun = layout::read_record::<BegunRecord>(&container.directory.begun());
    let Some(begun) = begun.map_err(refused)? else {
        return Ok(ContainerState::Created);
    };
    let request = tasks::GetRequest {
        container_id: container.id.to_string(),
        ..tasks::GetRequest::default()
    };
    let mut client = inner.daemon.tasks_client();
    let process = match inner.daemon.call(STEP_WAIT, client.get(request)).await {
        Ok(answer) => answer.process,
        Err(CallError::Absent) => None,
        Err(error) => return Err(error),
    };
    let told = match process {
        None => None,
        Some(process) => match process.status() {
            tasks::Status::Running | tasks::Status::Paused | tasks::Status::Pausing => {
                return Ok(begun.running(process.pid));
            }
            // The agent or containerd died between the mark and the start. The program never ran.
            tasks::Status::Created => return start_task(inner, container, &begun).await,
            tasks::Status::Stopped => {
                let at = time(process.exited_at).unwrap_or_else(Timestamp::now);
                Some((process.exit_status, at))
            }
            tasks::Status::Unknown => {
                return Err(CallError::Gone("its shim does not answer".to_owned()));
            }
        },
    };
    let witness = Witness {
        told,
        started_at: begun.at,
        same_boot: begun.boot_id == layout::boot_id(),
        oom_killed: inner.group_of(container).oom_kills() > 0,
        logged: is_logged(container),
    };
    // The agent before this one may have seen the end, and died before it cleaned up.
    let recorded = layout::read_record(&container.directory.exit()).map_err(refused)?;
    let exit = recorded.unwrap_or_else(|| witness.exit(Timestamp::now()));
    record(container, &exit);
    match delete_task(inner, container.id.as_str()).await {
        Ok(()) => await_logger(container).await,
        Err(error) => {
            tracing::warn!(container = %container.id, %error, "a task is deleted with its container");
        }
    }
    Ok(ContainerState::Exited(exit))
}

/// Executes the program of a task that was created and marked as begun.
pub(super) async fn start_task(
    inner: &Inner,
    container: &Container,
    begun: &BegunRecord,
) -> Result<ContainerState, CallError> {
    let request = tasks::StartRequest {
        container_id: container.id.to_string(),
        ..tasks::StartRequest::default()
    };
    let mut client = inner.daemon.tasks_client();
    let started = inner.daemon.call(STEP_WAIT, client.start(request)).await?;
    Ok(begun.running(started.pid))
}

/// Sends a signal to the program. KILL goes to all processes of the container.
pub(super) async fn signal(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
    signal: i32,
) -> Result<(), RuntimeError> {
    match send(inner, container.id.as_str(), signal).await {
        Ok(()) => Ok(()),
        Err(error @ CallError::Gone(_)) => Err(error.unavailable(&container.id)),
        // It has ended by itself, which may not be known yet.
        Err(_) => driver::refresh(inner, container).await,
    }
}

async fn send(inner: &Inner, id: &str, signal: i32) -> Result<(), CallError> {
    let request = tasks::KillRequest {
        container_id: id.to_owned(),
        signal: signal.unsigned_abs(),
        all: signal == signals::KILL,
        ..tasks::KillRequest::default()
    };
    let mut client = inner.daemon.tasks_client();
    inner.daemon.call(STEP_WAIT, client.kill(request)).await
}

/// Writes an end down.
pub(super) fn record(container: &Container, exit: &Exit) {
    let path = container.directory.exit();
    if let Err(error) = note(container).and_then(|()| layout::write_record(&path, exit)) {
        // A full disk must not keep a dead container running in the list.
        tracing::warn!(container = %container.id, %error, "the end of a container is not recorded");
    }
}

/// Gives an attempt a record unless it has one, so that the next agent knows of it.
pub(super) fn note(container: &Container) -> io::Result<()> {
    layout::make_private_directory(container.directory.path())?;
    if !container.directory.plan().exists() {
        let status = container.status();
        let record = ContainerRecord {
            name: status.name,
            attempt: status.attempt,
            image: status.image,
            warnings: status.warnings,
            stop_signal: 0,
            tty: false,
            stdin: false,
            stdin_once: false,
        };
        layout::write_record(&container.directory.plan(), &record)?;
    }
    Ok(())
}

/// Whether the container's logger lives.
fn is_logged(container: &Container) -> bool {
    let lock = layout::open_lock(&container.directory.lock());
    lock.is_ok_and(|lock| lock.try_lock().is_err())
}

/// Lets containerd forget the task.
async fn delete_task(inner: &Inner, id: &str) -> Result<(), CallError> {
    let request = tasks::DeleteTaskRequest {
        container_id: id.to_owned(),
    };
    let mut client = inner.daemon.tasks_client();
    let deleted = inner.daemon.call(STEP_WAIT, client.delete(request)).await;
    unless_absent(deleted.map(drop))
}

/// Waits until the last output is in the log.
async fn await_logger(container: &Container) {
    let record = layout::read_record::<ContainerRecord>(&container.directory.plan());
    if record.is_ok_and(|record| record.is_some_and(|record| record.is_interactive())) {
        attach::tell_end(container).await;
    }
    let begun = Instant::now();
    while is_logged(container) {
        if begun.elapsed() > LOG_WAIT {
            tracing::warn!(container = %container.id, "the logger does not end; output may be missing");
            break;
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

/// Removes what a failed start has made. The next start and the removal try again.
pub(super) async fn undo_start(inner: &Inner, container: &Container) {
    if let Err(error) = discard(inner, container).await {
        tracing::debug!(container = %container.id, %error, "half a start is undone later");
    }
}

/// Removes all that containerd has of a container, whatever state it is in.
pub(super) async fn discard(inner: &Inner, container: &Container) -> Result<(), CallError> {
    kill_task(inner, container.id.as_str()).await?;
    delete_task(inner, container.id.as_str()).await?;
    let (namespace, id) = (inner.config.namespace.clone(), container.id.clone());
    let ended = blocking(move || orphans::end(&namespace, id.as_str())).await;
    ended.map_err(|error| CallError::Refused(error.to_string()))?;
    await_logger(container).await;
    discard_rest(inner, container.id.as_str()).await
}

/// Ends a task and everything in it.
async fn kill_task(inner: &Inner, id: &str) -> Result<(), CallError> {
    match send(inner, id, signals::KILL).await {
        Err(CallError::Absent) => return Ok(()),
        Err(CallError::Gone(why)) => return Err(CallError::Gone(why)),
        // One that has ended refuses, and the deletion shows whether it has.
        _ => {}
    }
    let request = tasks::WaitRequest {
        container_id: id.to_owned(),
        ..tasks::WaitRequest::default()
    };
    let mut client = inner.daemon.tasks_client();
    let ended = inner.daemon.call(KILL_WAIT, client.wait(request)).await;
    unless_absent(ended.map(drop))
}

/// Removes all that containerd has of a container that no record explains.
pub(super) async fn discard_stray(inner: &Inner, id: &str) -> Result<(), CallError> {
    kill_task(inner, id).await?;
    delete_task(inner, id).await?;
    discard_rest(inner, id).await
}

/// Removes a container that has no task, and its file system.
async fn discard_rest(inner: &Inner, id: &str) -> Result<(), CallError> {
    let mut containers = inner.daemon.containers_client();
    let request = DeleteContainerRequest { id: id.to_owned() };
    let deleted = inner
        .daemon
        .call(STEP_WAIT, containers.delete(request))
        .await;
    unless_absent(deleted)?;
    remove_snapshot(inner, id).await
}

/// Absence is success.
pub(super) async fn remove_snapshot(inner: &Inner, id: &str) -> Result<(), CallError> {
    let mut snapshots = inner.daemon.snapshots_client();
    let request = RemoveSnapshotRequest {
        snapshotter: inner.config.snapshotter.clone(),
        key: id.to_owned(),
    };
    let removed = inner
        .daemon
        .call(STEP_WAIT, snapshots.remove(request))
        .await;
    unless_absent(removed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const START: Timestamp = Timestamp::constant(1_800_000_000, 0);
    const END: Timestamp = Timestamp::constant(1_800_000_009, 0);

    fn ended(code: Option<u32>) -> Witness {
        Witness {
            told: code.map(|code| (code, END)),
            started_at: START,
            same_boot: true,
            oom_killed: false,
            logged: true,
        }
    }

    fn told(witness: Witness) -> (i32, Option<i32>, ExitReason) {
        let exit = witness.exit(END);
        (exit.exit_code, exit.signal, exit.reason)
    }

    #[test]
    fn codes_and_signals_are_told_apart() {
        assert_eq!(told(ended(Some(0))), (0, None, ExitReason::Completed));
        assert_eq!(told(ended(Some(42))), (42, None, ExitReason::Error));
        assert_eq!(told(ended(Some(139))), (139, Some(11), ExitReason::Error));
        assert_eq!(told(ended(Some(255))), (255, None, ExitReason::Error));
        let oom_killed = Witness {
            oom_killed: true,
            ..ended(Some(137))
        };
        assert_eq!(told(oom_killed), (137, Some(9), ExitReason::OomKilled));
    }

    #[test]
    fn an_end_that_nobody_saw_is_unknown_and_has_a_cause() {
        let lost = ended(None);
        assert_eq!(told(lost.clone()), (137, None, ExitReason::Unknown));
        let rebooted = Witness {
            same_boot: false,
            ..lost
        };
        assert!(rebooted.exit(END).message.contains("restarted"));
        let unlogged = Witness {
            logged: false,
            ..ended(Some(137))
        };
        assert_eq!(told(unlogged), (137, None, ExitReason::Unknown));
    }
}
