//! A parent for an exec probe inside its container, once the container's program collects zombies.
//!
//! The kernel gives an orphan only to a subreaper in the same pid namespace, so `exec` cannot adopt
//! it. The reaper has the probe's user and root, no capability, and the system calls of `pod`.

use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, close, fork, getpid, setsid};
use pontoon_runtime::internal::PROBE_VARIABLE;
use pontoon_runtime::oci::capabilities::CapabilitySet;
use pontoon_runtime::oci::seccomp;
use std::os::fd::{AsFd, AsRawFd};

use super::child::Link;
use crate::limits::ZOMBIES_TOLERATED_COUNT;
use crate::plan::{ExecRequest, ProcessIdentity, StartFailure, Step};
use crate::{procfs, syscall};

/// Whether a command is a probe beside a program that does not wait for orphans.
pub(super) fn is_needed(request: &ExecRequest, program: &ProcessIdentity) -> bool {
    let zombies = || {
        procfs::children(program.pid)
            .into_iter()
            .filter(|it| it.state == 'Z')
    };
    request.env.iter().any(|(name, _)| name == PROBE_VARIABLE)
        // The numbers of another pid namespace's /proc would name other processes here.
        && procfs::own_pid().ok() == Some(getpid().as_raw())
        && zombies().count() >= ZOMBIES_TOLERATED_COUNT
}

/// Makes this process the reaper. It succeeds only in the child, which leads a session.
pub(super) fn interpose(link: &Link) -> Result<(), StartFailure> {
    prctl::set_child_subreaper(true).step("subreaper")?;
    prctl::set_dumpable(false).step("dumpable")?;
    SigSet::all().thread_block().step("signals")?;
    syscall::close_others(3, link.as_fd()).step("descriptors")?;
    // SAFETY: the process has one thread, so the child may do anything.
    let forked = unsafe { fork() }.step("fork")?;
    let ForkResult::Parent { child } = forked else {
        return setsid().map(drop).step("session");
    };
    syscall::keep_capabilities(CapabilitySet::NONE).step("rights")?;
    prctl::set_no_new_privs().step("rights")?;
    prctl::set_pdeathsig(Signal::SIGKILL).step("parent")?;
    prctl::set_name(c"pontoon-reaper").step("name")?;
    seccomp::confine_reaper().step("seccomp")?;
    close(link.as_fd().as_raw_fd()).step("socket")?;
    syscall::exit(reap_all(child))
}

/// Returns the probe's exit code when no child is left.
fn reap_all(probe: Pid) -> i32 {
    let mut result = None;
    loop {
        let (pid, code) = match waitpid(None, None) {
            Ok(WaitStatus::Exited(pid, code)) => (pid, code),
            Ok(WaitStatus::Signaled(pid, signal, _)) => (pid, 128 + signal as i32),
            // nix answers EINVAL for a child that a real-time signal has killed.
            Ok(_) | Err(Errno::EINTR | Errno::EINVAL) => continue,
            Err(_) => return result.unwrap_or(1),
        };
        if pid == probe && result.is_none() {
            result = Some(code);
            // The end of the output has the other children killed, so it must not come earlier.
            let _ = close(nix::libc::STDOUT_FILENO);
            let _ = close(nix::libc::STDERR_FILENO);
        }
    }
}

/// Kills a reaper's children from outside the container. It then adopts theirs.
pub(super) fn kill_children(reaper: Pid) {
    for child in procfs::children(reaper.as_raw()) {
        // Asked after opening: the handle is then that of this very process.
        if let Ok(handle) = syscall::pidfd_open(child.pid)
            && procfs::is_alive(child.pid, child.start)
        {
            // It may end by itself first.
            let _ = syscall::pidfd_send_signal(handle.as_fd(), Signal::SIGKILL);
        }
    }
}
