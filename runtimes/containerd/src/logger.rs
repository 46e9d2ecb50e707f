//! The logger: a small process of ours beside containerd's shim, one for each container.
//!
//! It owns the log file, the first process of the container's pid namespace, and the socket to which
//! callers of `attach` connect. The shim starts it as a binary logger (containerd's
//! `runtime/v2/logging`): the ends of the output are descriptors 3 and 4, and it reports through
//! descriptor 5 that it is ready. So output survives the agent and containerd. A container with a
//! terminal or an open standard input has fifos instead. There the agent starts the logger, which
//! finds the same three things in place of its standard streams.
//!
//! A program that is the first of its pid namespace ignores signals that it does not handle. So ours
//! is the first, and also reaps what the programs of the container leave behind.
//!
//! Invariants:
//! * it holds the lock of the container's directory during its whole life;
//! * when it ends, for whatever reason, the pid namespace ends with all that runs in it;
//! * it has one thread.

#![allow(unsafe_code)] // Inherited descriptors. Each site says why it is sound.

use nix::libc;
use nix::unistd::{dup2_stderr, dup2_stdin, dup2_stdout};
use pontoon_runtime::seal::seal;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, FromRawFd, OwnedFd, RawFd};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

pub(crate) mod attached;
mod copy;
pub(crate) mod init;

use crate::layout::{self, ContainerDirectory, SandboxDirectory};

/// Exit code of a command line that makes no sense.
const USAGE: u8 = 64;

/// Says that the agent has started the logger.
pub(crate) const BY_AGENT: &str = "--by-agent";
/// Asks for the first process of a pod's pid namespace instead.
pub(crate) const POD_INIT: &str = "--pod-init";

/// `logger.json`: what the logger needs to know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoggerPlan {
    /// The log file.
    pub log_path: PathBuf,
    /// Whether the container has a pid namespace of its own.
    pub own_processes: bool,
    /// Namespaces that its first process joins, so that it has none of the node's.
    pub namespaces: Vec<PathBuf>,
    /// Whether output goes on after a stream has ended, until somebody says that it does not.
    pub until_told: bool,
}

/// The streams of a container.
#[derive(Debug)]
struct Ends {
    stdout: OwnedFd,
    stderr: OwnedFd,
    ready: File,
}

impl Ends {
    /// Takes descriptors 3, 4 and 5, which containerd's shim has opened.
    fn from_shim() -> io::Result<Self> {
        let take = |fd: RawFd| {
            // SAFETY: asks for the flags of a number; it need not be open.
            if unsafe { libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC) } < 0 {
                return Err(io::Error::last_os_error());
            }
            // SAFETY: it is open, and nothing in this process has taken it: this is its first step.
            Ok(unsafe { OwnedFd::from_raw_fd(fd) })
        };
        Ok(Self {
            stdout: take(3)?,
            stderr: take(4)?,
            ready: take(5)?.into(),
        })
    }

    /// Takes what the agent has put in place of the standard streams, and makes those empty.
    fn from_agent() -> io::Result<Self> {
        let ends = Self {
            stdout: io::stdin().as_fd().try_clone_to_owned()?,
            stderr: io::stdout().as_fd().try_clone_to_owned()?,
            ready: io::stderr().as_fd().try_clone_to_owned()?.into(),
        };
        let nothing = File::options().read(true).write(true).open("/dev/null")?;
        dup2_stdin(&nothing)?;
        dup2_stdout(&nothing)?;
        dup2_stderr(&nothing)?;
        Ok(ends)
    }
}

/// The hidden subcommand's entry point; `args` is what follows it on the command line. It must be
/// called before the process has a second thread, because it forks and changes namespaces.
pub fn log_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    let words: Vec<&str> = args.iter().filter_map(|arg| arg.to_str()).collect();
    let outcome = match words.as_slice() {
        [BY_AGENT, directory] => run(Path::new(directory), Ends::from_agent),
        [POD_INIT, directory, namespaces @ ..] => {
            let namespaces: Vec<PathBuf> = namespaces.iter().map(PathBuf::from).collect();
            let sandbox = SandboxDirectory::new(PathBuf::from(directory));
            seal().and_then(|()| init::for_pod(&sandbox, &namespaces))
        }
        [directory] if Path::new(directory).is_absolute() => {
            run(Path::new(directory), Ends::from_shim)
        }
        _ => {
            eprintln!("this subcommand is started by containerd and the agent only");
            return ExitCode::from(USAGE);
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(directory: &Path, take_ends: fn() -> io::Result<Ends>) -> io::Result<()> {
    let directory = ContainerDirectory::new(directory.to_owned());
    // Before the ends are taken, because this program begins anew.
    let ends = seal().and_then(|()| take_ends());
    let outcome = ends.and_then(|ends| supervise(&directory, ends));
    if let Err(error) = &outcome {
        // The agent finds it when the start fails for want of what this process should have made.
        let _ = std::fs::write(complaint(&directory), error.to_string());
    }
    outcome
}

/// Where the logger says why it could not work.
pub(crate) fn complaint(directory: &ContainerDirectory) -> PathBuf {
    directory.path().join("logger.failed")
}

fn supervise(directory: &ContainerDirectory, ends: Ends) -> io::Result<()> {
    let plan: LoggerPlan = layout::read_record(&directory.logger())?
        .ok_or_else(|| io::Error::other("the container's directory has no logger.json"))?;
    let lock = layout::open_lock(&directory.lock())?;
    lock.try_lock()
        .map_err(|error| io::Error::other(format!("another logger has this container: {error}")))?;
    let Ends {
        stdout,
        stderr,
        mut ready,
    } = ends;
    let init = match plan.own_processes {
        true => Some(init::Init::start(directory, &plan.namespaces)?),
        false => None,
    };
    let mut copier = copy::Copier::open(directory, &plan, [stdout, stderr])?;
    // Whoever waits sees the byte, or the end when this process could not get here.
    ready.write_all(b"\n")?;
    drop(ready);
    copier.run_to_end();
    drop(init);
    drop(lock);
    Ok(())
}
