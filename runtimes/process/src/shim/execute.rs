//! The first and the last steps of every program, of an image or of the node.

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::sys::stat::{Mode, SFlag, fstat};
use nix::unistd::{AccessFlags, Uid, faccessat};
use oci_spec::runtime::{LinuxSeccomp, Process};
use pontoon_runtime::internal::ulimits;
use pontoon_runtime::{TerminalSize, oci};
use std::convert::Infallible;
use std::ffi::CString;
use std::fs;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::child::Link;
use crate::plan::{LaunchPlan, StartFailure, Step};
use crate::{seccomp, syscall};

/// The size of a terminal to which nobody has attached.
pub(super) const UNSIZED: TerminalSize = TerminalSize {
    columns: 0,
    rows: 0,
};

/// Joins the container's control groups, and takes its OOM score, its ulimits and the usual umask.
pub(super) fn join_container(plan: &LaunchPlan) -> Result<(), StartFailure> {
    for procs in &plan.cgroups.procs {
        fs::write(procs, "0").step(procs.display())?;
    }
    // The agent's own score protects the agent, so the program must not keep it. Some agents lack
    // the capability to lower a score; the program then runs without it.
    let score = plan.spec.oom_score_adj.to_string();
    let _ = fs::write("/proc/self/oom_score_adj", score);
    // The agent's own may be tighter. Paths that are made for volumes get it too.
    nix::sys::stat::umask(Mode::from_bits_truncate(0o022));
    match plan.image {
        Some(_) => ulimits::prepare(&plan.options.ulimits).step("ulimits"),
        None => ulimits::set(&plan.options.ulimits).step("ulimits"),
    }
}

/// Makes a user the owner of the standard streams. A program that opens /dev/stdout opens the pipe
/// behind it again, and the kernel then checks the owner.
pub(super) fn own_streams(uid: u32) {
    let (stdin, stdout, stderr) = (io::stdin(), io::stdout(), io::stderr());
    for stream in [stdin.as_fd(), stdout.as_fd(), stderr.as_fd()] {
        let kind = fstat(stream).map(|found| found.st_mode & SFlag::S_IFMT.bits());
        if kind == Ok(SFlag::S_IFIFO.bits()) {
            // A user namespace that lacks this user refuses it. Then /dev/stdout cannot be opened.
            let _ = nix::unistd::fchown(stream, Some(Uid::from_raw(uid)), None);
        }
    }
}

/// What is executed.
#[derive(Clone, Debug)]
pub(super) struct Program {
    pub args: Vec<String>,
    /// `NAME=VALUE`.
    pub env: Vec<String>,
    pub terminal: Option<TerminalSize>,
    pub seccomp: Option<LinuxSeccomp>,
}

impl Program {
    pub(super) fn of(process: &Process, seccomp: Option<LinuxSeccomp>) -> Self {
        let length = |cells: u64| u16::try_from(cells).unwrap_or(u16::MAX);
        let size = process.console_size().map_or(UNSIZED, |size| TerminalSize {
            columns: length(size.width()),
            rows: length(size.height()),
        });
        Self {
            args: process.args().clone().unwrap_or_default(),
            env: process.env().clone().unwrap_or_default(),
            terminal: (process.terminal() == Some(true)).then_some(size),
            seccomp,
        }
    }

    /// Executes it. The caller leads a session and has the program's user, rights and directory.
    pub(super) fn execute(&self, link: &Link) -> Result<Infallible, StartFailure> {
        die_with_parent(link).step("parent")?;
        // Not only at the execution: the path of a program can lead through /proc/self/fd
        // (CVE-2024-21626).
        syscall::close_others(3, link.as_fd()).step("descriptors")?;
        if let Some(size) = self.terminal {
            let master = take_terminal(size).step("terminal")?;
            link.send_terminal(&master).step("terminal")?;
        }
        let name = self.args.first().map(String::as_str).unwrap_or_default();
        let path = find(name, &self.env)?;
        let (argv, envp) = (c_strings(&self.args)?, c_strings(&self.env)?);
        let c_path = CString::new(path.as_os_str().as_bytes()).step(name)?;
        reset_signals().step("signals")?;
        // Last, so that a profile must permit only what the program itself needs.
        self.seccomp.as_ref().map(seccomp::install).transpose()?;
        let Err(errno) = nix::unistd::execve(&c_path, &argv, &envp);
        let why = match errno {
            Errno::ENOENT => "its interpreter does not exist",
            Errno::ENOEXEC => "neither a program for this machine nor a script with #!",
            errno => errno.desc(),
        };
        Err(StartFailure::CannotRun {
            command: name.to_owned(),
            message: format!("{}: {why}", path.display()),
        })
    }
}

