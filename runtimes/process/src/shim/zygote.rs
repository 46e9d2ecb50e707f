//! `zygote`: the process that shims are forked from.
//!
//! A process that is executed has its own copy of every page that the loader relocates, which is most
//! of a shim's memory. Forks share those pages, and need no loader.
//!
//! Its standard input is a socket. Each message is the directory of a container, and comes with the
//! pipe for the shim's report. It ends when the agent does.

use nix::errno::Errno;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::unistd::{ForkResult, dup2_stderr, dup2_stdin, dup2_stdout, fork, setsid};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use super::run;
use crate::descriptors;
use crate::layout::ContainerDirectory;
use crate::plan::Report;

/// Returns in the zygote when the agent has gone, and in each of its forks.
pub(super) fn serve() -> ExitCode {
    // Where this fails, the shim of an image tries again and reports why.
    let _ = pontoon_runtime::seal::seal();
    // Ctrl-C at the agent's terminal must not reach a start that is under way.
    let _ = setsid();
    let _ = nix::sys::prctl::set_name(c"pontoon-zygote");
    let _ = std::env::set_current_dir("/");
    // SAFETY: runs no code of ours. The kernel then reaps the children.
    let _ = unsafe { signal(Signal::SIGCHLD, SigHandler::SigIgn) };
    let mut path = [0; nix::libc::PATH_MAX as usize];
    loop {
        let (length, report) = match descriptors::receive(io::stdin(), &mut path) {
            Ok((length, Some(report))) => (length, report),
            Err(Errno::EINTR) => continue,
            Ok((_, None)) | Err(_) => return ExitCode::SUCCESS,
        };
        let directory = PathBuf::from(OsStr::from_bytes(&path[..length]));
        // SAFETY: the process has one thread, so the child may do anything.
        let (error, is_fork) = match unsafe { fork() } {
            Ok(ForkResult::Parent { .. }) => continue,
            Ok(ForkResult::Child) => match leave(&directory, &report) {
                Ok(()) => {
                    drop(report);
                    return run::run(directory);
                }
                Err(error) => (error, true),
            },
            Err(errno) => (errno.into(), false),
        };
        run::report_to(File::from(report), &Report::Unable(error.to_string()));
        if is_fork {
            return ExitCode::FAILURE;
        }
    }
}

/// Gives a fork the streams and signals of a shim.
fn leave(directory: &Path, report: &OwnedFd) -> io::Result<()> {
    // SAFETY: runs no code of ours.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }?;
    let log = ContainerDirectory::new(directory.to_owned()).shim_log();
    dup2_stdin(File::open("/dev/null")?)?;
    dup2_stdout(report)?;
    dup2_stderr(File::options().create(true).append(true).open(log)?)?;
    Ok(())
}
