//! What the simulation needs to run backups without a network or a real target.

use crate::Backups;
use crate::service::{ForClients, ForNodes};
use pontoon_wire::internal::{node, pontoon};

pub use crate::context::run_with;
pub use crate::repositories::{Repositories, Repository, Snapshot};

/// The service that clients call.
pub fn for_clients(backups: Backups) -> impl pontoon::v1::backups_server::Backups {
    ForClients(backups.0)
}

/// The service that nodes call.
pub fn for_nodes(backups: Backups) -> impl node::v1::backups_server::Backups {
    ForNodes::new(backups.0)
}
