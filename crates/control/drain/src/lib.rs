//! Empties a node (ADR 63). A drain is a check and then steps, which any server takes on the newest
//! view. What must outlast its caller is in the cordon, the spares and the records of moves.
//!
//! It evicts no pod itself: it says which are due, and the API server evicts them with the rights of
//! the caller. All its items are internal, and may change in any release.
//!
//! Invariants:
//! - the check writes nothing, so a refused drain leaves no cordon;
//! - no pod is due while an operation has one of its PVCs locked;
//! - a drain that moves volumes is done only when the node has no data that a PVC or a pod needs.

mod check;
mod data;
mod forecast;
mod locks;
mod replicas;
mod step;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub mod internal {
    pub use crate::forecast::{Allowances, exceeded_budgets};
    pub use crate::locks::operations_on;
    pub use crate::step::step;
}
