//! The hollow runtime.
#![allow(clippy::unwrap_used)]

mod conformance;
mod simulation;
