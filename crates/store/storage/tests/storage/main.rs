//! The log and the state on disk.
#![allow(clippy::unwrap_used)]

mod bad_blocks;
mod disks;
mod kv;
mod log;
mod log_faults;
mod log_keys;
mod reclaim;
mod sealed;
mod vault;
