//! The first process of a pid namespace. It reaps, and it has no right to anything.
//!
//! Programs of the container see it as process 1. One that may trace others can take it over. So it
//! has an empty root, the namespaces of the pod, no capability, nobody's uid, and only the system
//! calls that it needs.

#![allow(unsafe_code)] // fork, _exit and close_range. Each site says why it is sound.

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::stat::Mode;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{
    ForkResult, Gid, Pid, Uid, dup2_stdin, dup2_stdout, fork, pipe2, pivot_root, setgroups,
    setresgid, setresuid, setsid,
};
use pontoon_runtime::oci::seccomp;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use crate::layout::{self, ContainerDirectory, SandboxDirectory};

/// The uid and gid of nobody.
const NOBODY: u32 = 65534;

/// The first process of a container's pid namespace. Dropping it ends all processes there.
#[derive(Debug)]
pub(super) struct Init {
    process: Pid,
    /// Ours as long as this process lives; its end is the end of the other one.
    _lifeline: OwnedFd,
}

impl Init {
    /// Starts it and leaves a link to its namespace in the container's directory.
    pub(super) fn start(directory: &ContainerDirectory, joined: &[PathBuf]) -> io::Result<Self> {
        let (theirs, ours) = pipe2(OFlag::O_CLOEXEC)?;
        let process = start(Some(theirs), directory.path(), joined)?;
        let started = Self {
            process,
            _lifeline: ours,
        };
        link(process, &directory.pid())?;
        Ok(started)
    }
}

impl Drop for Init {
    fn drop(&mut self) {
        // It is our child and not reaped yet, so the number is its own.
        let _ = kill(self.process, Signal::SIGKILL);
        // Returns when the kernel has ended the whole namespace.
        while waitpid(self.process, None) == Err(Errno::EINTR) {}
    }
}

fn link(process: Pid, path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    std::os::unix::fs::symlink(format!("/proc/{process}/ns/pid"), path)
}

/// `init.json`: the first process of a pod whose containers share one pid namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PodInit {
    pub pid: i32,
    /// When it was started, in clock ticks since the boot: field 22 of proc_pid_stat(5).
    pub start: u64,
}

impl PodInit {
    /// Whether it is still this very process.
    pub(crate) fn is_alive(&self) -> bool {
        start_of(self.pid) == Some(self.start)
    }

    /// Ends it and all processes of the pod.
    pub(crate) fn end(&self) {
        if self.is_alive() {
            // It may end by itself before the signal arrives.
            let _ = kill(Pid::from_raw(self.pid), Signal::SIGKILL);
        }
    }
}

/// When a process was started; `None` for one that is not there or has ended.
fn start_of(pid: i32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may hold anything, so fields are counted behind it.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    if state == "Z" || state == "X" {
        return None;
    }
    fields.nth(18)?.parse().ok()
}

/// Starts the first process of a pod, which outlives the agent.
pub(super) fn for_pod(sandbox: &SandboxDirectory, joined: &[PathBuf]) -> io::Result<()> {
    setsid()?;
    let process = start(None, sandbox.path(), joined)?;
    link(process, &sandbox.pid())?;
    let pid = process.as_raw();
    let start = start_of(pid).ok_or_else(|| io::Error::other("it has ended at once"))?;
    layout::write_record(&sandbox.init(), &PodInit { pid, start })
}

/// Forks into a pid namespace of its own. Returns once the process there has given up all rights.
fn start(lifeline: Option<OwnedFd>, place: &Path, joined: &[PathBuf]) -> io::Result<Pid> {
    let joined = joined
        .iter()
        .map(|path| open(path, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty()))
        .collect::<Result<Vec<_>, _>>()?;
    let (told, tell) = pipe2(OFlag::O_CLOEXEC)?;
    unshare(CloneFlags::CLONE_NEWPID)?;
    // SAFETY: this process has one thread, so the child may do all that the parent may.
    match unsafe { fork() }? {
        ForkResult::Parent { child } => {
            drop(tell);
            let mut byte = [0];
            if nix::unistd::read(&told, &mut byte) == Ok(1) {
                return Ok(child);
            }
            let _ = waitpid(child, None);
            let message = "the first process of the pid namespace cannot give up its rights";
            Err(io::Error::other(message))
        }
        ForkResult::Child => {
            let told = io::stdout();
            let outcome = joined
                .iter()
                .try_for_each(|namespace| setns(namespace, CloneFlags::empty()))
                .and_then(|()| keep_only(lifeline.as_ref(), &tell))
                .and_then(|()| give_up_rights(place))
                .and_then(|()| deaths());
            if let Ok(deaths) = outcome
                && seccomp::confine_reaper().is_ok()
                && nix::unistd::write(&told, b"\n").is_ok()
            {
                reap(&deaths, lifeline.is_some());
            }
            // SAFETY: ends this process without running what the parent has registered for its end.
            unsafe { libc::_exit(1) }
        }
    }
}

/// Moves the lifeline to descriptor 0 and the other pipe to 1, and closes everything else: an open
/// end of a pipe or a lock would keep somebody waiting.
fn keep_only(lifeline: Option<&OwnedFd>, tell: &OwnedFd) -> Result<(), Errno> {
    if let Some(lifeline) = lifeline {
        dup2_stdin(lifeline)?;
    }
    dup2_stdout(tell)?;
    // SAFETY: this process uses none of them from here on, and ends without dropping their owners.
    Errno::result(unsafe { libc::close_range(2, libc::c_uint::MAX, 0) }).map(drop)
}

fn give_up_rights(place: &Path) -> Result<(), Errno> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    let none: Option<&str> = None;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
    let flags = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("tmpfs"), place, Some("tmpfs"), flags, Some("size=4k"))?;
    nix::unistd::chdir(place)?;
    pivot_root(".", ".")?;
    umount2(".", MntFlags::MNT_DETACH)?;
    nix::unistd::chdir("/")?;
    prctl::set_name(c"pontoon-init")?;
    setgroups(&[])?;
    let (uid, gid) = (Uid::from_raw(NOBODY), Gid::from_raw(NOBODY));
    setresgid(gid, gid, gid)?;
    setresuid(uid, uid, uid)?;
    prctl::set_no_new_privs()?;
    prctl::set_dumpable(false)
}

/// Readable when a child has ended.
fn deaths() -> Result<SignalFd, Errno> {
    let mask = SigSet::from(Signal::SIGCHLD);
    mask.thread_block()?;
    SignalFd::with_flags(&mask, SfdFlags::SFD_NONBLOCK)
}

/// Reaps what the programs leave behind, until the lifeline ends. It cannot get more memory.
fn reap(signals: &SignalFd, has_lifeline: bool) {
    // SAFETY: `keep_only` has left descriptor 0 open, and nothing closes it.
    let lifeline = unsafe { BorrowedFd::borrow_raw(0) };
    loop {
        while !matches!(
            waitpid(None, Some(WaitPidFlag::WNOHANG)),
            Ok(WaitStatus::StillAlive) | Err(_)
        ) {}
        let mut fds = [signals.as_fd(), lifeline].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        // An interruption only means to look again.
        let _ = poll(&mut fds[..=usize::from(has_lifeline)], PollTimeout::NONE);
        if has_lifeline && fds[1].any().unwrap_or(false) {
            return;
        }
        while let Ok(Some(_)) = signals.read_signal() {}
    }
}
