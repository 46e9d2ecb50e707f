//! What the simulation needs to run backups without a network or a real target.

pub use crate::context::with_repositories;
pub use crate::repositories::{Repositories, Repository, Snapshot, Wanted};
pub use crate::service::{for_clients, for_nodes};
