//! The contract of a container runtime: what the node agent asks of it, and what the agent can rely
//! on.
//!
//! It has the [`Runtime`] trait with its types. The feature `testing` adds a `fake` in memory, and
//! the `conformance` suite that the fake and every real runtime pass. A real runtime is a
//! back end of the [`driver`], which owns the life of its containers. What several back ends need
//! is here too: [`log`] files, control groups ([`cgroup`]), [`records`] on disk, [`signals`], the
//! [`oci`] description of a container, and what daemons over [`runc`] have in common.
//!
//! Nothing here starts a process. Restart policy, back-off and probes belong to the agent.
//!
//! Invariants of every runtime:
//! * one attempt of one container of one sandbox runs at most once, also after a restart of the
//!   agent;
//! * [`Runtime::list`] is the truth, and events only say when to look;
//! * [`Capabilities`] names everything that a runtime cannot isolate or limit;
//! * a container outlives the process that asked for it.

pub mod cgroup;
#[doc(hidden)]
mod changes;
#[cfg(feature = "testing")]
pub mod conformance;
pub mod contract;
pub mod driver;
pub mod error;
#[doc(hidden)]
mod exec_user;
#[cfg(feature = "testing")]
pub mod fake;
pub mod ipc;
#[doc(hidden)]
mod kept_layer;
pub mod limits;
pub mod log;
#[doc(hidden)]
mod machine;
pub mod mounts;
pub mod oci;
pub mod progress;
pub mod records;
pub mod runc;
pub mod seal;
pub mod signals;
pub mod sysctls;
#[doc(hidden)]
mod ulimits;

pub use contract::Runtime;
pub use contract::capabilities::{Capabilities, Capability, Support};
pub use contract::device::Device;
pub use contract::edits::{DeviceEdits, Hook, Ownership, Stage};
pub use contract::exec::{ExecExit, ExecInput, ExecOutput, ExecSession, ExecSpec, TerminalSize};
pub use contract::id::{ContainerId, SandboxId};
pub use contract::image::{ImageRequest, ImageStatus, ImageUser, StoredImage};
pub use contract::options::{Propagation, StartOptions};
pub use contract::protections::{AppArmor, Protection};
pub use contract::spec::{
    ContainerSpec, Mount, PodIdentity, Privileges, ProcessScope, PullPolicy, ResourceLimits, RunAs,
    SandboxSpec, Seccomp,
};
pub use contract::status::{
    ContainerState, ContainerStats, ContainerStatus, Exit, ExitReason, Inventory, RuntimeEvent,
    RuntimeVersion, SandboxState, SandboxStatus,
};
pub use error::RuntimeError;

#[doc(hidden)]
pub mod internal {
    pub use crate::cgroup::freezer::Freezer;
    pub use crate::changes::Changes;
    pub use crate::contract::exec::{PROBE_VARIABLE, carry_output};
    pub use crate::contract::loaded::{
        ImageArchive, ImageDetails, LoadedImage, LoadedImages, NameConflict,
    };
    pub use crate::exec_user::{AccountFiles, ExecOverrides, ExecUser};
    pub use crate::kept_layer::KeptLayer;
    pub mod ulimits {
        pub use crate::ulimits::*;
    }
    pub mod sharing {
        pub use crate::contract::sharing::*;
    }
    pub mod machine {
        pub use crate::machine::*;
    }
}

/// Walks and removes trees of files, and follows no symbolic link.
pub mod tree {
    pub use pontoon_files::tree::{Entry, remove, set_mode, walk};
}
