//! The steps of admission for a CertificateSigningRequest: who asked, who approves, who signs.

mod issuer;
pub mod trust_bundle;

pub use issuer::Issuer;

use crate::rbac::inherent::node_of;
use crate::rbac::{Access, Request};
use crate::{Origin, Review, Stop, User};
use k8s_openapi::Resource as _;
use k8s_openapi::api::certificates::v1::{
    CertificateSigningRequest, CertificateSigningRequestCondition, CertificateSigningRequestSpec,
};
use k8s_openapi::api::core::v1::Node;
use pontoon_api::validation::Path;
use pontoon_api::{Body, FieldError};
use pontoon_state::View;
use pontoon_types::internal::conditions::time;
use serde_json::Value;

/// The API group of the requests.
pub const GROUP: &str = "certificates.k8s.io";
/// Their plural.
pub const PLURAL: &str = CertificateSigningRequest::URL_PATH_SEGMENT;

/// The signer of users' certificates.
pub const FOR_USERS: &str = "kubernetes.io/kube-apiserver-client";
/// The signer of nodes' certificates.
pub const FOR_NODES: &str = "kubernetes.io/kube-apiserver-client-kubelet";
const FOR_NODE_SERVERS: &str = "kubernetes.io/kubelet-serving";

/// The names under which servers write, and show themselves to clients and extensions.
const SERVERS: [&str; 4] = [
    "system:apiserver",
    "system:kube-aggregator",
    "front-proxy-client",
    "pontoon-server",
];

/// Why a signer of the cluster gives the requester no certificate of this subject, whoever approves.
#[must_use]
pub fn objection(view: &View, signer: &str, requester: &User, subject: &User) -> Option<String> {
    if subject.in_group("system:masters") {
        return Some(
            "no certificate is signed for system:masters: bind the role cluster-admin".into(),
        );
    }
    if SERVERS.contains(&subject.name.as_str()) || subject.name.ends_with(".pontoon.alt") {
        return Some(format!("{:?} is a name of the servers", subject.name));
    }
    let Some(node) = subject.name.strip_prefix("system:node:") else {
        let why = "only a subject with CN=system:node:NAME may be in system:nodes";
        return subject.in_group("system:nodes").then(|| why.into());
    };
    // Whoever may bootstrap nodes brings new ones, and gets none that has pods.
    let is_new = signer == FOR_NODES
        && node_of(requester).is_none()
        && view.of::<Node>().find("", node).is_none();
    let may = is_new || requester.name == subject.name || requester.in_group("system:masters");
    (!may).then(|| {
        format!("only node {node:?} and members of system:masters may ask for its certificate")
    })
}

/// Refuses a new request for its subject: Kubernetes' CertificateSubjectRestriction, and the part
/// of NodeRestriction about requests.
fn check_subject(review: &Review<'_>, spec: &CertificateSigningRequestSpec) -> Result<(), Stop> {
    let signer = spec.signer_name.as_str();
    let Some(subject_of) = review.request.subject_of else {
        return Ok(());
    };
    let subject = || subject_of(&spec.request.0).ok();
    let why = if node_of(review.user).is_some()
        && [FOR_NODES, FOR_NODE_SERVERS].contains(&signer)
        && subject().is_none_or(|subject| subject.name != review.user.name)
    {
        Some(format!(
            "a node may ask {signer} only for CN={}",
            review.user.name
        ))
    } else if [FOR_USERS, FOR_NODES].contains(&signer) {
        // The signer fails a request that cannot be read.
        subject().and_then(|subject| objection(review.view, signer, review.user, &subject))
    } else {
        None
    };
    why.map_or(Ok(()), |why| review.forbid(why))
}

/// Writes the requester into a new request, and the time into conditions that have none.
pub(crate) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if !review.target.is(GROUP, PLURAL) {
        return Ok(());
    }
    let (user, old) = (review.user, review.old_as::<CertificateSigningRequest>()?);
    Ok(review.edit(body, |new: &mut CertificateSigningRequest| {
        let Some(old) = old else {
            new.spec.username = Some(user.name.clone());
            new.spec.groups = Some(user.groups.clone());
            new.spec.uid = Some(user.uid.clone());
            new.spec.extra = Some(user.extra.clone()).filter(|extra| !extra.is_empty());
            return;
        };
        let mut stored = old.status.iter().flat_map(|it| &it.conditions).flatten();
        for new in new
            .status
            .iter_mut()
            .flat_map(|it| &mut it.conditions)
            .flatten()
        {
            let [updated, changed] = match stored.next() {
                Some(old) if old.type_ == new.type_ && old.status == new.status => {
                    [&old.last_update_time, &old.last_transition_time].map(Clone::clone)
                }
                _ => [review.now; 2].map(time).map(Some),
            };
            new.last_update_time = new.last_update_time.take().or(updated);
            new.last_transition_time = new.last_transition_time.take().or(changed);
        }
    })?)
}

/// Only `approval` decides, only `status` takes the certificate, and each needs a right for the signer.
pub(crate) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let Some(new) = review.new_as::<CertificateSigningRequest>()? else {
        return Ok(());
    };
    if review.creates(GROUP, PLURAL) {
        return check_subject(review, &new.spec);
    }
    let (target, old) = (review.target, review.old_as::<CertificateSigningRequest>()?);
    let Some(old) = old.filter(|_| review.request.origin == Origin::Client) else {
        return Ok(());
    };
    let [before, after] = [old, new].map(|it| it.status.as_ref()?.certificate.as_ref());
    let elsewhere = |field: &str, why: &str| {
        review.refuse_if_any([FieldError::forbidden(&Path::new(field), why)])
    };
    let verb = match target.subresource.as_str() {
        "approval" if after != before => {
            return elsewhere(
                "status.certificate",
                "write the certificate to the subresource status",
            );
        }
        "approval" => "approve",
        _ if new.status == old.status => return Ok(()),
        _ if decisions(new).ne(decisions(old)) => {
            return elsewhere(
                "status.conditions",
                "approve or deny through the subresource approval",
            );
        }
        _ => "sign",
    };
    let signer = old.spec.signer_name.as_str();
    let domain = format!("{}/*", signer.split('/').next().unwrap_or(""));
    let right = Request {
        verb,
        group: GROUP,
        resource: "signers",
        ..Request::default()
    };
    let may = |name: &str| Access::of(review.view).allows(review.user, &Request { name, ..right });
    if may(signer) || may(&domain) {
        return Ok(());
    }
    let user = &review.user.name;
    review.forbid(format!(
        "User {user:?} cannot {right} for the signer {signer}"
    ))
}

fn decisions(
    request: &CertificateSigningRequest,
) -> impl Iterator<Item = &CertificateSigningRequestCondition> {
    let conditions = request
        .status
        .iter()
        .flat_map(|it| &it.conditions)
        .flatten();
    conditions.filter(|it| it.type_ == "Approved" || it.type_ == "Denied")
}
