//! What runs below this process, and how it is ended.

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::os::fd::{AsFd, OwnedFd};

use crate::limits::KILL_WAIT_MILLIS;
use crate::{procfs, syscall};

/// Kills every child of this process. Their own children become children of a subreaper in turn, so
/// a caller who wants all of them gone repeats this after each death. False when the mounted
/// `/proc` belongs to another pid namespace: its numbers mean other processes here, so nobody is
/// killed.
pub(super) fn kill_children() -> bool {
    let own = nix::unistd::getpid().as_raw();
    if procfs::own_pid().ok() != Some(own) {
        return false;
    }
    for child in procfs::all().filter(|process| process.parent == own) {
        // It is not reaped yet, so the number is still its own.
        let _ = kill(Pid::from_raw(child.pid), Signal::SIGKILL);
    }
    true
}

/// Kills every process with this mount namespace, and waits for their ends. False when there was
/// none. The namespace must be open: the kernel gives the number of an ended one to the next.
pub(super) fn kill_with_mounts(namespace: &OwnedFd) -> bool {
    let Ok(mounts) = nix::sys::stat::fstat(namespace).map(|it| it.st_ino) else {
        return false;
    };
    let members = procfs::all().filter(|process| {
        process.state != 'Z' && procfs::mounts_of(process.pid).is_ok_and(|own| own == mounts)
    });
    let mut found = false;
    for member in members {
        let Ok(handle) = syscall::pidfd_open(member.pid) else {
            continue;
        };
        // Asked after opening: the handle is then that of this very process.
        if procfs::is_alive(member.pid, member.start) {
            found = true;
            let _ = syscall::pidfd_send_signal(handle.as_fd(), Signal::SIGKILL);
            let mut ended = [PollFd::new(handle.as_fd(), PollFlags::POLLIN)];
            let _ = poll(&mut ended, PollTimeout::from(KILL_WAIT_MILLIS));
        }
    }
    found
}
