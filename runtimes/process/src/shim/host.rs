//! A program of the node (`image: host`): its namespaces, its user and its rights.
//!
//! It is not a container of the OCI. It has the node's files and, unless its pod gives them up, the
//! agent's rights. It also runs where the agent may make no namespace.

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{Gid, Uid};
use pontoon_runtime::oci::capabilities::{self, CapabilitySet};
use pontoon_runtime::oci::{self, seccomp};
use pontoon_runtime::runc::account::{Account, Accounts};
use pontoon_runtime::{RunAs, TerminalSize};
use std::convert::Infallible;
use std::fs::{self, File};
use std::path::Path;

use super::child::Link;
use super::execute::{self, Program, UNSIZED};
use super::{mounts, namespaces};
use crate::layout::ContainerDirectory;
use crate::plan::{FirstProcess, LaunchPlan, StartFailure, Step};
use crate::syscall;

/// What runs: the container's own program, or a command beside it.
pub(super) struct Command {
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    pub terminal: Option<TerminalSize>,
}

/// Starts the container's program, in a child of the shim.
pub(super) fn start(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    link: &Link,
) -> Result<(), StartFailure> {
    let shared = mounts::shared(plan)?;
    if plan.isolation.mount {
        mounts::part().step("mount namespace")?;
    }
    let program = || {
        execute::join_container(plan)?;
        if let Some(path) = &plan.netns {
            let namespace = File::open(path).step(path.display())?;
            setns(namespace, CloneFlags::CLONE_NEWNET).step("network namespace")?;
        }
        if plan.isolation.uts {
            unshare(CloneFlags::CLONE_NEWUTS).step("uts namespace")?;
            nix::unistd::sethostname(&plan.hostname).step("host name")?;
        }
        if plan.isolation.mount {
            mounts::prepare(directory, plan, shared)?;
        }
        let spec = &plan.spec;
        let command = Command {
            args: spec.command.iter().chain(&spec.args).cloned().collect(),
            env: spec.env.clone(),
            terminal: spec.tty.then_some(UNSIZED),
        };
        run(plan, command, link)
    };
    if let (FirstProcess::Pod(first), true) = (&plan.first_process, plan.isolation.pid) {
        namespaces::join(namespaces::of(first, &["pid"])?)?;
        if plan.isolation.mount {
            link.send_mounts()?;
        }
        return link.sibling(program);
    }
    link.introduce()?;
    let Err(failure) = program();
    Err(failure)
}

/// Takes on the user, the rights and the directory of the container, and executes the command.
pub(super) fn run(
    plan: &LaunchPlan,
    command: Command,
    link: &Link,
) -> Result<Infallible, StartFailure> {
    nix::unistd::setsid().step("session")?;
    let privileges = &plan.spec.privileges;
    let wanted = capabilities::wanted_above(CapabilitySet::ALL, privileges)?;
    let seccomp = match &plan.seccomp {
        Some(profile) => Some(profile.clone()),
        None => seccomp::load(privileges, wanted)?,
    };
    if let Some(profile) = &plan.apparmor {
        libcontainer::apparmor::apply_profile(profile).step("appArmorProfile")?;
    }
    // In two steps, because the change of user needs capabilities.
    let gives_up = wanted != CapabilitySet::ALL;
    match gives_up.then(|| syscall::bound_capabilities(wanted)) {
        // An agent without root has none to give. What stays is told as a warning of the container.
        None | Some(Err(Errno::EPERM)) => {}
        Some(bounded) => bounded.step("capabilities")?,
    }
    let account = become_user(plan.spec.run_as.as_ref())?;
    if gives_up {
        syscall::keep_capabilities(wanted).step("capabilities")?;
    }
    // The kernel takes a filter from an ordinary user only then.
    if privileges.no_new_privileges || seccomp.is_some() {
        nix::sys::prctl::set_no_new_privs().step("no new privileges")?;
    }
    let directory = plan.spec.working_dir.as_deref().unwrap_or(Path::new("/"));
    let what = format_args!("working directory {}", directory.display());
    std::env::set_current_dir(directory).step(what)?;
    let has_terminal = command.terminal.is_some();
    let program = Program {
        env: oci::environment(&command.env, &plan.hostname, &account.home, has_terminal),
        args: command.args,
        terminal: command.terminal,
        seccomp,
    };
    program.execute(link)
}

/// Takes on the pod's user, or keeps the agent's, with the groups that the node's files give it.
/// Users that only a network service knows are not looked up.
fn become_user(run_as: Option<&RunAs>) -> Result<Account, StartFailure> {
    let (own_user, own_group) = (nix::unistd::geteuid(), nix::unistd::getgid());
    let text = |file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
    let accounts = Accounts {
        users: &text("/etc/passwd"),
        groups: &text("/etc/group"),
    };
    let account = accounts.resolve(run_as, &format!("{own_user}:{own_group}"));
    let account = account.map_err(|why| StartFailure::preparation("user", why))?;
    let (uid, gid) = (Uid::from_raw(account.uid), Gid::from_raw(account.gid));
    let others = account.groups.iter().copied().map(Gid::from_raw);
    let groups: Vec<Gid> = std::iter::once(gid).chain(others).collect();
    execute::own_streams(account.uid);
    let is_own = uid == own_user && (gid == own_group || run_as.is_some_and(|it| it.gid.is_none()));
    let changed = match nix::unistd::setgroups(&groups) {
        // Only root can take other groups. Those that are missing are told as a warning.
        Err(_) if is_own => return Ok(account),
        changed => changed,
    };
    changed
        .and_then(|()| nix::unistd::setresgid(gid, gid, gid))
        .and_then(|()| nix::unistd::setresuid(uid, uid, uid))
        .map_err(|errno| {
            let why = format!("{}; run the agent as root", errno.desc());
            StartFailure::preparation(format!("user {uid}, group {gid}"), why)
        })?;
    Ok(account)
}
