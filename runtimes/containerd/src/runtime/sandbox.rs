//! Sandboxes: a directory, the namespaces and files that the containers of a pod share, and a control
//! group.

use jiff::Timestamp;
use nix::mount::{MntFlags, umount2};
use nix::sched::{CloneFlags, unshare};
use pontoon_runtime::driver::Backend;
use pontoon_runtime::ipc::{Ipc, keep_namespace};
use pontoon_runtime::mounts::ImageVolume;
use pontoon_runtime::{
    ContainerState, ProcessScope, RuntimeError, SandboxId, SandboxSpec, SandboxState, records,
};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::container::{Attempt, ContainerRecord};
use super::{Inner, driver, unavailable};
use crate::layout::{self, ContainerDirectory, SandboxDirectory};
use crate::logger::POD_INIT;
use crate::logger::init::PodInit;

/// `sandbox.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SandboxRecord {
    pub spec: SandboxSpec,
    pub created_at: Timestamp,
    /// What of the pod's own limits could not be enforced; repeated in each of its containers'
    /// warnings.
    pub warnings: Vec<String>,
    /// The kernel instance it was made in.
    pub boot_id: String,
}

pub(super) type Sandbox = driver::Sandbox<Pod>;

/// What the containers of a pod share.
pub struct Pod {
    pub(super) directory: SandboxDirectory,
    pub(super) record: SandboxRecord,
}

impl Pod {
    /// Whether containers can still be started in it. All but its files ends with the machine.
    pub(super) fn is_intact(&self) -> bool {
        let namespaces = shared(&self.directory, &self.record.spec);
        self.record.boot_id == layout::boot_id()
            && !self.directory.stopped().exists()
            && namespaces.iter().all(|path| records::is_namespace(path))
            && (self.record.spec.processes != ProcessScope::Pod
                || init_of(&self.directory).is_some_and(|init| init.is_alive()))
    }
}

/// The first process of the pod's pid namespace, where its containers share one.
pub(super) fn init_of(directory: &SandboxDirectory) -> Option<PodInit> {
    layout::read_record(&directory.init()).ok().flatten()
}

/// Makes a sandbox. Blocks.
pub(super) fn create(
    inner: &Inner,
    id: &SandboxId,
    spec: SandboxSpec,
    created_at: Timestamp,
) -> Result<Pod, RuntimeError> {
    if let Some(netns) = spec.netns.as_ref().filter(|path| !path.exists()) {
        return Err(RuntimeError::NotFound {
            what: format!("network namespace {}", netns.display()),
        });
    }
    let directory = inner.state.sandbox(id);
    let failed = |error: io::Error| unavailable(directory.path().display(), error);
    // What an interrupted attempt has left.
    remove(&directory).map_err(failed)?;
    let record = SandboxRecord {
        warnings: inner.cgroups.create(id.as_str(), None, &spec.limits).1,
        spec,
        created_at,
        boot_id: layout::boot_id(),
    };
    if let Err(error) = build(inner, &directory, &record) {
        // The error of the first step is the one to tell.
        let _ = remove(&directory);
        return Err(failed(error));
    }
    Ok(Pod { directory, record })
}

/// The record comes last: without it the directory is rubbish to the next agent.
fn build(inner: &Inner, directory: &SandboxDirectory, record: &SandboxRecord) -> io::Result<()> {
    let spec = &record.spec;
    layout::make_private_directory(&directory.containers())?;
    let hostname = Some(format!("{}\n", spec.hostname));
    let files = [
        (directory.resolv_conf(), &spec.resolv_conf),
        (directory.hosts(), &spec.hosts),
        (directory.hostname(), &hostname),
    ];
    for (path, contents) in files {
        if let Some(contents) = contents {
            layout::write_whole(&path, contents.as_bytes(), 0o644)?;
        }
    }
    let ipc = Ipc {
        memory: directory.shm(),
        namespace: directory.ipc(),
    };
    ipc.ensure()?;
    keep_namespace("uts", &directory.uts(), || {
        unshare(CloneFlags::CLONE_NEWUTS)?;
        nix::unistd::sethostname(&spec.hostname)
    })?;
    if spec.processes == ProcessScope::Pod {
        start_init(inner, directory, spec)?;
    }
    layout::write_record(&directory.record(), record)
}

/// The namespaces that all containers of a pod share, besides that of their processes.
pub(super) fn shared(directory: &SandboxDirectory, spec: &SandboxSpec) -> Vec<PathBuf> {
    let own = [directory.ipc(), directory.uts()];
    own.into_iter().chain(spec.netns.clone()).collect()
}

fn start_init(inner: &Inner, directory: &SandboxDirectory, spec: &SandboxSpec) -> io::Result<()> {
    let [program, subcommand] = &inner.config.log_command;
    let output = Command::new(program)
        .arg(subcommand)
        .arg(POD_INIT)
        .arg(directory.path())
        .args(shared(directory, spec))
        .env_clear()
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .output()?;
    if output.status.success() {
        return Ok(());
    }
    let told = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(io::Error::other(format!(
        "the first process of the pod: {told}"
    )))
}

/// Removes what a sandbox is made of. Nothing of it runs.
pub(super) fn remove(directory: &SandboxDirectory) -> io::Result<()> {
    if let Some(init) = init_of(directory) {
        init.end();
    }
    ImageVolume::release_all(&directory.volumes());
    for path in [directory.shm(), directory.ipc(), directory.uts()] {
        // What is not mounted, or not there, needs no unmounting.
        let _ = umount2(&path, MntFlags::MNT_DETACH);
    }
    records::remove_directory(directory.path())
}

/// Adopts all that the state directory has.
pub(super) fn recover(inner: &Inner) -> io::Result<()> {
    for path in records::directories(&inner.state.sandboxes())? {
        let directory = SandboxDirectory::new(path);
        let record = layout::read_record(&directory.record()).unwrap_or_else(|error| {
            let path = directory.path().display();
            tracing::warn!(%path, %error, "an unreadable sandbox is removed");
            None
        });
        let Some(record) = record else {
            remove(&directory)?;
            continue;
        };
        let pod = Pod { directory, record };
        let (spec, at) = (pod.record.spec.clone(), pod.record.created_at);
        let state = match pod.is_intact() {
            true => SandboxState::Ready,
            false => SandboxState::NotReady,
        };
        let id = inner.sandbox_id(&spec);
        let sandbox = inner.table.adopt_sandbox(id, &spec, at, state, pod);
        for path in records::directories(&sandbox.directory.containers())? {
            recover_container(inner, &sandbox, ContainerDirectory::new(path))?;
        }
    }
    Ok(())
}

/// Adopts an attempt as its directory knows it. Only containerd can tell whether it runs.
fn recover_container(
    inner: &Inner,
    sandbox: &Sandbox,
    directory: ContainerDirectory,
) -> io::Result<()> {
    let Some(record) = layout::read_record::<ContainerRecord>(&directory.plan())? else {
        return records::remove_directory(directory.path());
    };
    let id = layout::container_id(&sandbox.id, &record.name, record.attempt);
    let mut status = sandbox.attempt(id, &record.name, record.attempt, &record.image);
    let exit = layout::read_record(&directory.exit())?;
    status.state = exit.map_or(ContainerState::Created, ContainerState::Exited);
    status.warnings = record.warnings;
    inner.table.adopt_container(status, Attempt { directory });
    Ok(())
}
