//! What only a program with an [`Authorizer`] of its own needs. The product decides by roles.

use super::{Authorizer, denial, names, reading};
use crate::authenticate::{ADMINISTRATORS, Identity};
use crate::error::VerbError;
use crate::request::{ResourceName, Verb, user_of};
use pontoon_objects::rbac::{Access, Request};
use pontoon_state::View;

/// What is asked, as rules see it.
#[derive(Debug, Clone)]
pub struct Attributes<'a> {
    /// Who asks.
    pub identity: &'a Identity,
    /// What is to be done.
    pub verb: Verb,
    /// To which resource.
    pub resource: &'a ResourceName,
    /// To which part of it; empty for the whole.
    pub subresource: &'a str,
    /// Where; empty for the cluster or all namespaces.
    pub namespace: &'a str,
    /// To which object; empty for a collection.
    pub name: &'a str,
}

impl Attributes<'_> {
    pub(super) fn request(&self) -> Request<'_> {
        Request {
            verb: self.verb.as_str(),
            group: &self.resource.group,
            resource: &self.resource.plural,
            subresource: self.subresource,
            namespace: self.namespace,
            name: self.name,
            ..Request::default()
        }
    }
}

/// Kubernetes' text for the refusal of a document.
#[must_use]
pub fn path_refusal(identity: &Identity, path: &str, why: &str) -> VerbError {
    denial(identity, &reading(path), why)
}

/// Kubernetes' text for a refusal.
#[must_use]
pub fn refusal(attributes: &Attributes<'_>, why: &str) -> VerbError {
    denial(attributes.identity, &attributes.request(), why)
}

pub(super) fn without_store(identity: &Identity, request: &Request<'_>) -> Result<(), String> {
    Access::of(&View::default())
        .decide(&user_of(identity), request)
        .map(drop)
}

pub(super) fn ask(
    authorizer: &dyn Authorizer,
    identity: &Identity,
    request: &Request<'_>,
) -> Result<(), String> {
    let Request {
        subresource,
        namespace,
        name,
        path,
        ..
    } = *request;
    match Verb::ALL.iter().find(|verb| verb.as_str() == request.verb) {
        _ if !path.is_empty() => authorizer.authorize_path(identity, path),
        _ if (request.group, request.resource)
            == ("authentication.k8s.io", "selfsubjectreviews") =>
        {
            Ok(())
        }
        Some(&verb) => authorizer.authorize(&Attributes {
            identity,
            verb,
            resource: &names(request),
            subresource,
            namespace,
            name,
        }),
        None => identity
            .in_group(ADMINISTRATORS)
            .then_some(())
            .ok_or_else(String::new),
    }
}
