//! Ending containers and removing what is left of them.

use pontoon_runtime::cgroup::Group;
use pontoon_runtime::{ContainerState, RuntimeError, SandboxId};
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::container::{Container, ContainerRecord};
use super::{CallError, Inner, STEP_WAIT, blocking, ending, sandbox, unavailable, volumes};
use crate::layout;
use crate::limits::{KILL_WAIT, LOOK_PAUSE};
use crate::proto::services::tasks::v1::KillRequest;

/// Ends a container: the image's stop signal to the program, and after the grace KILL to everything
/// in it.
pub(super) async fn stop(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
    grace: Duration,
) -> Result<(), RuntimeError> {
    // A start that is under way is let finish.
    drop(container.gate.lock().await);
    match container.status().state {
        ContainerState::Exited(_) => return Ok(()),
        ContainerState::Created => return never_started(inner, container).await,
        ContainerState::Running { .. } => {}
    }
    if !grace.is_zero() {
        let record = layout::read_record::<ContainerRecord>(&container.directory.plan());
        let record = record.map_err(|error| unavailable(&container.id, error))?;
        let wished = record.map_or(0, |record| record.stop_signal);
        let signal = if wished == 0 {
            nix::libc::SIGTERM
        } else {
            wished
        };
        kill(inner, container, signal, false).await?;
        if tokio::time::timeout(grace, container.ended()).await.is_ok() {
            return Ok(());
        }
    }
    kill(inner, container, nix::libc::SIGKILL, true).await?;
    let ended = tokio::time::timeout(KILL_WAIT, container.ended()).await;
    ended.map_err(|_| {
        unavailable(
            &container.id,
            "it does not die; a process of it may be stuck in the kernel",
        )
    })
}

async fn kill(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
    signal: i32,
    all: bool,
) -> Result<(), RuntimeError> {
    let request = KillRequest {
        container_id: container.id.to_string(),
        signal: u32::try_from(signal).unwrap_or_default(),
        all,
        ..KillRequest::default()
    };
    let mut client = inner.daemon.tasks_client();
    match inner.daemon.call(STEP_WAIT, client.kill(request)).await {
        Ok(()) => Ok(()),
        Err(CallError::Gone(why)) => Err(CallError::Gone(why).unavailable(&container.id)),
        // It has ended by itself, which may not be known yet.
        Err(_) => ending::look(inner, container)
            .await
            .map_err(|error| error.unavailable(&container.id)),
    }
}

/// An attempt whose start failed for a passing reason and was not repeated: it is forgotten.
async fn never_started(inner: &Arc<Inner>, container: &Arc<Container>) -> Result<(), RuntimeError> {
    forget(inner, container).await?;
    Err(RuntimeError::NotFound {
        what: format!("container {}", container.id),
    })
}

/// Forgets an ended container.
pub(super) async fn remove_container(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
) -> Result<(), RuntimeError> {
    if matches!(container.status().state, ContainerState::Running { .. }) {
        return Err(RuntimeError::Busy {
            what: format!("container {}", container.id),
        });
    }
    forget(inner, container).await
}

async fn forget(inner: &Arc<Inner>, container: &Arc<Container>) -> Result<(), RuntimeError> {
    let _gate = container.gate.lock().await;
    let discarded = ending::discard(inner, container).await;
    discarded.map_err(|error| error.unavailable(&container.id))?;
    remove_group(inner.group_of(container)).await;
    let directory = container.directory.path().to_owned();
    let removed = blocking(move || fs::remove_dir_all(directory)).await?;
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(unavailable(&container.id, error));
        }
        _ => {}
    }
    inner.table.lock().containers.remove(&container.id);
    Ok(())
}

/// The kernel may still count a process that has just ended.
async fn remove_group(group: Group) {
    let begun = Instant::now();
    while !group.remove() && begun.elapsed() < KILL_WAIT {
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

/// Ends every container of a sandbox at once and lets none start.
pub(super) async fn stop_sandbox(inner: &Arc<Inner>, id: &SandboxId) -> Result<(), RuntimeError> {
    let Some(sandbox) = inner.sandbox(id) else {
        return Ok(());
    };
    let closing = sandbox.clone();
    blocking(move || closing.close())
        .await?
        .map_err(|error| unavailable(id, error))?;
    let containers = inner.containers_of(id);
    let stops = containers
        .iter()
        .map(|container| stop(inner, container, Duration::ZERO));
    for outcome in futures::future::join_all(stops).await {
        match outcome {
            Ok(()) | Err(RuntimeError::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    if let Some(init) = sandbox::init_of(&sandbox.directory) {
        init.end();
    }
    Ok(())
}

/// Ends and forgets a sandbox and everything in it.
pub(super) async fn remove_sandbox(inner: &Arc<Inner>, id: &SandboxId) -> Result<(), RuntimeError> {
    let Some(sandbox) = inner.sandbox(id) else {
        return Ok(());
    };
    stop_sandbox(inner, id).await?;
    for container in inner.containers_of(id) {
        remove_container(inner, &container).await?;
    }
    volumes::release(inner, &sandbox).await?;
    remove_group(inner.cgroups.group(id.as_str(), None)).await;
    inner.cgroups.remove_others(id.as_str());
    let removed = blocking(move || sandbox::remove(&sandbox.directory)).await?;
    removed.map_err(|error| unavailable(id, error))?;
    let mut table = inner.table.lock();
    table.sandboxes.remove(id);
    // runc gives up when a parent vanishes while it makes a group.
    if table.sandboxes.is_empty() {
        inner.cgroups.remove_empty_parents();
    }
    Ok(())
}
