//! Runs pods as containers of Docker Engine, version 20.10 or later, with Docker's own settings.
//!
//! A sandbox is a pause container, whose namespaces the pod's containers join. The agent moves the
//! pod's network into it. Docker fetches images and keeps the output of programs, which this
//! runtime copies into the pod's log files.
//!
//! Invariants:
//! * Docker would run an ended container again, so no container of Docker is told twice to start.
//! * A record in the state directory precedes each container. One that has this node's label and no
//!   record is removed. No other container is touched.
//! * While Docker does not answer, calls say [`pontoon_runtime::RuntimeError::Unavailable`] within
//!   seconds. Silence is never taken for an end.
//! * An end is told when all output is in the log.

mod daemon;
mod frames;
mod images;
pub mod limits;
mod logs;
mod pause;
mod runtime;
mod spec;

pub use runtime::{DockerConfig, DockerRuntime, OpenError};
