//! Whether what a token says still holds: its times, its account, and what it is bound to. Pure.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, Pod, Secret, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_identity::Identity;
use pontoon_identity::account_token::{Claims, Named};
use pontoon_identity::users::account;
use pontoon_state::{Stored, View};
use std::collections::BTreeMap;

/// How far clocks may differ, and how long an object that is being deleted still counts: Kubernetes' leeway.
const LEEWAY: SignedDuration = SignedDuration::from_secs(60);

/// Why a token does not count.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// No newer view would change it.
    Invalid(String),
    /// The view lacks an object, which a newer one may have.
    Missing(String),
}

impl Fault {
    pub(super) fn into_text(self) -> String {
        match self {
            Self::Invalid(text) | Self::Missing(text) => text,
        }
    }
}

/// The account as a user.
pub(super) fn identity(view: &View, claims: &Claims, now: Timestamp) -> Result<Identity, Fault> {
    let seconds = now.as_second();
    if seconds > claims.exp.saturating_add(LEEWAY.as_secs()) {
        return Err(Fault::Invalid("service account token has expired".into()));
    }
    if seconds < claims.nbf.saturating_sub(LEEWAY.as_secs()) {
        return Err(Fault::Invalid(
            "service account token is not valid yet".into(),
        ));
    }
    let bound = &claims.kubernetes;
    let lives = |resource: &str, namespace: &str, named: &Named| {
        let object = view.of_resource(resource).find(namespace, &named.name);
        object
            .filter(|object| *object.meta().uid == *named.uid)
            .is_some_and(|object| !was_deleted(object, now))
    };
    let account_of = &bound.serviceaccount;
    if !lives(ServiceAccount::RESOURCE, &bound.namespace, account_of) {
        let (namespace, name) = (&bound.namespace, &account_of.name);
        return Err(Fault::Missing(format!(
            "service account {namespace}/{name} has been deleted"
        )));
    }
    // The node of a bound pod is told and not looked at: the pod ends with it.
    let node = bound.node.as_ref().filter(|_| bound.pod.is_none());
    let others = [
        (Pod::RESOURCE, bound.namespace.as_str(), bound.pod.as_ref()),
        (
            Secret::RESOURCE,
            bound.namespace.as_str(),
            bound.secret.as_ref(),
        ),
        (Node::RESOURCE, "", node),
    ];
    for (resource, namespace, named) in others {
        if named.is_some_and(|named| !lives(resource, namespace, named)) {
            return Err(Fault::Missing(
                "service account token has been invalidated".into(),
            ));
        }
    }
    let mut identity = account(&bound.namespace, &account_of.name);
    identity.uid.clone_from(&account_of.uid);
    identity.extra = extra(claims);
    Ok(identity)
}

/// Whether an object's deletion is due for longer than clocks may differ. A pod has its grace period until then.
fn was_deleted(object: Stored<'_>, now: Timestamp) -> bool {
    #[derive(serde::Deserialize)]
    struct Partial {
        metadata: ObjectMeta,
    }
    if !object.meta().deleting {
        return false;
    }
    // An object that cannot be read keeps no token alive.
    let Ok(Partial { metadata }) = object.object().content() else {
        return true;
    };
    let due = metadata.deletion_timestamp;
    due.is_none_or(|due| due.0 < now - LEEWAY)
}

/// What Kubernetes tells of a token beside the user: its id, and the pod and node that have it.
fn extra(claims: &Claims) -> BTreeMap<String, Vec<String>> {
    let (pod, node) = (&claims.kubernetes.pod, &claims.kubernetes.node);
    let part = |of: &Option<Named>, part: fn(&Named) -> &String| of.as_ref().map(part).cloned();
    let facts = [
        ("credential-id", Some(format!("JTI={}", claims.jti))),
        ("node-name", part(node, |named| &named.name)),
        ("node-uid", part(node, |named| &named.uid)),
        ("pod-name", part(pod, |named| &named.name)),
        ("pod-uid", part(pod, |named| &named.uid)),
    ];
    facts
        .into_iter()
        .filter_map(|(name, value)| {
            let value = value.filter(|value| !value.is_empty())?;
            Some((format!("authentication.kubernetes.io/{name}"), vec![value]))
        })
        .collect()
}
