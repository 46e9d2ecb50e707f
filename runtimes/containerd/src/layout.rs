//! Where things lie under the state directory.
//!
//! ```text
//! STATE/lock                              held by the one agent that owns the directory
//! STATE/sandboxes/SANDBOX/sandbox.json    what was asked, and when; without it the directory is rubbish
//!                         stopped         its presence means that no container may start
//!                         resolv.conf, hosts, hostname
//!                         shm/, ipc, uts  mounts: what the containers share
//!                         volumes/NAME/   image volumes
//!                         pid, init.json  the pid namespace, where the containers share one
//!                         containers/NAME-ATTEMPT/plan.json     what was asked
//!                                                 logger.json   what the logger needs
//!                                                 begun.json    left before the program was started
//!                                                 exit.json     how it ended
//!                                                 lock          held by the logger for life
//!                                                 pid           leads to the pid namespace
//!                                                 attach        the logger's socket
//!                                                 stdin, stdout, stderr   fifos, where there is input
//!                                                 rooms/        names that read-only volumes lack
//! ```

use pontoon_runtime::{ContainerId, SandboxId};
use sha2::{Digest as _, Sha256};
use std::path::{Path, PathBuf};

pub(crate) use pontoon_runtime::internal::machine::boot_id;
pub(crate) use pontoon_runtime::records::{
    make_private_directory, open_lock, read_record, write_record, write_whole,
};

macro_rules! directory {
    ($(#[$doc:meta])* $name:ident { $($member:ident = $file:literal;)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) struct $name(PathBuf);

        impl $name {
            pub(crate) fn new(path: PathBuf) -> Self {
                Self(path)
            }

            $(pub(crate) fn $member(&self) -> PathBuf {
                self.0.join($file)
            })+
        }
    };
}

directory! {
    /// The state directory.
    StateDirectory {
        sandboxes = "sandboxes";
    }
}

directory! {
    /// The directory of one sandbox.
    SandboxDirectory {
        record = "sandbox.json";
        stopped = "stopped";
        resolv_conf = "resolv.conf";
        hosts = "hosts";
        hostname = "hostname";
        shm = "shm";
        ipc = "ipc";
        uts = "uts";
        pid = "pid";
        init = "init.json";
        volumes = "volumes";
        containers = "containers";
    }
}

directory! {
    /// The directory of one attempt of one container.
    ContainerDirectory {
        plan = "plan.json";
        logger = "logger.json";
        begun = "begun.json";
        exit = "exit.json";
        lock = "lock";
        pid = "pid";
        attach = "attach";
        stdin = "stdin";
        stdout = "stdout";
        stderr = "stderr";
    }
}

impl ContainerDirectory {
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl StateDirectory {
    pub(crate) fn sandbox(&self, id: &SandboxId) -> SandboxDirectory {
        SandboxDirectory(self.sandboxes().join(id.as_str()))
    }
}

impl SandboxDirectory {
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn container(&self, name: &str, attempt: u32) -> ContainerDirectory {
        ContainerDirectory(self.containers().join(group_of(name, attempt)))
    }
}

/// An attempt's name within its sandbox: of its directory and of its control group.
pub(crate) fn group_of(name: &str, attempt: u32) -> String {
    format!("{name}-{attempt}")
}

/// Name of a sandbox: the pod's uid and the attempt.
pub(crate) fn sandbox_id(pod_uid: &str, attempt: u32) -> SandboxId {
    SandboxId::new(format!("{pod_uid}-{attempt}"))
}

/// Name of a container, the same in containerd. Containerd takes at most 76 characters, which a uid
/// and a long name exceed, so it is a hash of them.
pub(crate) fn container_id(sandbox: &SandboxId, name: &str, attempt: u32) -> ContainerId {
    let digest = Sha256::digest(format!("{sandbox}_{name}_{attempt}"));
    ContainerId::new(hex::encode(digest))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn attempts_have_names_that_containerd_takes() {
        let sandbox = sandbox_id("6a1f0c9e-0000-4000-8000-00000000002a", 0);
        let first = container_id(&sandbox, &"n".repeat(63), 0);
        assert_eq!(first.as_str().len(), 64);
        assert_ne!(first, container_id(&sandbox, &"n".repeat(63), 1));
    }
}
