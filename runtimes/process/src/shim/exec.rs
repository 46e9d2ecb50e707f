//! `exec`: a command beside a container's program, in the same namespaces, groups and identity.
//!
//! Three processes take part. The first is the agent's child. It stays in the node's pid namespace,
//! passes on what the agent orders, and ends with the command's exit code, or 128 plus its signal.
//! Below it, in the container's pid namespace, is the [`Keeper`], and below that the command. An
//! agent that dies ends all three.
//!
//! Standard streams are those the agent gave; with a terminal, its slave end is all three. A
//! command that cannot be executed is told through `REQUEST.failed`.

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::kill;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, setsid};
use std::convert::Infallible;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::ExitCode;

use super::become_program;
use super::keeper::Keeper;
use super::orders::{self, Orders};
use super::seal;
use crate::capabilities::{self, Set};
use crate::layout::{self, ContainerDirectory};
use crate::plan::{ExecRequest, LaunchPlan, StartFailure, StartedRecord};
use crate::{procfs, syscall};

/// Exit code when the command could not be executed; the file says why.
const NOT_EXECUTED: u8 = 255;

pub(super) fn exec(directory: PathBuf, request: PathBuf) -> ExitCode {
    let mut failed = request.clone().into_os_string();
    failed.push(".failed");
    // Opened first: once inside the container's mounts the path may mean something else.
    let Ok(sink) = File::create(&failed) else {
        return ExitCode::from(NOT_EXECUTED);
    };
    match run(&ContainerDirectory::new(directory), request, &sink) {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            become_program::leave_failure(&sink, &failure);
            ExitCode::from(NOT_EXECUTED)
        }
    }
}

fn run(directory: &ContainerDirectory, request: PathBuf, sink: &File) -> Result<u8, StartFailure> {
    let unreadable = |e: io::Error| StartFailure::preparation("exec", e);
    let missing = || io::Error::from(io::ErrorKind::NotFound);
    let plan: LaunchPlan = layout::read_record(&directory.plan())
        .map_err(unreadable)?
        .ok_or_else(missing)
        .map_err(unreadable)?;
    let started: StartedRecord = layout::read_record(&directory.started())
        .map_err(unreadable)?
        .ok_or_else(missing)
        .map_err(unreadable)?;
    let wanted: ExecRequest = layout::read_record(&request)
        .map_err(unreadable)?
        .ok_or_else(missing)
        .map_err(unreadable)?;
    if plan.image.is_some() {
        // Before anything is taken from the files of the request, because this program begins anew.
        seal::seal().map_err(unreadable)?;
    }
    fs::remove_file(&request).map_err(unreadable)?;
    let namespaces = Namespaces::open(&plan, &started).map_err(unreadable)?;
    let failed = |what: &'static str| move |e: Errno| StartFailure::preparation(what, e.desc());
    // Ctrl-C at the agent's own terminal must not reach the command.
    let _ = setsid();
    orders::block().map_err(failed("signals"))?;
    let orders = Orders::from(parent()?).map_err(failed("agent"))?;
    let own = syscall::pidfd_open(nix::unistd::getpid().as_raw()).map_err(failed("process"))?;
    let null = File::options().read(true).write(true).open("/dev/null");
    let null = null.map_err(unreadable)?;
    if let Some(mount) = &namespaces.mount {
        // Before any process of ours can be seen in there: nobody finds the node's files by way of
        // it.
        setns(mount, CloneFlags::CLONE_NEWNS).map_err(failed("mount namespace"))?;
    }
    if let Some(pid) = &namespaces.pid {
        setns(pid, CloneFlags::CLONE_NEWPID).map_err(failed("pid namespace"))?;
    }
    // SAFETY: the process has one thread, so the child may do anything.
    match unsafe { fork() }.map_err(failed("fork"))? {
        ForkResult::Child => {
            drop(orders);
            let code =
                keep(&plan, wanted, &namespaces, own, &null, sink).unwrap_or_else(|failure| {
                    become_program::leave_failure(sink, &failure);
                    NOT_EXECUTED
                });
            std::process::exit(i32::from(code))
        }
        ForkResult::Parent { child } => {
            let_go_of_streams(&null).map_err(failed("streams"))?;
            Ok(accompany(child, orders))
        }
    }
}

/// A handle of the agent, which is still this process's parent once the handle is open.
fn parent() -> Result<OwnedFd, StartFailure> {
    let agent = nix::unistd::getppid();
    let handle = syscall::pidfd_open(agent.as_raw())
        .map_err(|e| StartFailure::preparation("agent", e.desc()))?;
    match nix::unistd::getppid() == agent {
        true => Ok(handle),
        false => Err(StartFailure::preparation("agent", "died")),
    }
}

