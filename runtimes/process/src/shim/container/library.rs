//! The call of libcontainer's init. No other module starts a container with it.
//!
//! The init mounts the kernel's file systems, makes /dev, changes the root, masks paths, and takes
//! on the AppArmor profile, the directory, the user and the capabilities. libcontainer's builders
//! would also manage control groups and state, which the runtime has already. They also start a
//! command without the container's seccomp profile and user namespace.

use libcontainer::container::Container;
use libcontainer::notify_socket::{NotifyListener, NotifySocket};
use libcontainer::process::args::{ContainerArgs, ContainerType};
use libcontainer::process::channel::{self, InitReceiver, InitSender, MainReceiver, MainSender};
use libcontainer::process::init::container_init_process;
use libcontainer::process::init::error::InitProcessError;
use libcontainer::syscall::syscall::SyscallType;
use libcontainer::workload::{
    Executor, ExecutorError, ExecutorSetEnvsError, ExecutorValidationError,
};
use oci_spec::runtime::{Capability, Hooks, LinuxNamespaceType, Process, Spec};
use pontoon_runtime::internal::ulimits;
use std::collections::HashMap;
use std::convert::Infallible;
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::process_of;
use crate::plan::{StartFailure, Step};
use crate::shim::child::Link;
use crate::shim::execute::Program;
use crate::shim::reaper;

/// The channels of an init. They are made before the fork, and each side closes the other's ends.
pub(super) struct Init {
    /// A copy shares the descriptor, and the init closes it.
    listener: ManuallyDrop<NotifyListener>,
    requests: (MainSender, MainReceiver),
    answers: (InitSender, InitReceiver),
}

impl Init {
    /// `socket` is a path that is needed for a moment.
    pub(super) fn new(socket: &Path) -> Result<Self, StartFailure> {
        let listener = ManuallyDrop::new(NotifyListener::new(socket).step("socket")?);
        // Creating and starting are one step here, so the order to start waits already.
        let ordered = NotifySocket::new(socket).notify_container_start();
        std::fs::remove_file(socket).step("socket")?;
        ordered.step("socket")?;
        Ok(Self {
            listener,
            requests: channel::main_channel().step("socket")?,
            answers: channel::init_channel().step("socket")?,
        })
    }

    /// Makes the container and executes its program. The mount namespace is the caller's, and the
    /// other process in it calls [`Init::before_pivot`].
    pub(super) fn create(
        &mut self,
        description: &Spec,
        root: &Path,
        link: &Link,
    ) -> Result<Infallible, StartFailure> {
        self.answers.0.close().step("socket")?;
        let mut description = description.clone();
        // The init stops for hooks also when there are none.
        description.set_hooks(Some(Hooks::default()));
        if let Some(linux) = description.linux_mut() {
            // Each volume comes with its own propagation.
            linux.set_rootfs_propagation(None);
            let all = linux.namespaces_mut().iter_mut().flatten();
            for namespace in all.filter(|one| one.typ() == LinuxNamespaceType::Mount) {
                namespace.set_path(Some(PathBuf::from("/proc/self/ns/mnt")));
            }
        }
        self.run(ContainerType::InitContainer, description, root, false, link)
    }

    /// Does `work` when the kernel's file systems are mounted and the root has not changed yet.
    pub(super) fn before_pivot(
        &mut self,
        work: impl FnOnce() -> Result<(), StartFailure>,
    ) -> Result<(), StartFailure> {
        self.requests.0.close().step("socket")?;
        let request = self.requests.1.wait_for_hook_request();
        request.step("the program ended early; its memory limit may be too low")?;
        work()?;
        self.answers.0.hook_done().step("socket")
    }

    /// Executes a command. The caller is in all namespaces of the container.
    pub(super) fn enter(
        &mut self,
        description: &Spec,
        has_reaper: bool,
        link: &Link,
    ) -> Result<Infallible, StartFailure> {
        let mut description = description.clone();
        if let Some(linux) = description.linux_mut() {
            linux.set_namespaces(None);
        }
        // Only libcontainer's intermediate process writes to this descriptor.
        let kind = ContainerType::TenantContainer { exec_notify_fd: -1 };
        self.run(kind, description, Path::new("/"), has_reaper, link)
    }

