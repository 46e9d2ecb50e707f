//! What the agent and the shim tell each other, through files in an attempt's directory and one
//! line on a pipe.
//!
//! These are private formats between two copies of one binary, but a shim may be older than the
//! agent that finds it, so fields are only added, with defaults.

use jiff::Timestamp;
use oci_spec::runtime::LinuxSeccomp;
pub(crate) use pontoon_runtime::cgroup::CgroupPlan;
use pontoon_runtime::internal::{ExecOverrides, KeptLayer};
use pontoon_runtime::ipc::Ipc;
use pontoon_runtime::{ContainerSpec, RuntimeError, StartOptions};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::fmt::Display;
use std::io;
use std::path::PathBuf;

use crate::procfs;

/// Which namespaces a container gets of its own, as probed by the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Isolation {
    pub pid: bool,
    pub mount: bool,
    pub uts: bool,
}

/// Who is the first process of a container's pid namespace, where it has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FirstProcess {
    /// The shim. A program of the node then has the signals that it has on the node.
    #[default]
    Shim,
    /// The program, as images expect.
    Program,
    /// That of another process's namespace: the pod's own, or that of a target container.
    Pod(ProcessIdentity),
}

/// Where a container writes what belongs to no volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scratch {
    /// In the attempt's directory.
    Disk,
    /// In memory, where the file system of that directory cannot be the upper one of an overlay.
    Memory,
}

/// The root of an image, and what the image says of its programs that the pod can leave open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImagePlan {
    /// The digest that its name led to.
    pub target: String,
    /// The directories of its layers, the lowest first.
    pub layers: Vec<PathBuf>,
    pub scratch: Scratch,
    /// `USER[:GROUP]`, or nothing for root.
    pub user: String,
    /// The signal that asks the program to end.
    pub stop_signal: i32,
    /// What it declares with `VOLUME`.
    #[serde(default)]
    pub volumes: Vec<PathBuf>,
}

/// `users.json`: the user namespace of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Users {
    /// The node's id of the pod's root. The other ids follow it.
    pub first: u32,
    /// The namespace, as a file that `setns` accepts.
    pub namespace: PathBuf,
}

/// `plan.json`: all a shim needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LaunchPlan {
    pub spec: ContainerSpec,
    pub hostname: String,
    pub netns: Option<PathBuf>,
    pub resolv_conf: Option<PathBuf>,
    pub hosts: Option<PathBuf>,
    #[serde(default)]
    pub hostname_file: Option<PathBuf>,
    pub cgroups: CgroupPlan,
    pub isolation: Isolation,
    #[serde(default)]
    pub first_process: FirstProcess,
    /// `None` for a program of the node.
    #[serde(default)]
    pub image: Option<ImagePlan>,
    /// The pod's shared memory. Without it, a container of an image gets its own.
    #[serde(default)]
    pub ipc: Option<Ipc>,
    #[serde(default)]
    pub options: StartOptions,
    #[serde(default)]
    pub users: Option<Users>,
    /// In place of a writable layer of the attempt.
    #[serde(default)]
    pub kept_layer: Option<KeptLayer>,
    /// A profile that is loaded.
    #[serde(default)]
    pub apparmor: Option<String>,
    /// The `Localhost` profile of a program of the node. That of an image is in its description.
    #[serde(default)]
    pub seccomp: Option<LinuxSeccomp>,
    /// Whether its control group says which devices it may open.
    #[serde(default)]
    pub limits_devices: bool,
    /// What could not be enforced, in words; part of the status.
    pub warnings: Vec<String>,
}

/// A process that a later agent can recognise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    /// As the node sees it.
    pub pid: i32,
    /// See [`crate::procfs::ProcessStat::start`].
    pub start: u64,
    pub boot_id: String,
}

impl ProcessIdentity {
    /// A process by its number in the mounted `/proc`.
    pub(crate) fn of(pid: i32) -> io::Result<Self> {
        Ok(Self {
            pid,
            start: procfs::stat(pid)?.start,
            boot_id: procfs::boot_id(),
        })
    }
}

/// `shim.json`: written when the lock is held, before the program is started.
pub(crate) type ShimRecord = ProcessIdentity;

