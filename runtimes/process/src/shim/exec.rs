//! `exec`: a command beside a container's program, in the same namespaces, groups and identity.
//!
//! This process is the agent's child and the command's parent. It stays outside of the container,
//! carries out the agent's orders, and ends with the command's exit code, or 128 plus its signal. An
//! agent that dies ends both.
//!
//! Standard streams are those the agent gave. A command that cannot be executed is told through
//! `REQUEST.failed`.

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, setsid};
use pontoon_runtime::TerminalSize;
use pontoon_runtime::internal::ExecOverrides;
use pontoon_runtime::runc::family as marked;
use pontoon_runtime::seal;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use super::child::{self, Child};
use super::host::{self, Command};
use super::orders::{self, Heard, Orders};
use super::{container, execute, family, namespaces, reaper};
use crate::layout::{self, ContainerDirectory};
use crate::limits::{KILL_ROUNDS, REAPER_ROUNDS};
use crate::plan::{ExecRequest, LaunchPlan, ProcessIdentity, StartFailure, StartedRecord, Step};
use crate::{descriptors, procfs, syscall};

/// Exit code when the command could not be executed, or its own is not known.
const NOT_EXECUTED: u8 = 255;

/// The namespaces that a command shares with the program, beside that of users.
const NAMESPACES: [&str; 6] = ["net", "uts", "ipc", "cgroup", "pid", "mnt"];

pub(super) fn exec(directory: PathBuf, request: PathBuf) -> ExitCode {
    let outcome = run(&ContainerDirectory::new(directory), &request);
    ExitCode::from(outcome.unwrap_or_else(|failure| {
        let mut failed = request.into_os_string();
        failed.push(".failed");
        // Without the file, the agent reports the exit code.
        let _ = fs::write(failed, serde_json::to_vec(&failure).unwrap_or_default());
        NOT_EXECUTED
    }))
}

fn run(directory: &ContainerDirectory, request: &Path) -> Result<u8, StartFailure> {
    let plan: LaunchPlan = read(&directory.plan())?;
    if plan.image.is_some() {
        // Before the request is taken, because this program begins anew.
        seal::seal().step("read-only program")?;
    }
    let (started, wanted): (StartedRecord, ExecRequest) =
        (read(&directory.started())?, read(request)?);
    fs::remove_file(request).step("exec")?;
    // Ctrl-C at the agent's own terminal must not reach the command.
    let _ = setsid();
    orders::block().step("signals")?;
    let orders = Orders::from(parent(wanted.agent)?).step("agent")?;
    nix::sys::prctl::set_child_subreaper(true).step("subreaper")?;
    let own = ProcessIdentity::of(procfs::own_pid().step("/proc")?).step("/proc")?;
    let marker = marked::marker(&format!("{}-{}", own.pid, own.start));
    let has_reaper = plan.image.is_some() && reaper::is_needed(&wanted, &started.program);
    let command = start(
        directory,
        &plan,
        &started.program,
        wanted,
        &marker,
        has_reaper,
    )?;
    if let Some(master) = command.terminal {
        descriptors::send(io::stdin(), b"1", master).step("terminal")?;
    }
    // The streams must end with the command, not with this process.
    let null = File::options().read(true).write(true).open("/dev/null");
    let null = null.step("streams")?;
    nix::unistd::dup2_stdin(&null)
        .and_then(|()| nix::unistd::dup2_stdout(&null))
        .and_then(|()| nix::unistd::dup2_stderr(&null))
        .step("streams")?;
    let running = Running {
        plan: &plan,
        command: command.pid,
        has_reaper,
        marker: &marker,
        start: own.start,
        code: None,
    };
    Ok(running.accompany(orders))
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T, StartFailure> {
    let record = layout::read_record(path).step("exec")?;
    record.ok_or(Errno::ENOENT).step("exec")
}

/// A handle of the agent, which is still this process's parent once the handle is open. If the
/// agent has died already, the parent is a process that will never give an order.
fn parent(agent: Option<u32>) -> Result<OwnedFd, StartFailure> {
    let agent = agent.map_or_else(nix::unistd::getppid, |pid| Pid::from_raw(pid.cast_signed()));
    let handle = syscall::pidfd_open(agent.as_raw()).step("agent")?;
    match nix::unistd::getppid() == agent {
        true => Ok(handle),
        false => Err(StartFailure::preparation("agent", "died")),
    }
}

fn start(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    program: &ProcessIdentity,
    wanted: ExecRequest,
    marker: &str,
    has_reaper: bool,
) -> Result<Child, StartFailure> {
    if plan.image.is_none() && wanted.overrides != ExecOverrides::default() {
        let why = "a command cannot have another user or directory";
        return Err(StartFailure::preparation("image: host", why));
    }
    // A program without a mount namespace has no other, and may be another user's.
    let kinds = if plan.isolation.mount {
        &NAMESPACES[..]
    } else {
        &[]
    };
    let joined = namespaces::of(program, kinds)?;
    let size = |(columns, rows)| TerminalSize { columns, rows };
    let mut command = Command {
        args: wanted.command,
        env: wanted.env,
        terminal: wanted.terminal.map(size),
    };
    child::spawn(|link| {
        if plan.image.is_some() {
            return container::exec(
                directory,
                plan,
                (program, joined),
                (command, &wanted.overrides, marker),
                has_reaper,
                link,
            );
        }
        command.env.splice(0..0, plan.spec.env.iter().cloned());
        let marker = marker.split_once('=').into_iter();
        let marker = marker.map(|(name, value)| (name.to_owned(), value.to_owned()));
        command.env.extend(marker);
        execute::join_container(plan)?;
        namespaces::join(joined)?;
        link.sibling(|| host::run(plan, command, link))
    })
}

/// A command and what it has started.
struct Running<'a> {
    plan: &'a LaunchPlan,
    command: Pid,
    /// Whether `command` is a reaper, and the command itself its child.
    has_reaper: bool,
    marker: &'a str,
    /// When this process started. Nothing older descends from the command.
    start: u64,
    /// The command's exit code, once it has ended.
    code: Option<u8>,
}

