//! Acting as another user, by Kubernetes' `Impersonate-*` headers. Pure.

use super::{ACCOUNT_PREFIX, Identity, account};
use crate::error::VerbError;
use http::{HeaderMap, HeaderName};
use k8s_openapi::api::core::v1::ServiceAccount;
use pontoon_api::Resource as _;
use pontoon_api::validation::format;
use pontoon_identity::peer::AUTHENTICATED;
use pontoon_objects::rbac::Request;

const PREFIX: &str = "impersonate-";
const UNAUTHENTICATED: &str = "system:unauthenticated";
const AUTHENTICATION: &str = "authentication.k8s.io";

fn names(headers: &HeaderMap) -> impl Iterator<Item = &HeaderName> {
    headers
        .keys()
        .filter(|name| name.as_str().starts_with(PREFIX))
}

/// Whether a request wants to act as somebody else.
pub(crate) fn is_asked(headers: &HeaderMap) -> bool {
    names(headers).next().is_some()
}

/// Takes the user out of the headers.
pub(super) fn take(headers: &mut HeaderMap) -> Result<Option<Identity>, VerbError> {
    let names: Vec<HeaderName> = names(headers).cloned().collect();
    if names.is_empty() {
        return Ok(None);
    }
    let mut wanted = Identity {
        groups: Vec::new(),
        ..pontoon_identity::users::user(String::new(), &[])
    };
    for name in names {
        let bad = |why: &str| VerbError::BadRequest(format!("the header {name} {why}"));
        for value in headers.get_all(&name) {
            let value =
                String::from_utf8(value.as_bytes().to_vec()).map_err(|_| bad("is not UTF-8"))?;
            match &name.as_str()[PREFIX.len()..] {
                "user" if wanted.user.is_empty() => wanted.user = value,
                "uid" if wanted.uid.is_empty() => wanted.uid = value,
                "user" | "uid" => return Err(bad("must be given once")),
                "group" => wanted.groups.push(value),
                other => {
                    let key = other
                        .strip_prefix("extra-")
                        .ok_or_else(|| bad("is not known"))?;
                    let key = percent_encoding::percent_decode_str(key).decode_utf8_lossy();
                    wanted
                        .extra
                        .entry(key.into_owned())
                        .or_default()
                        .push(value);
                }
            }
        }
        headers.remove(&name);
    }
    if wanted.user.is_empty() {
        return Err(VerbError::BadRequest(
            "impersonation needs the header Impersonate-User".into(),
        ));
    }
    Ok(Some(wanted))
}

/// What the sender must be allowed.
pub(super) fn rights(wanted: &Identity) -> Vec<Request<'_>> {
    let right = |group, resource, name| Request {
        verb: "impersonate",
        group,
        resource,
        name,
        ..Request::default()
    };
    let mut rights = vec![match account_of(&wanted.user) {
        Some((namespace, name)) => Request {
            namespace,
            ..right("", ServiceAccount::RESOURCE, name)
        },
        None => right("", "users", wanted.user.as_str()),
    }];
    rights.extend(
        wanted
            .groups
            .iter()
            .map(|group| right("", "groups", group.as_str())),
    );
    if !wanted.uid.is_empty() {
        rights.push(right(AUTHENTICATION, "uids", wanted.uid.as_str()));
    }
    for (subresource, values) in &wanted.extra {
        for value in values {
            rights.push(Request {
                subresource,
                ..right(AUTHENTICATION, "userextras", value.as_str())
            });
        }
    }
    rights
}

/// Adds the groups that such a user always has.
pub(super) fn completed(mut wanted: Identity) -> Identity {
    if let Some((namespace, name)) = account_of(&wanted.user).filter(|_| wanted.groups.is_empty()) {
        wanted.groups = account(namespace, name).groups;
    }
    let implied = if wanted.user == "system:anonymous" {
        UNAUTHENTICATED
    } else {
        AUTHENTICATED
    };
    if !wanted.in_group(implied) && !wanted.in_group(UNAUTHENTICATED) {
        wanted.groups.push(implied.to_owned());
    }
    wanted
}

fn account_of(user: &str) -> Option<(&str, &str)> {
    let (namespace, name) = user.strip_prefix(ACCOUNT_PREFIX)?.split_once(':')?;
    (format::dns_label(namespace).is_empty() && format::dns_subdomain(name).is_empty())
        .then_some((namespace, name))
}