/// `started.json`: the program has been executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartedRecord {
    pub program: ProcessIdentity,
    pub started_at: Timestamp,
    /// Found by the shim; added to the plan's.
    pub warnings: Vec<String>,
}

/// Why a program could not be started or executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StartFailure {
    CommandNotFound { command: String, message: String },
    CannotRun { command: String, message: String },
    Preparation { message: String },
}

impl StartFailure {
    pub(crate) fn preparation(what: impl Display, why: impl Display) -> Self {
        Self::Preparation {
            message: format!("{what}: {why}"),
        }
    }

    /// With every cause of an error.
    pub(crate) fn caused(what: impl Display, error: &dyn Error) -> Self {
        let causes = std::iter::successors(Some(error), |error| (*error).source());
        let mut causes: Vec<String> = causes.map(ToString::to_string).collect();
        causes.dedup_by(|inner, outer| outer.contains(inner.as_str()));
        Self::preparation(what, causes.join(": "))
    }
}

/// Names the step of a start that an error belongs to.
pub(crate) trait Step<T> {
    fn step(self, what: impl Display) -> Result<T, StartFailure>;
}

impl<T, E: Error> Step<T> for Result<T, E> {
    fn step(self, what: impl Display) -> Result<T, StartFailure> {
        self.map_err(|error| StartFailure::caused(what, &error))
    }
}

impl From<RuntimeError> for StartFailure {
    fn from(error: RuntimeError) -> Self {
        let message = match error {
            RuntimeError::StartError { message } | RuntimeError::NotPermitted { message } => {
                message
            }
            other => other.to_string(),
        };
        Self::Preparation { message }
    }
}

impl From<StartFailure> for RuntimeError {
    fn from(failure: StartFailure) -> Self {
        match failure {
            StartFailure::CommandNotFound { command, message } => {
                Self::CommandNotFound { command, message }
            }
            StartFailure::CannotRun { command, message } => Self::CannotRun { command, message },
            StartFailure::Preparation { message } => Self::StartError { message },
        }
    }
}

/// The one line a shim writes to its standard output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The program runs; `started.json` says the same.
    Started,
    /// It does not; `exit.json` says the same.
    Failed(StartFailure),
    /// Another shim has this attempt, or had it.
    Exists,
    /// The shim itself failed before it marked the attempt; it can be repeated.
    Unable(String),
}

/// A command to run in a container, in a file that the helper removes once read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExecRequest {
    pub command: Vec<String>,
    pub env: Vec<(String, String)>,
    /// Columns and rows. The helper then sends the master over its standard input, a socket.
    pub terminal: Option<(u16, u16)>,
    /// The pid of the agent that asks. One of an earlier version does not say it.
    #[serde(default)]
    pub agent: Option<u32>,
    #[serde(default)]
    pub overrides: ExecOverrides,
}

impl LaunchPlan {
    /// What asks the program to end, if the pod or the image says so.
    pub(crate) fn stop_signal(&self) -> Option<i32> {
        let of_image = self.image.as_ref().map(|it| it.stop_signal);
        self.options.stop_signal.or(of_image)
    }

    /// Whether the shim is the first process of a pid namespace.
    pub(crate) fn shim_is_first(&self) -> bool {
        self.isolation.pid && self.first_process == FirstProcess::Shim
    }

    /// The node's id of a user or a group of the container.
    pub(crate) fn on_node(&self, id: u32) -> u32 {
        id.saturating_add(self.users.as_ref().map_or(0, |users| users.first))
    }
}

/// What the probe found: `None` where something works, else the kernel's words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProbeReport {
    pub pid_namespace: Option<String>,
    pub mount_namespace: Option<String>,
    pub uts_namespace: Option<String>,
    pub network_namespace: Option<String>,
    pub set_user: Option<String>,
    #[serde(default)]
    pub user_namespace: Option<String>,
    /// Roots of images.
    #[serde(default)]
    pub overlay: OverlayReport,
}

/// Whether layers can be joined to a root, and where its upper part lies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OverlayReport {
    pub scratch: Option<Scratch>,
    /// The kernel's words when there is no place.
    pub refusal: String,
}
