//! Sandboxes: a directory, the namespaces and files that the containers of a pod share, and a control
//! group.

use jiff::Timestamp;
use nix::mount::{MntFlags, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statfs::statfs;
use parking_lot::Mutex;
use pontoon_runtime::ipc::{Ipc, keep_namespace};
use pontoon_runtime::mounts::ImageVolume;
use pontoon_runtime::{
    ContainerState, ContainerStatus, ProcessScope, RuntimeError, SandboxId, SandboxSpec,
    SandboxState, SandboxStatus,
};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use super::container::{Container, ContainerRecord};
use super::{Inner, unavailable};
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

/// The kernel's magic number of the file system of namespaces (`linux/magic.h`).
const NSFS_MAGIC: i64 = 0x6e73_6673;

/// One sandbox in memory.
pub(super) struct Sandbox {
    pub id: SandboxId,
    pub directory: SandboxDirectory,
    pub record: SandboxRecord,
    state: Mutex<SandboxState>,
}

impl Sandbox {
    fn new(directory: SandboxDirectory, record: SandboxRecord, state: SandboxState) -> Self {
        let id = layout::sandbox_id(&record.spec.pod.uid, record.spec.attempt);
        Self {
            id,
            directory,
            record,
            state: Mutex::new(state),
        }
    }

    pub(super) fn status(&self) -> SandboxStatus {
        SandboxStatus {
            id: self.id.clone(),
            pod: self.record.spec.pod.clone(),
            attempt: self.record.spec.attempt,
            state: *self.state.lock(),
            created_at: self.record.created_at,
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        *self.state.lock() == SandboxState::Ready
    }

    /// Whether containers can be started in it. What a sandbox is made of besides files ends with the
    /// machine, and a namespace that was named by a mount with the mount: the name is then an
    /// ordinary file.
    pub(super) fn stands(&self) -> bool {
        let is_namespace = |path: &PathBuf| {
            statfs(path).is_ok_and(|found| found.filesystem_type().0 == NSFS_MAGIC)
        };
        let namespaces = shared(&self.directory, &self.record.spec);
        self.record.boot_id == layout::boot_id()
            && !self.directory.stopped().exists()
            && namespaces.iter().all(is_namespace)
            && (self.record.spec.processes != ProcessScope::Pod
                || init_of(&self.directory).is_some_and(|init| init.is_alive()))
    }

    /// Marks one that does not stand any longer; true when it was ready before.
    pub(super) fn fail(&self) -> bool {
        let mut state = self.state.lock();
        std::mem::replace(&mut *state, SandboxState::NotReady) == SandboxState::Ready
    }

    /// Lets no container start in it from now on, whoever asks.
    pub(super) fn close(&self) -> io::Result<()> {
        *self.state.lock() = SandboxState::NotReady;
        layout::write_whole(&self.directory.stopped(), b"", 0o600)
    }
}

/// The first process of the pod's pid namespace, where its containers share one.
pub(super) fn init_of(directory: &SandboxDirectory) -> Option<PodInit> {
    layout::read_record(&directory.init()).ok().flatten()
}

/// Makes a sandbox, or finds it.
pub(super) fn create(
    inner: &Inner,
    spec: SandboxSpec,
    now: Timestamp,
) -> Result<SandboxId, RuntimeError> {
    let uid = &spec.pod.uid;
    if !layout::is_file_name(uid) {
        return Err(RuntimeError::NotPermitted {
            message: format!("pod uid {uid:?} cannot be a directory's name"),
        });
    }
    let id = layout::sandbox_id(uid, spec.attempt);
    if inner.sandbox(&id).is_some() {
        return Ok(id);
    }
    if let Some(netns) = spec.netns.as_ref().filter(|path| !path.exists()) {
        return Err(RuntimeError::NotFound {
            what: format!("network namespace {}", netns.display()),
        });
    }
    let directory = inner.state.sandbox(&id);
    let failed = |error: io::Error| unavailable(directory.path().display(), error);
    // What an interrupted attempt has left.
    remove(&directory).map_err(failed)?;
    let record = SandboxRecord {
        warnings: inner.cgroups.create(id.as_str(), None, &spec.limits).1,
        spec,
        created_at: now,
        boot_id: layout::boot_id(),
    };
    if let Err(error) = build(inner, &directory, &record) {
        // The error of the first step is the one to tell.
        let _ = remove(&directory);
        return Err(failed(error));
    }
    let sandbox = Arc::new(Sandbox::new(directory, record, SandboxState::Ready));
    let mut table = inner.table.lock();
    table.sandboxes.entry(id.clone()).or_insert(sandbox);
    Ok(id)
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
    match fs::remove_dir_all(directory.path()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Reads the whole state directory.
pub(super) fn recover(inner: &Inner) -> io::Result<()> {
    for entry in fs::read_dir(inner.state.sandboxes())? {
        let directory = SandboxDirectory::new(entry?.path());
        let record = layout::read_record(&directory.record()).unwrap_or_else(|error| {
            let path = directory.path().display();
            tracing::warn!(%path, %error, "an unreadable sandbox is removed");
            None
        });
        let Some(record) = record else {
            remove(&directory)?;
            continue;
        };
        let sandbox = Arc::new(Sandbox::new(directory, record, SandboxState::Ready));
        if !sandbox.stands() {
            sandbox.fail();
        }
        let mut table = inner.table.lock();
        table.sandboxes.insert(sandbox.id.clone(), sandbox.clone());
        let containers = match fs::read_dir(sandbox.directory.containers()) {
            // The agent died while it removed the sandbox. Whoever wants it gone asks again.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            containers => containers?,
        };
        for entry in containers {
            let directory = ContainerDirectory::new(entry?.path());
            if let Some(container) = recover_container(&sandbox, directory)? {
                table.containers.insert(container.id.clone(), container);
            }
        }
    }
    Ok(())
}

/// One attempt as its directory knows it. Whether it runs only containerd can tell.
fn recover_container(
    sandbox: &Sandbox,
    directory: ContainerDirectory,
) -> io::Result<Option<Arc<Container>>> {
    let Some(record) = layout::read_record::<ContainerRecord>(&directory.plan())? else {
        fs::remove_dir_all(directory.path())?;
        return Ok(None);
    };
    let exit = layout::read_record(&directory.exit())?;
    let status = ContainerStatus {
        id: layout::container_id(&sandbox.id, &record.name, record.attempt),
        sandbox: sandbox.id.clone(),
        pod_uid: sandbox.record.spec.pod.uid.clone(),
        name: record.name,
        attempt: record.attempt,
        image: record.image,
        state: exit.map_or(ContainerState::Created, ContainerState::Exited),
        warnings: record.warnings,
    };
    Ok(Some(Arc::new(Container::new(status, directory))))
}