impl Running<'_> {
    /// Waits until the command has ended and nobody waits for output any longer. What still runs then
    /// stays in the container, as a server that was started by hand should.
    fn accompany(mut self, mut orders: Orders) -> u8 {
        let mut told = Heard::default();
        loop {
            if self.has_reaper && (told.end || told.leave) {
                self.empty_reaper();
            }
            let is_alone = self.reap(Some(WaitPidFlag::WNOHANG));
            let is_over = self.code.is_some() && told.leave;
            // Without a pid namespace, the container's supervisor would not adopt what is left.
            if told.end || (is_over && !is_alone && !self.plan.isolation.pid) {
                self.end();
            }
            if told.end || is_over {
                return self.code.unwrap_or(NOT_EXECUTED);
            }
            let heard = orders.wait();
            told.end |= heard.end;
            told.leave |= heard.leave;
        }
    }

    /// Reaps every child that has ended, after it has waited for one unless `flags` say otherwise.
    /// True when there is no other.
    fn reap(&mut self, mut flags: Option<WaitPidFlag>) -> bool {
        loop {
            let (pid, code) = match waitpid(None, flags) {
                Ok(WaitStatus::Exited(pid, code)) => (pid, code as u8),
                Ok(WaitStatus::Signaled(pid, signal, _)) => (pid, 128 + signal as i32 as u8),
                Ok(WaitStatus::StillAlive) => return false,
                Err(Errno::ECHILD) => return true,
                Ok(_) | Err(_) => continue,
            };
            self.code = self.code.or((pid == self.command).then_some(code));
            flags = Some(WaitPidFlag::WNOHANG);
        }
    }

    /// Kills what runs below the reaper, until that ends. Killing the reaper would leave zombies.
    fn empty_reaper(&mut self) {
        for _ in 0..REAPER_ROUNDS {
            self.reap(Some(WaitPidFlag::WNOHANG));
            if self.code.is_some() {
                return;
            }
            reaper::kill_children(self.command);
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Kills the command's process group.
    fn kill_command(&self) {
        if self.code.is_none() {
            // It is not reaped yet, so the number is still that of its process group.
            let _ = killpg(self.command, Signal::SIGKILL);
        }
    }

    /// Kills the command and everything that it has started.
    fn end(&mut self) {
        let (group, marker, start) = (self.plan.cgroups.procs.first(), self.marker, self.start);
        let mut is_first_round = true;
        let candidates = || {
            // The search is long on a busy node without control groups. The first process of a pod
            // cannot end before the command is reaped. The first round needs it as a parent.
            if !std::mem::take(&mut is_first_round) {
                self.kill_command();
                self.reap(Some(WaitPidFlag::WNOHANG));
            }
            match group.and_then(|procs| fs::read_to_string(procs).ok()) {
                Some(members) => members.lines().filter_map(|pid| pid.parse().ok()).collect(),
                None => {
                    let younger = procfs::all().filter(|process| process.start >= start);
                    younger.map(|process| process.pid).collect()
                }
            }
        };
        marked::end_among(candidates, marker);
        self.kill_command();
        for _ in 0..KILL_ROUNDS {
            let killed = family::kill_children();
            if (!killed && self.code.is_some()) || self.reap(None) {
                return;
            }
        }
    }
}
