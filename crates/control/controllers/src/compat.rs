//! Paths of the released version.

/// The former name of [`garbage_collector`](crate::garbage_collector).
pub mod owners {
    pub use crate::garbage_collector::*;
}
