//! Which processes a container sees, and the process that keeps the pid namespace of a whole pod.

use nix::sys::signal::Signal;
use pontoon_runtime::{ContainerId, ProcessScope, RuntimeError};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::sandbox::Sandbox;
use super::{Inner, blocking, unavailable, users, watch};
use crate::layout::{self, SandboxDirectory};
use crate::limits::{SHIM_KILL_SECONDS, SHIM_START_SECONDS};
use crate::plan::{FirstProcess, ProcessIdentity, StartedRecord};
use crate::{procfs, syscall};

/// A container's place among the node's processes.
pub(super) struct Pids {
    /// Whether it sees other processes than the node does.
    pub own_namespace: bool,
    pub first: FirstProcess,
}

/// What the pod asks for, as far as the node permits it.
pub(super) async fn of(
    inner: &Inner,
    sandbox: &Arc<Sandbox>,
    is_image: bool,
    target: Option<&ContainerId>,
    warnings: &mut Vec<String>,
) -> Result<Pids, RuntimeError> {
    let scope = sandbox.record.spec.processes;
    if scope != ProcessScope::Node && !inner.isolation.pid {
        if scope == ProcessScope::Pod {
            let why = "the agent may not make pid namespaces";
            warnings.push(format!("containers see all processes of the node: {why}"));
        }
        return Ok(Pids {
            own_namespace: false,
            first: FirstProcess::Shim,
        });
    }
    let first = match (scope, target) {
        (ProcessScope::Pod, _) => FirstProcess::Pod(first_of_pod(inner, sandbox).await?),
        (ProcessScope::Container, Some(target)) => FirstProcess::Pod(program_of(inner, target)?),
        (ProcessScope::Container, None) if is_image => FirstProcess::Program,
        (ProcessScope::Container | ProcessScope::Node, _) => FirstProcess::Shim,
    };
    Ok(Pids {
        own_namespace: scope != ProcessScope::Node,
        first,
    })
}

fn program_of(inner: &Inner, id: &ContainerId) -> Result<ProcessIdentity, RuntimeError> {
    let started =
        layout::read_record::<StartedRecord>(&inner.table.container(id)?.directory.started());
    let program = started
        .map_err(|error| unavailable(id, error))?
        .map(|started| started.program);
    program
        .filter(|program| procfs::is_alive(program.pid, program.start))
        .ok_or_else(|| RuntimeError::NotRunning {
            what: format!("container {id}"),
        })
}

/// The process that keeps the pod's namespace. It is started if it does not live.
async fn first_of_pod(
    inner: &Inner,
    sandbox: &Arc<Sandbox>,
) -> Result<ProcessIdentity, RuntimeError> {
    let _gate = sandbox.pids_gate.lock().await;
    let failed = |error: io::Error| unavailable("the pod's first process", error);
    if let Some((first, _)) = find(&sandbox.directory).map_err(failed)? {
        return Ok(first);
    }
    let users = users::of(&sandbox.directory).map_err(failed)?;
    let mut command = watch::shim(inner, "pod");
    command
        .arg(sandbox.directory.path())
        .args(&sandbox.record.spec.netns)
        .args(users.map(|users| users.namespace))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let patience = Duration::from_secs(SHIM_START_SECONDS);
    let output = tokio::time::timeout(patience, command.output())
        .await
        .map_err(|error| unavailable("the pod's first process", error))?
        .map_err(failed)?;
    match find(&sandbox.directory).map_err(failed)? {
        Some((first, _)) => Ok(first),
        None => Err(unavailable(
            "the pod's first process",
            String::from_utf8_lossy(&output.stderr).trim(),
        )),
    }
}

/// The process and a handle of it, if it lives.
fn find(directory: &SandboxDirectory) -> io::Result<Option<(ProcessIdentity, OwnedFd)>> {
    let Some(first) = layout::read_record::<ProcessIdentity>(&directory.pids())? else {
        return Ok(None);
    };
    let Ok(handle) = syscall::pidfd_open(first.pid) else {
        return Ok(None);
    };
    // Asked after opening: if it lives now, the handle is its own.
    let lives = first.boot_id == procfs::boot_id() && procfs::is_alive(first.pid, first.start);
    Ok(lives.then_some((first, handle)))
}

/// Ends the process that keeps the pod's namespace, and with it whatever is left in there.
pub(super) async fn end(sandbox: &Arc<Sandbox>) -> Result<(), RuntimeError> {
    let _gate = sandbox.pids_gate.lock().await;
    let directory = sandbox.directory.clone();
    let ended = blocking(move || {
        let Some((_, handle)) = find(&directory)? else {
            return Ok(());
        };
        syscall::pidfd_send_signal(handle.as_fd(), Signal::SIGKILL)?;
        let deadline = Instant::now() + Duration::from_secs(SHIM_KILL_SECONDS);
        while !watch::has_ended(&handle) {
            if Instant::now() > deadline {
                return Err(io::Error::from(io::ErrorKind::TimedOut));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    });
    ended
        .await?
        .map_err(|error| unavailable("the pod's first process", error))
}
