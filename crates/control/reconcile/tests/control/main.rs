//! The controllers and the scheduler at work on a store in memory, with nodes that start every pod at once.
//! What must hold at every revision is checked over the whole history, not only at the end.
#![allow(clippy::unwrap_used, missing_docs)]

mod cluster;
mod dependents;
mod forecast;
mod rollouts;