    fn run(
        &mut self,
        container_type: ContainerType,
        mut description: Spec,
        root: &Path,
        has_reaper: bool,
        link: &Link,
    ) -> Result<Infallible, StartFailure> {
        let linux = description.linux_mut().as_mut();
        let seccomp = linux.and_then(|linux| linux.seccomp_mut().take());
        let program = Program::of(process_of(&description)?, seccomp);
        if let Some(process) = description.process_mut() {
            leave_last_steps(process, &program);
        }
        let args = ManuallyDrop::new(ContainerArgs {
            container_type,
            syscall: SyscallType::Linux,
            spec: Rc::new(description),
            rootfs: root.to_owned(),
            notify_listener: NotifyListener::clone(&self.listener),
            executor: Box::new(LastSteps {
                program,
                link: link.clone(),
                has_reaper,
            }),
            // Hooks need a state, also when there are none.
            container: Some(Container::default()),
            // The init reads none of the following, or takes their absence as nothing to do.
            cgroup_config: libcgroups::common::CgroupConfig {
                cgroup_path: PathBuf::new(),
                systemd_cgroup: false,
                container_name: String::new(),
            },
            console_socket: None,
            preserve_fds: 0,
            user_ns_config: None,
            detached: true,
            no_pivot: false,
            stdin: None,
            stdout: None,
            stderr: None,
            as_sibling: true,
            pid_file: None,
        });
        container_init_process(&args, &mut self.requests.0, &mut self.answers.1)
            .map_err(|error| explain(&error, &args.spec))?;
        Err(StartFailure::preparation(
            "libcontainer",
            "it executed nothing",
        ))
    }
}

/// libcontainer says "unix syscall" when it cannot enter the working directory.
fn explain(error: &InitProcessError, description: &Spec) -> StartFailure {
    let directory = description.process().as_ref().map(Process::cwd);
    match (error, directory) {
        (InitProcessError::InvalidCwd(_), Some(directory)) => {
            let what = format!("working directory {}", directory.display());
            StartFailure::preparation(what, "it is outside of the container")
        }
        (InitProcessError::NixOther(errno), Some(directory)) if !directory.is_dir() => {
            StartFailure::preparation(format!("working directory {}", directory.display()), errno)
        }
        _ => StartFailure::caused("libcontainer", error),
    }
}

/// Changes what libcontainer is told, because [`LastSteps`] has the environment, the terminal and the filter.
fn leave_last_steps(process: &mut Process, program: &Program) {
    // Without HOME it would ask the C library, which loads modules from the container's files
    // (CVE-2019-14271).
    process.set_env(Some(vec!["HOME=/".to_owned()]));
    process.set_terminal(Some(false));
    if program.seccomp.is_none() || process.no_new_privileges() == Some(true) {
        return;
    }
    // The filter needs this capability. The execution takes it away: the kernel then computes the
    // sets anew, from the bounding set and the file.
    let Some(mut sets) = process.capabilities().clone() else {
        return;
    };
    let mut held = sets.permitted().clone().unwrap_or_default();
    held.insert(Capability::SysAdmin);
    sets.set_permitted(Some(held.clone()))
        .set_effective(Some(held));
    process.set_capabilities(Some(sets));
}

/// What the init calls at its end.
#[derive(Clone)]
struct LastSteps {
    program: Program,
    link: Link,
    has_reaper: bool,
}

impl Executor for LastSteps {
    fn exec(&self, description: &Spec) -> Result<(), ExecutorError> {
        let Self { program, link, .. } = self;
        if self.has_reaper
            && let Err(failure) = reaper::interpose(link)
        {
            link.fail(failure)
        }
        let process = description.process().as_ref();
        let limits = process.and_then(|it| it.rlimits().as_deref());
        if let Err(failure) = ulimits::set(limits.unwrap_or_default()).step("ulimits") {
            link.fail(failure)
        }
        let Err(failure) = program.execute(link);
        link.fail(failure)
    }

    fn validate(&self, _: &Spec) -> Result<(), ExecutorValidationError> {
        Ok(())
    }

    fn setup_envs(&self, _: HashMap<String, String>) -> Result<(), ExecutorSetEnvsError> {
        Ok(())
    }
}
