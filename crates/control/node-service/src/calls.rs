//! What all calls of agents share: who calls, and the form of an answer.

use pontoon_identity::Identity;
use pontoon_wire::internal::node::v1 as wire;
use tonic::{Request, Response, Status};

pub(crate) type Answer<T> = Result<Response<T>, Status>;

/// The node whose agent sends a request.
pub(crate) fn node_of<T>(request: &Request<T>) -> Result<String, Status> {
    let identity = request
        .extensions()
        .get::<Identity>()
        .ok_or_else(|| Status::unauthenticated("Unauthorized"))?;
    let node = identity.node().ok_or_else(|| {
        Status::permission_denied(format!(
            "user {:?} is not a node; only agents open sessions",
            identity.user
        ))
    })?;
    Ok(node.as_str().to_owned())
}

pub(crate) fn down(message: wire::down::Message) -> wire::Down {
    wire::Down {
        message: Some(message),
    }
}
