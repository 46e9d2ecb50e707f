//! The objects that a binding gives to its policy as `params`.

use super::configuration::{MUTATING_POLICIES, VALIDATING_POLICIES};
use super::{matching, subject};
use crate::limits::POLICY_PARAMS;
use crate::rbac::{self, Access};
use crate::{Catalogue, Origin, Review, Stop, outline};
use k8s_openapi::api::admissionregistration::v1::{ParamKind, ParamRef};
use pontoon_api::{KindRef, Scope};
use pontoon_state::Key;
use serde::Deserialize;
use serde_json::{Value, json};

/// What a policy or a binding of either sort says about parameters.
#[derive(Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ParamSpec {
    param_kind: Option<ParamKind>,
    param_ref: Option<ParamRef>,
    policy_name: Option<String>,
}

/// The values of `params`, or what is wrong with the binding. The policy runs once for each.
pub(super) fn find(
    review: &Review<'_>,
    named: Option<&ParamKind>,
    reference: Option<&ParamRef>,
) -> Result<Result<Vec<Value>, String>, Stop> {
    let Some((named, reference)) = named.zip(reference) else {
        return Ok(Ok(vec![Value::Null]));
    };
    let Some(kind) = kind(review, named) else {
        return Ok(Err(format!("the paramKind {} is not served", json!(named))));
    };
    let mut found = stored(review, &kind, reference);
    for params in found.iter_mut().flatten() {
        *params = subject::in_version(review, &kind, params)?.into_owned();
    }
    Ok(found)
}

/// A policy can put its parameters in a message. So whoever names them must be allowed to read them.
pub(super) fn authorize(review: &Review<'_>, object: &Value) -> Result<(), Stop> {
    let spec: ParamSpec = outline::spec(object);
    if review.request.origin != Origin::Client
        || (spec.param_kind.is_none() && spec.param_ref.is_none())
        || review.old.is_some_and(|old| spec == outline::spec(old))
    {
        return Ok(());
    }
    let is_mutating = review.target.descriptor().kind.starts_with("Mutating");
    let policies = if is_mutating {
        MUTATING_POLICIES
    } else {
        VALIDATING_POLICIES
    };
    let policy = review.find(&Key::new(
        policies,
        "",
        &spec.policy_name.unwrap_or_default(),
    ));
    let policy: ParamSpec = outline::spec(policy.as_ref().unwrap_or(object));
    let kind = policy.param_kind.and_then(|named| kind(review, &named));
    let reference = spec.param_ref.unwrap_or_default();
    let request = rbac::Request {
        verb: if reference.selector.is_none() {
            "get"
        } else {
            "list"
        },
        group: kind.as_ref().map_or("*", |kind| kind.descriptor().group),
        resource: kind.as_ref().map_or("*", |kind| kind.descriptor().plural),
        namespace: reference.namespace.as_deref().unwrap_or(""),
        name: reference.name.as_deref().unwrap_or(""),
        ..rbac::Request::default()
    };
    if Access::of(review.view).allows(review.user, &request) {
        return Ok(());
    }
    let detail = format!(
        "to use them as parameters, user {:?} must be allowed to {} {:?}",
        review.user.name, request.verb, request.resource
    );
    review.forbid(detail)
}

fn kind(review: &Review<'_>, named: &ParamKind) -> Option<KindRef> {
    Catalogue::of(review.view).by_kind(named.api_version.as_deref()?, named.kind.as_deref()?)
}

fn stored(review: &Review<'_>, kind: &KindRef, reference: &ParamRef) -> Result<Vec<Value>, String> {
    let namespace = match (kind.descriptor().scope, reference.namespace.as_deref()) {
        (Scope::Cluster, None) => None,
        (Scope::Cluster, Some(_)) => {
            return Err(
                "paramRef.namespace must not be set for a cluster-scoped paramKind".to_owned(),
            );
        }
        (Scope::Namespaced, named) => Some(
            named
                .or(review.target.scope())
                .ok_or("paramRef.namespace must be set to match cluster-scoped resources")?,
        ),
    };
    let resource = kind.storage();
    let found: Vec<_> = if let Some(name) = &reference.name {
        review
            .find(&Key::new(&resource, namespace.unwrap_or(""), name))
            .into_iter()
            .collect()
    } else {
        let selector = matching::selector(reference.selector.as_ref());
        let selected = review
            .view
            .of_resource(&resource)
            .list(namespace)
            .filter(|object| {
                let label = |label: &str| object.meta().labels.get(label).map(|value| &**value);
                selector
                    .as_ref()
                    .is_none_or(|selector| selector.matches(label))
            });
        selected
            .take(POLICY_PARAMS + 1)
            .map(|stored| stored.object().value())
            .collect::<Result<_, _>>()
            .map_err(|error| error.to_string())?
    };
    if found.len() > POLICY_PARAMS {
        return Err(format!(
            "paramRef.selector selects more than {POLICY_PARAMS} objects"
        ));
    }
    if found.is_empty() && reference.parameter_not_found_action.as_deref() == Some("Deny") {
        return Err(
            "no params found for policy binding with `Deny` parameterNotFoundAction".to_owned(),
        );
    }
    Ok(found)
}
