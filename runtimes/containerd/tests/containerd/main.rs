//! The runtime for containerd, with a real daemon.
#![allow(clippy::unwrap_used, unsafe_code)]

mod conformance;
mod daemon;
mod faults;
mod library;
mod subject_under_test;
