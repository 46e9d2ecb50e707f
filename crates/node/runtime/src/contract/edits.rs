//! What a device can ask of a container beyond variables and mounts. The caller makes sure of
//! [`Protection::DeviceEdits`](crate::Protection::DeviceEdits) first.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The default asks for nothing. Paths are those of mounts in the container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DeviceEdits {
    /// Those of one stage run in this order.
    pub hooks: Vec<Hook>,
    /// Mounts of devices in whose place the container gets a device file of its own.
    pub files: BTreeMap<PathBuf, Ownership>,
    /// Mounts with `nosuid`.
    pub no_set_id: BTreeSet<PathBuf>,
    /// Mounts with `noexec`.
    pub no_execution: BTreeSet<PathBuf>,
}

/// Who may open a device file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ownership {
    /// `None` for the container's user.
    pub uid: Option<u32>,
    /// `None` for the container's primary group.
    pub gid: Option<u32>,
    /// `None` for the mode of the node's file.
    pub mode: Option<u32>,
}

/// A program that gets the container's state on its standard input (opencontainers/runtime-spec,
/// "POSIX-platform Hooks"). Its serialized form is that of a CDI specification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hook {
    /// When it runs.
    #[serde(rename = "hookName")]
    pub stage: Stage,
    /// An absolute path.
    pub path: PathBuf,
    /// The first is the program's name.
    #[serde(default)]
    pub args: Vec<String>,
    /// Its whole environment, as `NAME=VALUE`.
    #[serde(default)]
    pub env: Vec<String>,
    #[serde(default)]
    timeout: Option<u32>,
}

/// The moments for hooks, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Stage {
    /// The mounts are made. It runs in the node's namespaces.
    #[serde(alias = "prestart")]
    CreateRuntime,
    /// It runs in the container's namespaces, which still have the node's root.
    CreateContainer,
    /// It is a program of the container.
    StartContainer,
    /// The container's program runs.
    Poststart,
    /// The container has ended.
    Poststop,
}

impl Hook {
    /// How long it may run.
    #[must_use]
    pub fn seconds(&self) -> u32 {
        let most = crate::limits::HOOK_SECONDS;
        self.timeout.filter(|it| *it > 0).unwrap_or(most).min(most)
    }
}
