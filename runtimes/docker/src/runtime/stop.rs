//! Stopping and removing. Docker's part goes first and the record last, so each can be repeated.

use bollard::query_parameters::KillContainerOptions;
use futures::future::join_all;
use pontoon_runtime::{ExitReason, RuntimeError, signals};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

use super::container::never_ran;
use super::sandbox::Phase;
use super::{Container, Inner, Sandbox, blocking, state, unavailable, volumes};
use crate::daemon::{CallError, Removal};
use crate::limits::KILL_WAIT;

pub(super) async fn stop(
    inner: &Inner,
    container: &Container,
    grace: Duration,
) -> Result<(), RuntimeError> {
    give_up_start(inner, container).await?;
    let Some(pid) = container.pid() else {
        return Ok(());
    };
    if !grace.is_zero() {
        let record = container.record();
        let asked = record.stop_signal;
        // The kernel spares the first process a signal that it does not expect. It would run until
        // its grace is over, so it is killed instead. That is what the signal does elsewhere.
        if record.is_first && !blocking(move || signals::is_expected(pid, asked)).await? {
            container
                .record
                .send_modify(|record| record.killed_instead = true);
        } else {
            signal(inner, container, asked.to_string()).await?;
            if timeout(grace, container.ended()).await.is_ok() {
                return Ok(());
            }
        }
    }
    signal(inner, container, "KILL".to_owned()).await?;
    container.look(inner).await?;
    let ended = timeout(KILL_WAIT, container.ended()).await;
    ended
        .map(drop)
        .map_err(|_| unavailable(&container.id, "it was killed and has not ended"))
}

/// Waits for a start that is on its way, and ends an attempt that was never started.
async fn give_up_start(inner: &Inner, container: &Container) -> Result<(), RuntimeError> {
    let mut gate = container.gate.lock().await;
    container.refresh_state(inner, &mut gate).await?;
    if container.is_new() {
        inner
            .daemon
            .remove(container.id.as_str(), Removal::Forced)
            .await?;
        let message = "it was stopped before its program ran".to_owned();
        container
            .end(inner, never_ran(ExitReason::StartError, message))
            .await;
    }
    Ok(())
}

async fn signal(inner: &Inner, container: &Container, signal: String) -> Result<(), RuntimeError> {
    let client = inner.daemon.ready().await?;
    let sent = client.kill_container(container.id.as_str(), Some(KillContainerOptions { signal }));
    match inner.daemon.call(sent).await {
        // It has ended by itself.
        Err(CallError::Absent(_) | CallError::Conflict(_)) => container.look(inner).await,
        answer => Ok(answer?),
    }
}

pub(super) async fn remove_container(
    inner: &Inner,
    container: &Container,
) -> Result<(), RuntimeError> {
    give_up_start(inner, container).await?;
    if container.exit_code().is_none() {
        let what = format!("container {}", container.id);
        return Err(RuntimeError::Busy { what });
    }
    inner
        .daemon
        .remove(container.id.as_str(), Removal::Forced)
        .await?;
    state::remove(&container.directory).await?;
    inner.table.lock().containers.remove(&container.id);
    Ok(())
}

pub(super) async fn stop_sandbox(inner: &Inner, sandbox: &Sandbox) -> Result<(), RuntimeError> {
    let _gate = sandbox.gate.lock().await;
    *sandbox.phase.lock() = Phase::Closed;
    let stops = containers_of(inner, sandbox)
        .into_iter()
        .map(|container| async move { stop(inner, &container, Duration::ZERO).await });
    join_all(stops)
        .await
        .into_iter()
        .collect::<Result<(), _>>()?;
    Ok(inner
        .daemon
        .remove(sandbox.record.id.as_str(), Removal::Forced)
        .await?)
}

pub(super) async fn remove_sandbox(inner: &Inner, sandbox: &Sandbox) -> Result<(), RuntimeError> {
    stop_sandbox(inner, sandbox).await?;
    for container in containers_of(inner, sandbox) {
        remove_container(inner, &container).await?;
    }
    volumes::release(inner, &sandbox.record.id).await?;
    state::remove(&sandbox.directory).await?;
    inner.table.lock().sandboxes.remove(&sandbox.record.id);
    Ok(())
}

fn containers_of(inner: &Inner, sandbox: &Sandbox) -> Vec<Arc<Container>> {
    let table = inner.table.lock();
    let all = table.containers.values();
    all.filter(|container| container.record.borrow().status.sandbox == sandbox.record.id)
        .cloned()
        .collect()
}
