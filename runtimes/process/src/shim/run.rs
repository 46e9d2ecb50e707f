//! `run`: from a fork of the zygote to a detached supervisor of a running program.

use jiff::Timestamp;
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::unistd::{ForkResult, fork, setsid};
use pontoon_runtime::{Exit, ExitReason, Stage};
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use super::streams::ShimEnds;
use super::supervise::Supervisor;
use super::{child, container, hooks, host, warnings};
use crate::layout::{self, ContainerDirectory, Durability};
use crate::plan::{LaunchPlan, ProcessIdentity, Report, StartFailure, StartedRecord, Step};
use crate::{procfs, syscall};

/// Exit code of a container whose program never ran, as containerd gives it.
const NEVER_RAN: i32 = 128;

pub(super) fn run(directory: PathBuf) -> ExitCode {
    let directory = ContainerDirectory::new(directory);
    match detach(&directory) {
        Ok(Some(plan)) => supervise(&directory, plan),
        Ok(None) => ExitCode::SUCCESS,
        Err(error) => {
            report(&Report::Unable(error.to_string()));
            ExitCode::FAILURE
        }
    }
}

/// Leaves the agent's session and becomes nobody's child. `None` in the process that stays behind
/// to be reaped.
fn detach(directory: &ContainerDirectory) -> io::Result<Option<LaunchPlan>> {
    let plan: LaunchPlan =
        layout::read_record(&directory.plan())?.ok_or(io::ErrorKind::NotFound)?;
    if plan.image.is_some() {
        pontoon_runtime::seal::seal()?;
    }
    setsid()?;
    std::env::set_current_dir("/")?;
    if plan.shim_is_first() {
        // Takes effect for children: the process forked next is the new namespace's init.
        unshare(CloneFlags::CLONE_NEWPID)?;
    }
    // SAFETY: the process has one thread, so the child may do anything.
    match unsafe { fork() }? {
        ForkResult::Parent { .. } => Ok(None),
        ForkResult::Child => {
            if !plan.shim_is_first() {
                nix::sys::prctl::set_child_subreaper(true)?;
            }
            nix::sys::prctl::set_name(c"pontoon-shim")?;
            Ok(Some(plan))
        }
    }
}

fn supervise(directory: &ContainerDirectory, plan: LaunchPlan) -> ExitCode {
    let lock = match claim(directory) {
        Ok(Some(lock)) => lock,
        Ok(None) => {
            report(&Report::Exists);
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            report(&Report::Unable(error.to_string()));
            return ExitCode::FAILURE;
        }
    };
    let exit = match start(directory, &plan) {
        Ok((supervisor, started)) => {
            report(&Report::Started);
            close_report();
            supervisor.run_to_end(started.started_at)
        }
        Err(failure) => {
            let exit = never_ran(&failure);
            record_exit(directory, &exit);
            clean_up(directory, &plan);
            report(&Report::Failed(failure));
            return ExitCode::SUCCESS;
        }
    };
    record_exit(directory, &exit);
    clean_up(directory, &plan);
    drop(lock);
    ExitCode::SUCCESS
}

fn clean_up(directory: &ContainerDirectory, plan: &LaunchPlan) {
    if let Err(error) = hooks::run(directory, plan, Stage::Poststop, 0) {
        eprintln!("poststop hook: {error}");
    }
}

/// Takes the attempt, once and for all; `None` when another has it or had it.
fn claim(directory: &ContainerDirectory) -> io::Result<Option<File>> {
    let lock = layout::open_lock(&directory.lock())?;
    if !syscall::try_lock(&lock)? {
        return Ok(None);
    }
    layout::write_record(
        &directory.shim(),
        &ProcessIdentity::of(procfs::own_pid()?)?,
        Durability::UntilReboot,
    )?;
    match File::create_new(directory.begun()) {
        Ok(_) => Ok(Some(lock)),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(None),
        Err(error) => Err(error),
    }
}

/// Forks the program and waits until it has been executed.
fn start(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
) -> Result<(Supervisor, StartedRecord), StartFailure> {
    let mut ends = ShimEnds::open(&plan.spec).step("log")?;
    let streams = ends.program_ends(&plan.spec).step("streams")?;
    // Blocked before the fork, so that no death goes unnoticed; the program unblocks them again.
    let mask = SigSet::from_iter([Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGUSR1]);
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&mask), None).step("signals")?;
    let work = move |link: &child::Link| {
        streams.connect().step("streams")?;
        match &plan.image {
            Some(image) => container::start(directory, plan, image, link),
            None => host::start(directory, plan, link),
        }
    };
    let run_hooks = |stage, pid| hooks::run(directory, plan, stage, pid);
    let child = child::spawn_with(work, &|pid| {
        run_hooks(Stage::CreateRuntime, pid).step("createRuntime hook")
    })?;
    if let Some(master) = child.terminal {
        ends.keep_terminal(master, &plan.spec).step("terminal")?;
    }
    ends.welcome_guests(&directory.attach(), plan.spec.stdin_once)
        .step("attach")?;
    let mut started = StartedRecord {
        started_at: Timestamp::now(),
        // A program that has ended already has left its record in /proc, because it is not reaped
        // yet.
        program: ProcessIdentity::of(child.on_node).step("program")?,
        warnings: warnings::unheeded(plan, child.on_node),
    };
    if let Err(error) = run_hooks(Stage::Poststart, child.on_node) {
        started.warnings.push(format!("poststart hook: {error}"));
    }
    layout::write_record(&directory.started(), &started, Durability::UntilReboot)
        .step("started.json")?;
    let supervisor = Supervisor::new(child.pid, child.mounts, ends, mask, plan).step("signals")?;
    Ok((supervisor, started))
}

fn never_ran(failure: &StartFailure) -> Exit {
    let (reason, message) = match failure {
        StartFailure::CannotRun { command, message } => (
            ExitReason::ContainerCannotRun,
            format!("command {command:?} cannot run: {message}"),
        ),
        StartFailure::CommandNotFound { command, message } => (
            ExitReason::StartError,
            format!("command {command:?} not found: {message}"),
        ),
        StartFailure::Preparation { message } => (ExitReason::StartError, message.clone()),
    };
    Exit {
        exit_code: NEVER_RAN,
        signal: None,
        reason,
        message,
        started_at: None,
        finished_at: Timestamp::now(),
    }
}

fn record_exit(directory: &ContainerDirectory, exit: &Exit) {
    if let Err(error) = layout::write_record(&directory.exit(), exit, Durability::Synced) {
        // The next agent then reports an unknown end, which is the truth as far as the disk knows
        // it.
        eprintln!("exit record {}: {error}", directory.exit().display());
    }
}

fn report(report: &Report) {
    report_to(io::stdout(), report);
}

pub(super) fn report_to(mut pipe: impl Write, report: &Report) {
    if let Ok(mut line) = serde_json::to_vec(report) {
        line.push(b'\n');
        // An agent that died while it waited finds the same in the directory.
        let _ = pipe.write_all(&line).and_then(|()| pipe.flush());
    }
}

/// Lets the agent see the end of the report.
fn close_report() {
    if let Ok(null) = File::options().write(true).open("/dev/null") {
        let _ = nix::unistd::dup2_stdout(&null);
    }
}
