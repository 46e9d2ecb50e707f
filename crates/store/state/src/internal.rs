//! Shared with the other crates of Pontoon. It may change in any release.

pub mod marker;
