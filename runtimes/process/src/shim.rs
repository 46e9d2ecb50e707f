//! The supervisor of one container, in a process of its own.
//!
//! It is single-threaded and does little, so that it stays small and outlives upgrades of the
//! agent: it forks the program into its namespaces, copies its output to the log, forwards TERM,
//! kills on demand, and records the end. It is controlled by signals alone: TERM is passed on to
//! the program, USR1 kills everything in the container.
//!
//! Its verbs are `zygote DIRECTORY`, `run DIRECTORY`, `exec DIRECTORY REQUEST`,
//! `pod DIRECTORY NAMESPACE...`, `users DIRECTORY` and `probe DIRECTORY`.

use nix::sys::signal::{SigHandler, Signal, signal};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::layout::SandboxDirectory;
use crate::plan::StartFailure;

mod child;
mod container;
mod exec;
mod execute;
mod family;
mod guests;
mod hooks;
mod host;
mod mounts;
mod namespaces;
pub(crate) mod orders;
mod pod;
mod probe;
mod reaper;
mod run;
mod streams;
mod supervise;
mod users;
mod warnings;
mod zygote;

/// Exit code of a helper whose command line or files make no sense.
const USAGE: u8 = 64;

/// The hidden subcommand's entry point; `args` is what follows it on the command line. Must be
/// called before the process has a second thread, because it forks and changes namespaces.
pub fn shim_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    // An agent that has gone must not take its shims along when they write to it. Rust's own start
    // does the same, but a caller may come here before it.
    // SAFETY: ignoring a signal runs no code of ours.
    let _ = unsafe { signal(Signal::SIGPIPE, SigHandler::SigIgn) };
    match args
        .iter()
        .map(|arg| arg.to_str().unwrap_or_default())
        .collect::<Vec<_>>()
        .as_slice()
    {
        ["zygote", _sandboxes] => zygote::serve(),
        // From an agent of an earlier version, whose program has been replaced.
        ["run", directory] => run::run(PathBuf::from(directory)),
        ["exec", directory, request] => {
            exec::exec(PathBuf::from(directory), PathBuf::from(request))
        }
        ["pod", directory, joined @ ..] => exit_code(pod::start(&sandbox(directory), joined)),
        ["users", directory] => exit_code(users::make(&sandbox(directory))),
        ["probe", directory] => probe::probe(Path::new(directory)),
        _ => {
            eprintln!("this subcommand is started by the agent's process runtime only");
            ExitCode::from(USAGE)
        }
    }
}

fn sandbox(directory: &str) -> SandboxDirectory {
    SandboxDirectory::new(PathBuf::from(directory))
}

fn exit_code(outcome: Result<(), StartFailure>) -> ExitCode {
    match outcome {
        Ok(()) => return ExitCode::SUCCESS,
        Err(StartFailure::Preparation { message }) => eprintln!("{message}"),
        Err(other) => eprintln!("{other:?}"),
    }
    ExitCode::FAILURE
}
