//! What Pontoon's other crates need of this one. It may change in any release.

pub mod memory;

pub use crate::quota::rules::Quota;
