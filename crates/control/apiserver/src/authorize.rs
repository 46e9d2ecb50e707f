//! Who may do what. The rules are in [`pontoon_objects::rbac`]; here they become checks and
//! refusals. A program that embeds the server can bring an [`Authorizer`] of its own.

mod checks;
mod compat;

pub(crate) use checks::selecting;
pub use compat::{Attributes, path_refusal, refusal};

use crate::error::VerbError;
use crate::request::ResourceName;
use pontoon_identity::Identity;
use pontoon_objects::rbac::Request;

/// Decides who may do what.
pub trait Authorizer: Send + Sync + 'static {
    /// `Ok` when it is allowed.
    ///
    /// # Errors
    /// Why not, in words for the user.
    fn authorize(&self, attributes: &Attributes<'_>) -> Result<(), String>;

    /// `Ok` when the user may read a document of the server, such as `/metrics`.
    ///
    /// # Errors
    /// Why not, in words for the user; empty when there is nothing to add.
    fn authorize_path(&self, identity: &Identity, path: &str) -> Result<(), String>;

    /// Whether the server decides by the roles in the store, instead of asking this authorizer.
    fn follows_roles(&self) -> bool {
        false
    }
}

/// The cluster's roles. Asked by itself, it answers as a cluster with only the built-in ones.
#[derive(Debug, Clone, Copy)]
pub struct BuiltIn;

impl Authorizer for BuiltIn {
    fn authorize(&self, attributes: &Attributes<'_>) -> Result<(), String> {
        compat::without_store(attributes.identity, &attributes.request())
    }

    fn authorize_path(&self, identity: &Identity, path: &str) -> Result<(), String> {
        compat::without_store(identity, &reading(path))
    }

    fn follows_roles(&self) -> bool {
        true
    }
}

/// The right to read a document of the server.
pub(crate) fn reading(path: &str) -> Request<'_> {
    Request {
        verb: "get",
        path,
        ..Request::default()
    }
}

fn denial(identity: &Identity, request: &Request<'_>, why: &str) -> VerbError {
    let colon = if why.is_empty() { "" } else { ": " };
    VerbError::Forbidden {
        resource: names(request),
        name: request.name.to_owned(),
        detail: format!("User {:?} cannot {request}{colon}{why}", identity.user),
        cause: None,
    }
}

/// Rules know neither version nor kind, so only a built-in kind gets them.
fn names(request: &Request<'_>) -> ResourceName {
    let mut known = pontoon_api::kinds::all()
        .iter()
        .map(|kind| kind.descriptor());
    match known.find(|kind| (kind.group, kind.plural) == (request.group, request.resource)) {
        Some(kind) => ResourceName::of(kind),
        None => ResourceName {
            group: request.group.to_owned().into(),
            version: "".into(),
            plural: request.resource.to_owned().into(),
            kind: "".into(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authenticate::{administrator, agent};
    use crate::request::Verb;

    fn may(identity: &Identity, verb: Verb, plural: &str, namespace: &str, name: &str) -> bool {
        let (plural, group) = plural.split_once('.').unwrap_or((plural, ""));
        let resource = ResourceName {
            group: group.to_owned().into(),
            version: "v1".into(),
            plural: plural.to_owned().into(),
            kind: "X".into(),
        };
        BuiltIn
            .authorize(&Attributes {
                identity,
                verb,
                resource: &resource,
                subresource: "",
                namespace,
                name,
            })
            .is_ok()
    }

    #[test]
    fn a_node_touches_only_its_own() {
        let node = agent("a");
        assert!(may(&node, Verb::Update, "nodes", "", "a"));
        assert!(!may(&node, Verb::Update, "nodes", "", "b"));
        assert!(!may(&node, Verb::Delete, "nodes", "", "a"));
        assert!(!may(&node, Verb::Get, "secrets", "default", "x"));
        assert!(!may(&node, Verb::Update, "pods", "default", "x"));
        assert!(!may(&node, Verb::Get, "services.example.com", "", ""));
        assert!(may(
            &node,
            Verb::Update,
            "leases.coordination.k8s.io",
            "kube-node-lease",
            "a"
        ));
        assert!(may(&node, Verb::Watch, "services", "", ""));
    }

    #[test]
    fn administrators_may_everything_and_strangers_nothing() {
        assert!(may(
            &administrator("root"),
            Verb::Delete,
            "secrets",
            "x",
            "y"
        ));
        let stranger = Identity {
            groups: vec![],
            ..administrator("x")
        };
        assert!(!may(&stranger, Verb::Get, "services", "", ""));
    }
}
