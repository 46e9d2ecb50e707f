//! Ending containers, and removing their control groups.

use nix::sys::signal::Signal;
use pontoon_runtime::driver::Backend;
use pontoon_runtime::{RuntimeError, SandboxId};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use super::container::Container;
use super::{Inner, blocking, driver};
use crate::cgroup::Group;
use crate::limits::{CGROUP_REMOVE_ATTEMPTS, CGROUP_REMOVE_PAUSE_MILLIS, SHIM_KILL_SECONDS};
use crate::syscall;

/// Tells the shim to kill everything in the container.
pub(super) async fn kill(inner: &Inner, container: &Arc<Container>) -> Result<(), RuntimeError> {
    signal(container, Signal::SIGUSR1)?;
    let patience = Duration::from_secs(SHIM_KILL_SECONDS);
    if tokio::time::timeout(patience, container.ended())
        .await
        .is_ok()
    {
        return Ok(());
    }
    // The watching task sees the end of the shim, and cleans up after it.
    tracing::warn!(container = %container.id, "a shim does not obey and is killed");
    signal(container, Signal::SIGKILL)?;
    if let Some(group) = inner.group(container) {
        blocking(move || group.kill()).await?;
    }
    Ok(())
}

/// Signals the container's shim, unless that has ended.
pub(super) fn signal(container: &Container, signal: Signal) -> Result<(), RuntimeError> {
    let Some(shim) = container.shim.lock().clone() else {
        return Ok(());
    };
    match syscall::pidfd_send_signal(shim.pidfd.as_fd(), signal) {
        Ok(()) | Err(nix::Error::ESRCH) => Ok(()),
        Err(errno) => Err(RuntimeError::NotPermitted {
            message: format!("signal to the shim: {}", errno.desc()),
        }),
    }
}

/// Ends what runs in groups of ours that no sandbox explains: the state directory was deleted while
/// it ran.
pub(super) async fn sweep(inner: &Inner) {
    let Some(cgroups) = &inner.cgroups else {
        return;
    };
    let mut found = cgroups.found();
    found.retain(|sandbox, _| inner.table.sandbox(&SandboxId::new(sandbox)).is_none());
    for (sandbox, containers) in &found {
        tracing::warn!(sandbox, "a sandbox that nothing is known of is ended");
        for container in containers {
            let group = cgroups.group(sandbox, Some(container));
            group.kill();
            remove_group(Some(group)).await;
        }
        remove_group(Some(cgroups.group(sandbox, None))).await;
    }
    if !found.is_empty() {
        cgroups.remove_empty_parents();
    }
}

pub(super) async fn remove_group(group: Option<Group>) {
    let patience = CGROUP_REMOVE_PAUSE_MILLIS * CGROUP_REMOVE_ATTEMPTS as u64;
    if let Some(group) = group {
        driver::remove_group(group, Duration::from_millis(patience)).await;
    }
}
