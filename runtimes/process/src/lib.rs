//! Runs pods as processes of the node, without a daemon: programs of the node itself
//! (`image: host`) and those of images.
//!
//! A [`ProcessRuntime`] runs in the agent. Each container has a small supervisor, the shim. The
//! shim is the agent's own program, started with a hidden subcommand that calls [`shim_main`]. It
//! leaves the agent's session, owns the streams and the exit status of the program, and ends
//! together with the program.
//!
//! Images are those of [`pontoon_images`]. A container of an image is set up by libcontainer, from
//! the description of [`pontoon_runtime::oci`]. A node that cannot join layers runs `host` alone,
//! and says so.
//!
//! Invariants:
//! * An attempt runs at most once. The shim holds a lock on the directory of the attempt during its
//!   whole life, and leaves a mark there before its first fork. No shim starts where there is a
//!   mark.
//! * The directory is the truth. The holder of the lock writes `started.json` and `exit.json`. They
//!   appear complete or not at all, and never change. The agent's memory holds a copy.
//! * No process of a container outlives it. Where the node permits it, the shim or the program of
//!   an image is the init of a pid namespace. Then even a killed shim ends all descendants.
//!   Elsewhere the shim is a subreaper and kills the processes that it adopts.
//! * A container of an image reaches no file of the node but its volumes and the pod's own files.
//! * Nothing of ours runs in a container of an image, except the first process of a pod's pid
//!   namespace. That one has fewer rights than any container.
//! * A volume does not change the file system of the node. Missing paths are created in a private
//!   mount namespace (see [the mounts of `shim`](crate::shim)).
//! * [`pontoon_runtime::Capabilities`] and the warnings of a container name everything that the
//!   node does not permit.

#![allow(unsafe_code)] // System calls that no crate wraps: pidfds, the mount API, fork. Each site says why it is sound.

mod attached;
mod descriptors;
mod layout;
pub mod limits;
mod plan;
mod procfs;
mod runtime;
mod seccomp;
pub mod shim;
mod syscall;

use pontoon_runtime::cgroup;
pub use runtime::{ImageStore, OpenError, ProcessConfig, ProcessRuntime};
pub use shim::shim_main;
