//! The runtime for Docker against a real dockerd: the suite of all runtimes, faults, and pulls.

#![allow(clippy::unwrap_used)]

#[allow(dead_code)] // The stories use the rest.
#[path = "../../../../tests/harness/engines.rs"]
mod engines;
mod faults;
mod pulls;
mod subject;

use subject::DockerSubject;

pontoon_runtime::conformance_suite!(DockerSubject::new);