/// Starts the command in the container's pid namespace and stays above it until its end.
fn keep(
    plan: &LaunchPlan,
    wanted: ExecRequest,
    namespaces: &Namespaces,
    giver: OwnedFd,
    null: &File,
    sink: &File,
) -> Result<u8, StartFailure> {
    let failed = |what: &'static str| move |e: Errno| StartFailure::preparation(what, e.desc());
    nix::sys::prctl::set_child_subreaper(true).map_err(failed("subreaper"))?;
    nix::sys::prctl::set_name(c"pontoon-exec").map_err(failed("name"))?;
    let orders = Orders::from(giver).map_err(failed("orders"))?;
    let own = nix::unistd::getpid();
    // SAFETY: as above.
    let command = match unsafe { fork() }.map_err(failed("fork"))? {
        ForkResult::Child => {
            let failure = match become_command(plan, wanted, namespaces, own) {
                Ok(never) => match never {},
                Err(failure) => failure,
            };
            become_program::leave_failure(sink, &failure);
            std::process::exit(i32::from(NOT_EXECUTED))
        }
        ForkResult::Parent { child } => child,
    };
    // The output must end with the command, not with this process. After an error it ends later.
    let _ = let_go_of_streams(null);
    if plan.image.is_some() {
        // The container sees this process, and may be allowed to take it over.
        let needed = capabilities::named(["KILL"]).unwrap_or(Set(0));
        syscall::keep_capabilities(needed).map_err(failed("capabilities"))?;
    }
    let keeper = Keeper {
        command,
        orders,
        can_leave: plan.isolation.pid,
    };
    Ok(keeper.run())
}

/// Puts nothing in place of the standard streams, so that they end with the command.
fn let_go_of_streams(null: &File) -> Result<(), Errno> {
    nix::unistd::dup2_stdin(null)?;
    nix::unistd::dup2_stdout(null)?;
    nix::unistd::dup2_stderr(null)
}

/// Passes on orders until the keeper has ended; returns its exit code.
fn accompany(keeper: Pid, mut orders: Orders) -> u8 {
    loop {
        match waitpid(keeper, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(_, code)) => return code as u8,
            Ok(WaitStatus::Signaled(_, signal, _)) => return 128 + signal as i32 as u8,
            Ok(_) | Err(Errno::EINTR) => {}
            Err(_) => return NOT_EXECUTED,
        }
        let heard = orders.wait();
        // It is not reaped yet, so the number is still its own.
        if heard.end {
            let _ = kill(keeper, orders::END);
        }
        if heard.leave {
            let _ = kill(keeper, orders::LEAVE);
        }
    }
}

/// The program's namespaces, for those it does not share with the node, and the files of its
/// control groups. They are opened while the node's files can be seen.
struct Namespaces {
    groups: Vec<File>,
    pid: Option<File>,
    mount: Option<File>,
    uts: Option<File>,
    net: Option<File>,
    ipc: Option<File>,
    cgroup: Option<File>,
}

impl Namespaces {
    fn open(plan: &LaunchPlan, started: &StartedRecord) -> io::Result<Self> {
        let program = &started.program;
        let open = |wanted: bool, name: &str| {
            wanted
                .then(|| File::open(format!("/proc/{}/ns/{name}", program.pid)))
                .transpose()
        };
        let groups = plan.cgroups.procs.iter();
        let namespaces = Self {
            groups: groups
                .map(|procs| File::options().write(true).open(procs))
                .collect::<io::Result<_>>()?,
            pid: open(plan.isolation.pid, "pid")?,
            mount: open(plan.isolation.mount, "mnt")?,
            uts: open(plan.isolation.uts, "uts")?,
            net: open(plan.netns.is_some(), "net")?,
            ipc: open(plan.image.is_some(), "ipc")?,
            cgroup: open(plan.image.is_some(), "cgroup")?,
        };
        // Asked after opening: if it lives now, what was opened was its own.
        if procfs::is_alive(program.pid, program.start) {
            Ok(namespaces)
        } else {
            Err(io::Error::new(
                io::ErrorKind::NotFound,
                "the program has ended",
            ))
        }
    }
}

fn become_command(
    plan: &LaunchPlan,
    wanted: ExecRequest,
    namespaces: &Namespaces,
    parent: Pid,
) -> Result<Infallible, StartFailure> {
    let failed = |what: &'static str| move |e: Errno| StartFailure::preparation(what, e.desc());
    setsid().map_err(failed("session"))?;
    become_program::usual_umask();
    if wanted.terminal {
        syscall::take_terminal().map_err(failed("terminal"))?;
    }
    for mut group in &namespaces.groups {
        let joined = group.write_all(b"0");
        joined.map_err(|e| StartFailure::preparation("control group", e))?;
    }
    become_program::take_oom_score(plan);
    for (namespace, kind, what) in [
        (
            &namespaces.net,
            CloneFlags::CLONE_NEWNET,
            "network namespace",
        ),
        (&namespaces.uts, CloneFlags::CLONE_NEWUTS, "uts namespace"),
        (&namespaces.ipc, CloneFlags::CLONE_NEWIPC, "ipc namespace"),
        (
            &namespaces.cgroup,
            CloneFlags::CLONE_NEWCGROUP,
            "cgroup namespace",
        ),
    ] {
        if let Some(namespace) = namespace {
            setns(namespace, kind).map_err(failed(what))?;
        }
    }
    let mut env = plan.spec.env.clone();
    env.extend(wanted.env);
    let env = become_program::environment(&env, &plan.hostname, wanted.terminal);
    become_program::execute(&wanted.command, &plan.identity(env), parent)
}