/// After the change of user, which would undo it.
fn die_with_parent(link: &Link) -> Result<(), Errno> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    // A parent that has died before sends nothing, but its end of the socket is closed.
    let mut closed = [PollFd::new(link.as_fd(), PollFlags::empty())];
    match poll(&mut closed, PollTimeout::ZERO)? {
        0 => Ok(()),
        _ => Err(Errno::ESRCH),
    }
}

/// Makes a terminal in the container's /dev/pts the standard streams, and returns its master.
///
/// The container may have replaced /dev/ptmx. So it is opened with the container's own rights, and
/// the other end comes from the master and not from a path (CVE-2025-52565).
fn take_terminal(size: TerminalSize) -> Result<OwnedFd, Errno> {
    let flags = OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    let master = nix::fcntl::open("/dev/ptmx", flags, Mode::empty())?;
    let slave = syscall::open_terminal(master.as_fd())?;
    syscall::set_terminal_size(master.as_fd(), size.columns, size.rows)?;
    nix::unistd::dup2_stdin(&slave)?;
    nix::unistd::dup2_stdout(&slave)?;
    nix::unistd::dup2_stderr(&slave)?;
    syscall::take_terminal()?;
    Ok(master)
}

/// Gives every signal its default effect. Otherwise the program would inherit the signals that the
/// agent's parent ignores (nohup does this), that Rust ignores, and that the shim blocks.
fn reset_signals() -> Result<(), Errno> {
    let fixed = [Signal::SIGKILL as i32, Signal::SIGSTOP as i32];
    let mut signals = (1..=nix::libc::SIGRTMAX()).filter(|signal| !fixed.contains(signal));
    signals.try_for_each(syscall::reset_signal)?;
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::empty()), None)
}

/// Finds a program as a shell does: by its path, or in each directory of PATH.
fn find(name: &str, env: &[String]) -> Result<PathBuf, StartFailure> {
    let not_found = |message: String| StartFailure::CommandNotFound {
        command: name.to_owned(),
        message,
    };
    if name.is_empty() {
        return Err(not_found(
            "the container names no command, and its image has none of its own".to_owned(),
        ));
    }
    if name.contains('/') {
        return judge(Path::new(name)).unwrap_or_else(|| Err(not_found("no such file".to_owned())));
    }
    let path = env.iter().find_map(|entry| entry.strip_prefix("PATH="));
    let path = path.unwrap_or(oci::PATH);
    let candidates = path
        .split(':')
        .map(|directory| Path::new(directory).join(name));
    let mut refused = None;
    for verdict in candidates.filter_map(|candidate| judge(&candidate)) {
        match verdict {
            Ok(found) => return Ok(found),
            Err(failure) => refused = Some(failure),
        }
    }
    Err(refused.unwrap_or_else(|| not_found(format!("not in any directory of PATH ({path})"))))
}

/// `None` when there is no such file.
fn judge(path: &Path) -> Option<Result<PathBuf, StartFailure>> {
    let cannot = |message: &str| {
        let command = path.display().to_string();
        Some(Err(StartFailure::CannotRun {
            command,
            message: message.to_owned(),
        }))
    };
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => cannot("is a directory"),
        Ok(_) if faccessat(AT_FDCWD, path, AccessFlags::X_OK, AtFlags::AT_EACCESS).is_ok() => {
            Some(Ok(path.to_owned()))
        }
        Ok(_) => cannot("permission denied"),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            cannot("permission denied")
        }
        Err(_) => None,
    }
}

fn c_strings(texts: &[String]) -> Result<Vec<CString>, StartFailure> {
    let convert = |text: &String| {
        CString::new(text.as_str()).step("a NUL byte in the command or environment")
    };
    texts.iter().map(convert).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_program_is_found_in_path_and_what_is_wrong_is_said() {
        let env = ["PATH=/nowhere:/bin".to_owned()];
        assert_eq!(find("sh", &env).unwrap(), PathBuf::from("/bin/sh"));
        assert!(matches!(
            find("no-such-program", &env),
            Err(StartFailure::CommandNotFound { .. })
        ));
        assert!(matches!(
            find("/bin/no-such-program", &env),
            Err(StartFailure::CommandNotFound { .. })
        ));
        assert!(matches!(
            find("/etc/passwd", &env),
            Err(StartFailure::CannotRun { .. })
        ));
        assert!(matches!(
            find("/etc", &env),
            Err(StartFailure::CannotRun { .. })
        ));
        assert!(matches!(
            find("", &env),
            Err(StartFailure::CommandNotFound { .. })
        ));
    }
}
