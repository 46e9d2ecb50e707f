//! Runs real servers in their own network namespaces, and injects faults.
//!
//! * [`switch`] carries frames between the servers. It can delay, lose, double, hold and release
//!   them, or cut or narrow one direction.
//! * [`disk`] is a file system that knows which data was synced. It can lose the rest in a power
//!   cut, tear writes, fail them, or be full.
//! * [`machines`] starts servers on both. It can kill and pause them, change their clocks, and
//!   limit their memory.
//! * [`host`] is a machine for a node with real pods. A power cut ends all its processes, and its
//!   kernel forgets links, routes and rules.
//! * [`damage`] changes bytes in the files of a stopped server.
//! * [`ground`] names everything after the process that made it. So the next run can remove what a
//!   killed run left.
//!
//! This crate does not know what servers answer. The network namespaces are on one kernel, and one
//! program provides the file systems. So faults of real network cards, disks and their firmware are
//! not covered.

mod compat;
mod control_groups;
pub mod damage;
pub mod disk;
pub mod ground;
pub mod host;
pub mod limits;
pub mod machines;
mod memory;
pub mod switch;

use std::sync::{Mutex, MutexGuard, PoisonError};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
