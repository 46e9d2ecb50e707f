//! Paths and traits of the released version.

/// The former name of [`garbage_collector`](crate::garbage_collector).
pub mod owners {
    pub use crate::garbage_collector::*;
}

// Its compiled device selectors lack these traits. They never change, so a panic leaves none half written.
impl std::panic::UnwindSafe for crate::scheduling::Scheduling {}
impl std::panic::RefUnwindSafe for crate::scheduling::Scheduling {}
