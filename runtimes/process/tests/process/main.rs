//! The process runtime. The test program is its own shim.
#![allow(clippy::unwrap_used, unsafe_code)]

mod advisories;
#[allow(dead_code, reason = "the tests of containerd use the rest")]
#[path = "../../../containerd/tests/containerd/subject_under_test.rs"]
mod containerd;
#[allow(dead_code, reason = "the tests of containerd use the rest")]
#[path = "../../../containerd/tests/containerd/daemon.rs"]
mod daemon;
mod host_conformance;
mod image;
mod image_conformance;
mod node;
mod parity;
mod subject_under_test;
