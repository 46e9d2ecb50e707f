//! Runs pods as containers of containerd, with runc.
//!
//! [`ContainerdRuntime`] runs in the agent. A sandbox has no container of its own: its network
//! namespace comes from the agent, and its other shared namespaces are kept by mounts in the state
//! directory. Each container has a small process of ours beside containerd's shim, the logger
//! ([`log_main`]). It writes the log file and is the parent of the first process of the container's
//! pid namespace.
//!
//! Invariants:
//! * An attempt runs at most once. A mark in the state directory precedes the start of its program,
//!   and nothing with a mark is started again.
//! * The state directory knows how each container ended. An end is recorded before containerd
//!   forgets the task.
//! * While containerd does not answer, every call says [`pontoon_runtime::RuntimeError::Unavailable`]
//!   within seconds. Silence is never taken for an end.
//! * Everything in containerd is found by the container's id, so a step that was interrupted can be
//!   repeated or undone.

mod daemon;
mod handler;
mod layout;
pub mod library;
pub mod limits;
mod logger;
mod proto;
mod rootfs;
mod runtime;

pub use handler::Handler;
pub use logger::log_main;
pub use runtime::{ContainerdConfig, ContainerdRuntime, OpenError};
