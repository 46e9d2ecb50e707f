//! What the simulation needs to run backups without a network or a real target.

pub use crate::context::run_with;
pub use crate::repositories::{Repositories, Repository, Snapshot};
pub use crate::service::{for_clients, for_nodes};
