//! `run`: from the agent's child to a detached supervisor of a running program.

use jiff::Timestamp;
use nix::errno::Errno;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::unistd::{ForkResult, Pid, fork, setsid};
use pontoon_runtime::{Exit, ExitReason};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::ExitCode;

use super::become_program;
use super::mounts;
use super::seal;
use super::streams::{ProgramEnds, ShimEnds};
use super::supervise::Supervisor;
use super::warnings;
use crate::layout::{self, ContainerDirectory, Durability};
use crate::plan::{FirstProcess, LaunchPlan, ProcessIdentity, Report, StartFailure, StartedRecord};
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
        seal::seal()?;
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
            report(&Report::Failed(failure));
            return ExitCode::SUCCESS;
        }
    };
    record_exit(directory, &exit);
    drop(lock);
    ExitCode::SUCCESS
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
    let failed =
        |what: &'static str| move |error: io::Error| StartFailure::preparation(what, error);
    let mut ends = ShimEnds::open(&plan.spec).map_err(failed("log"))?;
    let program_ends = ends.program_ends(&plan.spec).map_err(failed("streams"))?;
    let (failures, failure_sink) =
        nix::unistd::pipe2(nix::fcntl::OFlag::O_CLOEXEC).map_err(|e| failed("pipe")(e.into()))?;
    // Blocked before the fork, so that no death goes unnoticed; the program unblocks them again.
    let mask = SigSet::from_iter([Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGUSR1]);
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&mask), None)
        .map_err(|e| failed("signals")(e.into()))?;
    let shim = nix::unistd::getpid();
    choose_pid_namespace(plan).map_err(failed("pid namespace"))?;
    // SAFETY: the process has one thread, so the child may do anything.
    match unsafe { fork() }.map_err(|e| failed("fork")(e.into()))? {
        ForkResult::Child => {
            drop(failures);
            let failure = program(directory, plan, program_ends, shim, &failure_sink);
            tell(
                &failure_sink,
                &serde_json::to_vec(&failure).unwrap_or_default(),
            );
            std::process::exit(1)
        }
        ForkResult::Parent { child } => {
            drop((program_ends, failure_sink));
            let birth = await_execution(failures, child)?;
            ends.welcome_guests(&directory.attach(), plan.spec.stdin_once)
                .map_err(failed("attach"))?;
            let started_at = Timestamp::now();
            // A program that has ended already has left its record in /proc, because it is not
            // reaped yet.
            let program = ProcessIdentity::of(birth.pid).map_err(failed("program"))?;
            let started = StartedRecord {
                program,
                started_at,
                warnings: warnings::unheeded(plan, birth.pid),
            };
            layout::write_record(&directory.started(), &started, Durability::UntilReboot)
                .map_err(failed("started.json"))?;
            let supervisor = Supervisor::new(child, birth.mounts, ends, mask, plan)
                .map_err(failed("signals"))?;
            Ok((supervisor, started))
        }
    }
}

/// Children are forked into a namespace that has another first process than the shim.
fn choose_pid_namespace(plan: &LaunchPlan) -> io::Result<()> {
    match &plan.first_process {
        FirstProcess::Program if plan.isolation.pid => unshare(CloneFlags::CLONE_NEWPID)?,
        FirstProcess::Pod(first) if plan.isolation.pid => {
            let namespace = File::open(format!("/proc/{}/ns/pid", first.pid))?;
            // Asked after opening: if it lives now, the namespace is its own.
            if !procfs::is_alive(first.pid, first.start) {
                let gone = "the pod's first process has ended";
                return Err(io::Error::new(io::ErrorKind::NotFound, gone));
            }
            setns(namespace, CloneFlags::CLONE_NEWPID)?;
        }
        _ => {}
    }
    Ok(())
}

/// What the shim learns of the program before it is executed.
struct Birth {
    /// Its number on the node.
    pid: i32,
    /// The number of its mount namespace.
    mounts: u64,
}

impl Birth {
    /// Of this process.
    fn own() -> io::Result<Self> {
        Ok(Self {
            pid: procfs::own_pid()?,
            mounts: procfs::mounts_of("self")?,
        })
    }

    fn to_bytes(&self) -> [u8; 12] {
        let mut bytes = [0; 12];
        bytes[..4].copy_from_slice(&self.pid.to_ne_bytes());
        bytes[4..].copy_from_slice(&self.mounts.to_ne_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8; 12]) -> Self {
        let [a, b, c, d, mounts @ ..] = *bytes;
        Self {
            pid: i32::from_ne_bytes([a, b, c, d]),
            mounts: u64::from_ne_bytes(mounts),
        }
    }
}

/// Tells who this process is, then becomes the program; returns only when that fails.
fn program(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    ends: ProgramEnds,
    shim: Pid,
    sink: &OwnedFd,
) -> StartFailure {
    let shared = match mounts::shared(plan) {
        Ok(shared) => shared,
        Err(failure) => {
            // The shim reads a failure behind the birth.
            tell(sink, &Birth { pid: 0, mounts: 0 }.to_bytes());
            return failure;
        }
    };
    if plan.isolation.mount
        && let Err(errno) = mounts::part()
    {
        return StartFailure::preparation("mount namespace", errno.desc());
    }
    match Birth::own() {
        Ok(birth) => tell(sink, &birth.to_bytes()),
        Err(error) => return StartFailure::preparation("/proc", error),
    }
    match become_program::become_program(directory, plan, ends, shim, shared) {
        Ok(never) => match never {},
        Err(failure) => failure,
    }
}

fn tell(sink: &OwnedFd, bytes: &[u8]) {
    // Far below a pipe's capacity, so one write takes it all; a shim that is gone cannot be told
    // anything.
    let _ = nix::unistd::write(sink, bytes);
}

/// Reads who the program is and, when the pipe did not close by execution, its failure.
fn await_execution(failures: OwnedFd, child: Pid) -> Result<Birth, StartFailure> {
    let mut message = Vec::new();
    File::from(failures)
        .read_to_end(&mut message)
        .map_err(|e| StartFailure::preparation("pipe", e))?;
    let failure = match message.split_first_chunk() {
        Some((birth, [])) => return Ok(Birth::from_bytes(birth)),
        Some((_, failure)) => serde_json::from_slice(failure).ok(),
        None => serde_json::from_slice(&message).ok(),
    };
    while nix::sys::wait::waitpid(child, None) == Err(Errno::EINTR) {}
    Err(failure
        .unwrap_or_else(|| StartFailure::preparation("program", "ended before it was executed")))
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
    if let Ok(mut line) = serde_json::to_vec(report) {
        line.push(b'\n');
        let mut stdout = io::stdout();
        // An agent that died while it waited finds the same in the directory.
        let _ = stdout.write_all(&line).and_then(|()| stdout.flush());
    }
}

/// Lets the agent see the end of the report.
fn close_report() {
    if let Ok(null) = File::options().write(true).open("/dev/null") {
        let _ = nix::unistd::dup2_stdout(&null);
    }
}
