//! Waiting for shims to end.

use nix::libc;
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use pontoon_runtime::driver::{self, Backend};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::process::Command;

use super::Inner;
use super::container::{Container, Shim};
use crate::cgroup::Group;
use crate::limits::{CGROUP_REMOVE_PAUSE_MILLIS, SETTLE_PAUSE_SECONDS};

/// The shim's command line up to its verb.
pub(super) fn shim(inner: &Inner, verb: &str) -> Command {
    shim_command(&inner.shim_command, verb)
}

/// As [`shim`], before there is a runtime. The configuration is checked by the probe, which is the
/// first use.
pub(super) fn shim_command(command: &[std::ffi::OsString], verb: &str) -> Command {
    let (program, args) = command
        .split_first()
        .map_or((std::ffi::OsStr::new(""), [].as_slice()), |(p, a)| (p, a));
    let mut command = Command::new(program);
    // The agent's environment may hold what a container's supervisor has no business to keep.
    command.args(args).arg(verb).env_clear();
    command
}

/// A borrowed-from-`Arc` descriptor that tokio can wait on.
struct Pidfd(Arc<Shim>);

impl AsRawFd for Pidfd {
    fn as_raw_fd(&self) -> i32 {
        self.0.pidfd.as_raw_fd()
    }
}

impl AsFd for Pidfd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.pidfd.as_fd()
    }
}

/// Starts the task that tells the driver of the container's end. It holds the back end weakly.
pub(super) fn watch(inner: &Arc<Inner>, container: Arc<Container>, shim: Arc<Shim>) {
    let weak = Arc::downgrade(inner);
    *container.shim.lock() = Some(shim.clone());
    tokio::spawn(async move {
        await_end(Pidfd(shim)).await;
        let group = weak.upgrade().and_then(|inner| inner.group(&container));
        if let Some(group) = group.filter(|_| !container.directory.exit().exists()) {
            await_empty(group).await;
        }
        *container.shim.lock() = None;
        driver::refresh_until_known(weak, container).await;
    });
}

/// A process that is stuck in the kernel outlives its killed shim. Its container has not ended,
/// because it still holds volumes and devices.
async fn await_empty(group: Group) {
    let mut pause = Duration::from_millis(CGROUP_REMOVE_PAUSE_MILLIS);
    let theirs = group.clone();
    // After a panic, whoever stops the container kills again.
    let _ = tokio::task::spawn_blocking(move || theirs.kill()).await;
    while !group.members().is_empty() {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(Duration::from_secs(SETTLE_PAUSE_SECONDS));
    }
}

async fn await_end(pidfd: Pidfd) {
    // SAFETY: the shim's handle is never replaced, and the `Arc` inside keeps it open as long as it
    // is registered.
    let registered = unsafe { AsyncFd::register_with_interest(pidfd, Interest::READABLE) };
    match registered {
        Ok(registered) => {
            // A pidfd stays readable; an error means that the reactor is gone, and with it this
            // process.
            let _ = registered.readable().await;
            reap(registered.get_ref());
        }
        Err(refused) => tracing::warn!(error = %refused, "a shim cannot be waited for"),
    }
}

/// The parent of a shim is the first process of the node. In a container image this is the agent
/// itself, so it has to reap the shim.
fn reap(pidfd: &Pidfd) {
    let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG;
    // An error means that it is somebody else's child.
    let _ = waitid(Id::PIDFd(pidfd.as_fd()), flags);
}

/// Whether the process behind a pidfd has ended.
pub(super) fn has_ended(pidfd: &OwnedFd) -> bool {
    let mut entry = libc::pollfd {
        fd: pidfd.as_raw_fd(),
        events: libc::POLLIN,
        revents: 0,
    };
    // SAFETY: one entry, which outlives the call.
    unsafe { libc::poll(&raw mut entry, 1, 0) == 1 }
}
