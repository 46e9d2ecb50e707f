//! The state machine, through its public interface.
#![allow(clippy::unwrap_used)]

mod compression;
mod large_transactions;
mod machine;
mod markers;
mod object_revisions;
mod restore;
mod starts;
mod store;
