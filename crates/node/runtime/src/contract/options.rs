//! What few containers need at their start.

use oci_spec::runtime::PosixRlimit;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::edits::DeviceEdits;
use super::id::ContainerId;
use super::protections::AppArmor;

/// Which way later mounts below a volume travel: `mountPropagation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Propagation {
    /// The container sees those of the node.
    HostToContainer,
    /// The node also sees those of the container.
    Bidirectional,
}

/// Goes with a [`ContainerSpec`](crate::ContainerSpec). The default asks for nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StartOptions {
    /// One of [`Runtime::other_handlers`](crate::Runtime::other_handlers).
    pub handler: Option<String>,
    /// A running container of the sandbox whose processes this one sees. It counts only with
    /// [`ProcessScope::Container`](crate::ProcessScope::Container).
    pub target: Option<ContainerId>,
    /// Whether it has the node's ipc namespace and /dev/shm.
    pub host_ipc: bool,
    /// Names and values of kernel parameters, to be set in the sandbox's namespaces.
    pub sysctls: Vec<(String, String)>,
    /// By the path in the container. The caller has [shared](crate::mounts::share) the sources.
    pub propagation: BTreeMap<PathBuf, Propagation>,
    /// Read-only volumes, by the path in the container, whose inner mounts must be read-only too.
    pub recursive_read_only: BTreeSet<PathBuf>,
    /// The signal that asks it to end, in place of the image's.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<i32>,
    /// Its AppArmor profile.
    pub apparmor: AppArmor,
    /// Whether it must only start in a sandbox that has
    /// [its own users](crate::SandboxSpec::set_own_users).
    pub own_users: bool,
    /// Whether nothing of /proc and /sys is hidden: `procMount: Unmasked`.
    pub unmasked_proc: bool,
    /// Limits of getrlimit(2), also for commands beside the program.
    #[doc(hidden)]
    pub ulimits: Vec<PosixRlimit>,
    /// Volumes, by the path in the container, in whose place it gets an empty tmpfs with these
    /// options of mount(8). Only a container of an image can have any.
    #[doc(hidden)]
    pub tmpfs: BTreeMap<PathBuf, String>,
    /// A directory of the caller in which the writable layer lasts from one attempt to the next. A
    /// runtime that cannot use it says so in the warnings of each restart.
    #[doc(hidden)]
    pub kept_layer: Option<PathBuf>,
    /// What its devices need. Only a container of an image can have any.
    pub edits: DeviceEdits,
}

impl Propagation {
    /// The word of mount(8), which runc and Docker take.
    #[must_use]
    pub fn option(self) -> &'static str {
        match self {
            Self::HostToContainer => "rslave",
            Self::Bidirectional => "rshared",
        }
    }
}
