//! Where things lie under the state directory, and how files appear there whole or not at all.
//!
//! ```text
//! STATE/lock                              held by the one agent that owns the directory
//! STATE/sandboxes/SANDBOX/sandbox.json    what was asked, and when; without it the directory is rubbish
//!                         stopped         its presence means that no container may start
//!                         resolv.conf, hosts, hostname
//!                         shm/, ipc       mounts: what its containers of images share
//!                         users.json      its range of ids, with the mounts user and net: hostUsers: false
//!                         volumes/NAME/   image volumes
//!                         pids.json       the first process of a pid namespace that its containers share
//!                         containers/NAME-ATTEMPT/plan.json     what was asked
//!                                                 config.json   of an image: its OCI description
//!                                                 lock          held by the attempt's shim for life
//!                                                 begun         left before the program was forked
//!                                                 shim.json, started.json, exit.json
//!                                                 shim.log      the shim's own complaints
//!                                                 attach        the shim's socket for the program's streams
//!                                                 stage/        where mounts are prepared
//!                                                 root/         of an image: what the container writes, in upper/
//! ```

pub(crate) use pontoon_files::{Durability, replace as write_whole};
use serde::Serialize;
use std::io;
use std::path::{Path, PathBuf};

use pontoon_runtime::ipc::Ipc;
use pontoon_runtime::mounts::ImageVolume;
pub(crate) use pontoon_runtime::records::{make_private_directory, open_lock, read_record};
use pontoon_runtime::{ContainerId, SandboxId};

/// The directory of one attempt of one container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerDirectory(PathBuf);

macro_rules! member {
    ($($(#[$doc:meta])* $name:ident = $file:literal;)+) => {
        $($(#[$doc])* pub(crate) fn $name(&self) -> PathBuf {
            self.0.join($file)
        })+
    };
}

impl ContainerDirectory {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    member! {
        plan = "plan.json";
        description = "config.json";
        rooms = "rooms";
        lock = "lock";
        begun = "begun";
        shim = "shim.json";
        started = "started.json";
        exit = "exit.json";
        shim_log = "shim.log";
        attach = "attach";
        stage = "stage";
        root = "root";
    }
}

/// The directory of one sandbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SandboxDirectory(PathBuf);

impl SandboxDirectory {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    member! {
        record = "sandbox.json";
        stopped = "stopped";
        resolv_conf = "resolv.conf";
        hosts = "hosts";
        hostname = "hostname";
        pids = "pids.json";
        users = "users.json";
        user_namespace = "user";
        network_namespace = "net";
        volumes = "volumes";
        stage = "stage";
        containers = "containers";
    }

    pub(crate) fn ipc(&self) -> Ipc {
        Ipc::below(&self.0)
    }

    /// Unmounts all that is mounted in it. Blocks.
    pub(crate) fn release(&self) {
        self.ipc().release();
        for namespace in [self.user_namespace(), self.network_namespace()] {
            // What is not mounted, or not there, needs no unmounting.
            let _ = nix::mount::umount2(&namespace, nix::mount::MntFlags::MNT_DETACH);
        }
        ImageVolume::release_all(&self.volumes());
    }

    pub(crate) fn container(&self, name: &str, attempt: u32) -> ContainerDirectory {
        ContainerDirectory(self.containers().join(format!("{name}-{attempt}")))
    }
}

/// The state directory.
#[derive(Clone, Debug)]
pub(crate) struct StateDirectory(PathBuf);

impl StateDirectory {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self(path)
    }

    member! {
        sandboxes = "sandboxes";
    }

    pub(crate) fn sandbox(&self, id: &SandboxId) -> SandboxDirectory {
        SandboxDirectory(self.sandboxes().join(id.as_str()))
    }
}

/// Name of a sandbox: the pod's uid and the attempt.
pub(crate) fn sandbox_id(pod_uid: &str, attempt: u32) -> SandboxId {
    SandboxId::new(format!("{pod_uid}-{attempt}"))
}

/// Name of a container. Container names are DNS labels, so the underscore cannot be part of one.
pub(crate) fn container_id(sandbox: &SandboxId, name: &str, attempt: u32) -> ContainerId {
    ContainerId::new(format!("{sandbox}_{name}_{attempt}"))
}

/// Writes a record so that it appears whole or not at all.
pub(crate) fn write_record<T: Serialize>(
    path: &Path,
    record: &T,
    durability: Durability,
) -> io::Result<()> {
    let bytes = serde_json::to_vec(record).map_err(io::Error::other)?;
    write_whole(path, &bytes, 0o600, durability)
}
