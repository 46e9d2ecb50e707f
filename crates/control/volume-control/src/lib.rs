//! The leader's work on local volumes: orders for their nodes, operations, moves, and replicas.
//!
//! No data is stored here. It reaches nodes only through the ports `Nodes` and `Puller`. All its items
//! are internal, and may change in any release.

mod compat;
mod limits;
mod metrics;
mod moves;
mod nodes;
mod operations;
mod orders;
mod replicas;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub mod internal {
    pub use crate::metrics::describe_metrics;
    pub use crate::moves::{Locked, await_move, begin_moves, find_move, run_moves, start_moves};
    pub use crate::nodes::{Counters, MoveError, Nodes, Transfer};
    pub use crate::replicas::{prepare_replicas, run_replicas, take_replica_note};

    pub mod assignment {
        pub use crate::replicas::assignment::*;
    }

    pub mod limits {
        pub use crate::limits::*;
    }

    pub mod operations {
        pub use crate::operations::*;
    }

    pub mod orders {
        pub use crate::orders::*;
    }
}
