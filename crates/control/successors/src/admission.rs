//! How a successor passes admission before its controller creates it.

use pontoon_objects::{Origin, Request, VerbError, respond};
use pontoon_world::World;

/// Pods pass admission as those of ReplicaSets do.
pub fn controller_request(world: &World) -> Request {
    Request::of_controller("replicaset-controller", Origin::Controller, world)
}

/// Whether the store has failed, and nothing has refused the write.
pub fn is_transient(error: &VerbError) -> bool {
    matches!(respond::http_code(error), 409 | 429 | 503 | 504)
}
