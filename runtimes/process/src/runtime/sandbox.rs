//! Sandboxes: a directory, the files of the pod's network, and a control group.

use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_runtime::ipc::Ipc;
use pontoon_runtime::records::is_namespace;
use pontoon_runtime::{RuntimeError, SandboxId, SandboxSpec};
use serde::{Deserialize, Serialize};
use std::io;

use super::{Inner, driver, unavailable, users};
use crate::layout::{self, Durability, SandboxDirectory};
use crate::procfs;

/// `sandbox.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SandboxRecord {
    pub spec: SandboxSpec,
    pub created_at: Timestamp,
    /// What of the pod's own limits could not be enforced; repeated in each of its containers'
    /// warnings.
    pub warnings: Vec<String>,
    /// The kernel instance it was made in; `None` in a record from before this was kept.
    #[serde(default)]
    pub boot_id: Option<String>,
}

pub(super) type Sandbox = driver::Sandbox<Pod>;

/// What the containers of a pod share.
pub struct Pod {
    pub(super) directory: SandboxDirectory,
    pub(super) record: SandboxRecord,
    /// Held while the process that keeps the pod's pid namespace is started or ended.
    pub(super) pids_gate: tokio::sync::Mutex<()>,
    /// Held while the pod's shared memory is made.
    ipc_gate: Mutex<()>,
}

impl Pod {
    pub(super) fn new(directory: SandboxDirectory, record: SandboxRecord) -> Self {
        Self {
            directory,
            record,
            pids_gate: tokio::sync::Mutex::new(()),
            ipc_gate: Mutex::new(()),
        }
    }

    /// Whether containers can still be started in it. All but its files ends with the machine.
    pub(super) fn is_intact(&self) -> bool {
        let same_boot = |made_in: &String| *made_in == procfs::boot_id();
        self.record.boot_id.as_ref().is_none_or(same_boot)
            && self.record.spec.netns.as_deref().is_none_or(is_namespace)
            && users::has_network(&self.directory, self.record.spec.netns.as_deref())
            && !self.directory.stopped().exists()
    }

    /// The pod's shared memory, which is made for the first container that needs it. Blocks.
    pub(super) fn ipc(&self) -> io::Result<Ipc> {
        let _gate = self.ipc_gate.lock();
        let ipc = self.directory.ipc();
        ipc.ensure()?;
        Ok(ipc)
    }

    /// Tells the next agent that no container may start in it. Blocks.
    pub(super) fn mark_stopped(&self) -> io::Result<()> {
        layout::write_whole(
            &self.directory.stopped(),
            b"",
            0o600,
            Durability::UntilReboot,
        )
    }
}

/// Makes a sandbox. Blocks.
pub(super) fn create(
    inner: &Inner,
    id: &SandboxId,
    spec: SandboxSpec,
    created_at: Timestamp,
) -> Result<Pod, RuntimeError> {
    judge_network(inner, &spec)?;
    let directory = inner.state.sandbox(id);
    let warnings = match &inner.cgroups {
        Some(cgroups) => cgroups.create(id.as_str(), None, &spec.limits).1,
        None => Vec::new(),
    };
    let record = SandboxRecord {
        spec,
        created_at,
        warnings,
        boot_id: Some(procfs::boot_id()),
    };
    write(inner, &directory, &record)
        .map_err(|error| unavailable(directory.path().display(), error))?;
    Ok(Pod::new(directory, record))
}

fn judge_network(inner: &Inner, spec: &SandboxSpec) -> Result<(), RuntimeError> {
    use pontoon_runtime::Capability;
    let Some(netns) = &spec.netns else {
        return Ok(());
    };
    if !inner.capabilities.has(Capability::NetworkNamespace) {
        let message =
            "a pod with an address of its own needs the right to enter network namespaces"
                .to_owned();
        return Err(RuntimeError::NotPermitted { message });
    }
    match netns.try_exists() {
        Ok(true) => Ok(()),
        _ => Err(RuntimeError::NotFound {
            what: format!("network namespace {}", netns.display()),
        }),
    }
}

/// The record comes last: without it the directory is rubbish to the next agent.
fn write(inner: &Inner, directory: &SandboxDirectory, record: &SandboxRecord) -> io::Result<()> {
    layout::make_private_directory(&directory.containers())?;
    let hostname = Some(format!("{}\n", record.spec.hostname));
    let files = [
        (directory.resolv_conf(), &record.spec.resolv_conf),
        (directory.hosts(), &record.spec.hosts),
        (directory.hostname(), &hostname),
    ];
    for (path, contents) in files {
        if let Some(contents) = contents {
            layout::write_whole(&path, contents.as_bytes(), 0o644, Durability::UntilReboot)?;
        }
    }
    if record.spec.has_own_users() {
        users::make(&inner.shim_command, directory)?;
    }
    layout::write_record(&directory.record(), record, Durability::UntilReboot)
}
