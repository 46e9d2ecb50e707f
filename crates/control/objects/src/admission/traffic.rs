//! Writes that would take the traffic of others (ADR 30).
//!
//! Only what a write adds is judged, so objects from before the rules can still be changed.

mod addresses;
mod ipv6_nodes;
#[cfg(test)]
mod tests;

pub(super) use addresses::has_right_everywhere;

use super::host_image::pod_of;
use crate::outline::Metadata;
use crate::traffic::{self, ports};
use crate::write::Source;
use crate::{Operation, Origin, Review, Stop};
use k8s_openapi::api::core::v1::{Namespace, Service};
use pontoon_api::FieldError;
use pontoon_api::validation::Path;
use pontoon_routes::tenancy::{EXTERNAL_NAMES_LABEL, GRANT_ANNOTATION, is_grant};
use serde_json::Value;

/// Controllers only carry out templates and selectors, which passed this step.
pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let is_write = matches!(review.operation, Operation::Create | Operation::Update);
    let Some(object) = object.filter(|_| is_write && review.request.origin == Origin::Client)
    else {
        return Ok(());
    };
    if review.target.is_kind::<Namespace>() {
        return namespace(review, object);
    }
    if review.writes_kind::<Service>() {
        judge_ports(review, object)?;
    }
    ipv6_nodes::warn(review, object);
    match host_port(review, object).or(addresses::objection(review)?) {
        Some(why) if traffic::is_enforced(review.view) => review.forbid(why),
        _ => Ok(()),
    }
}

/// The right to write a Namespace is not enough for an administrator's words on it.
fn namespace(review: &Review<'_>, new: &Value) -> Result<(), Stop> {
    let both = [Metadata::of(review.old), Metadata::of(new)];
    for (map, key, expected) in [
        ("labels", ports::LABEL, "allowed"),
        ("labels", EXTERNAL_NAMES_LABEL, "anywhere or checked"),
        (
            "annotations",
            GRANT_ANNOTATION,
            "host names, patterns, _ or *, with commas",
        ),
    ] {
        let [old, value] = both.each_ref().map(|it| match key {
            GRANT_ANNOTATION => it.annotations.text(key),
            _ => it.labels.text(key),
        });
        if value == old {
            continue;
        }
        if !ports::is_administrator(review.view, review.user) {
            let why = format!("only a cluster administrator may change {key}");
            return review.forbid(why);
        }
        let fits = |value: &&str| match key {
            GRANT_ANNOTATION => is_grant(value),
            EXTERNAL_NAMES_LABEL => matches!(*value, "anywhere" | "checked"),
            _ => *value == "allowed",
        };
        if let Some(wrong) = value.filter(|value| !fits(value)) {
            let path = format!("metadata.{map}[{key}]");
            let error =
                FieldError::invalid(&Path::new(&path), wrong, format!("must be {expected}"));
            return review.refuse_if_any([error]);
        }
    }
    Ok(())
}

/// A service gets all its ports at the nodes or none. It is stored without them, because its cluster
/// IP and its node ports work, unless it would lose a port at which it serves.
fn judge_ports(review: &Review<'_>, service: &Value) -> Result<(), Stop> {
    let (view, wanted) = (review.view, ports::wanted(review.view, service));
    if wanted.is_empty() {
        return Ok(());
    }
    let refusal = ports::refusal_with(view, service, ports::granted(review, service));
    let held = review.old.map(ports::held).unwrap_or_default();
    let added = &wanted - &held;
    if let Some(kept) = wanted.intersection(&held).next()
        && !added.is_empty()
        && let Some(why) = refusal.clone().or_else(|| ports::taken(view, &added))
    {
        return review.forbid(format!("the service would lose port {kept}: {why}"));
    }
    if let Some(why) = refusal {
        review.warn(format!("the service gets no external address: {why}"));
    }
    Ok(())
}

fn host_port(review: &Review<'_>, object: &Value) -> Option<String> {
    let (view, resource) = (review.view, review.target.kind.storage());
    let ports_of = |object| pod_of(&resource, object).map(ports::of_pod);
    let wanted = ports_of(object).filter(|ports| !ports.is_empty())?;
    let mut allowed = review.old.and_then(ports_of).unwrap_or_default();
    if ports::are_open_to(view, &review.target.namespace) {
        return None;
    }
    if ports::is_administrator(view, review.user) {
        let meant = review.source.object().unwrap_or(object);
        let is_undo = matches!(review.source, Source::Earlier(_));
        let meant = ports_of(meant).into_iter().flatten();
        allowed.extend(meant.filter(|port| is_undo || !ports::has_sites(view, *port)));
    }
    let mut added = wanted.difference(&allowed);
    let port = added.find(|port| ports::is_gateways(view, **port))?;
    Some(format!(
        "port {port} of the nodes belongs to the gateway: use an Ingress or another hostPort, or have an administrator run {}",
        ports::advice(&review.target.namespace)
    ))
}
