//! The step of admission by which nobody gives a right that they do not have, unless they may
//! `escalate` or `bind` the role.

use super::bindings::role_of;
use super::{Access, GROUP, Request, Roles, Rule};
use crate::limits::{ESCALATION_COMPARISONS, MISSING_RIGHTS_TOLD};
use crate::{Origin, ResourceName, Review, Stop, VerbError};
use k8s_openapi::Resource as _;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding};
use serde::Deserialize;
use serde_json::Value;

pub(crate) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let kind = review.target.descriptor();
    let concerns = kind.group == GROUP && review.request.origin == Origin::Client;
    let Some(object) = object.filter(|_| concerns) else {
        return Ok(());
    };
    if review
        .old
        .is_some_and(|old| essence(old) == essence(object))
    {
        return Ok(());
    }
    match kind.plural {
        Role::URL_PATH_SEGMENT | ClusterRole::URL_PATH_SEGMENT => Ok(role(review, object)?),
        RoleBinding::URL_PATH_SEGMENT | ClusterRoleBinding::URL_PATH_SEGMENT => {
            Ok(binding(review)?)
        }
        _ => Ok(()),
    }
}

/// An object without what garbage collection changes. Labels count, because aggregation reads them.
fn essence(object: &Value) -> Value {
    let mut object = object.clone();
    for field in [
        "finalizers",
        "ownerReferences",
        "managedFields",
        "resourceVersion",
    ] {
        object["metadata"][field] = Value::Null;
    }
    object
}

fn role(review: &Review<'_>, role: &Value) -> Result<(), VerbError> {
    if Access::of(review.view).allows(review.user, &Request::of("escalate", review.target)) {
        return Ok(());
    }
    let old = review.old_as::<ClusterRole>()?;
    let was_aggregated = old.is_some_and(|it| it.aggregation_rule.is_some());
    let decisive = review.old.filter(|_| was_aggregated).unwrap_or(role);
    demand(review, &rules_of(decisive)?, "escalate")
}

fn binding(review: &Review<'_>) -> Result<(), VerbError> {
    let role = match (review.new_as()?, review.new_as()?) {
        (Some(RoleBinding { role_ref, .. }), _)
        | (_, Some(ClusterRoleBinding { role_ref, .. })) => role_ref,
        (None, None) => return Err(VerbError::Internal("the binding is not decoded".into())),
    };
    let key = role_of(&review.target.namespace, &role.kind, &role.name);
    let resource = if key.namespace.is_empty() {
        ClusterRole::URL_PATH_SEGMENT
    } else {
        Role::URL_PATH_SEGMENT
    };
    let bind = Request {
        resource,
        name: &key.name,
        ..Request::of("bind", review.target)
    };
    if Access::of(review.view).allows(review.user, &bind) {
        return Ok(());
    }
    // An apply may bring the role too. It is merged into the stored one, so both count.
    let roles = Roles::of(review.view);
    let (stored, brought) = (roles.get(&key), review.request.brought.get(&key));
    if stored.is_none() && brought.is_none() {
        let name = ResourceName {
            plural: resource.into(),
            ..review.target.resource()
        };
        return Err(VerbError::not_found(&name, &key.name));
    }
    stored.map_or(Ok(()), |role| demand(review, &role.rules, "bind"))?;
    brought.map_or(Ok(()), |role| demand(review, &rules_of(role)?, "bind"))
}

/// The rules of a role as it was sent. An aggregated role can come to have any.
fn rules_of(role: &Value) -> Result<Vec<Rule>, VerbError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct AnyRole {
        aggregation_rule: Option<serde::de::IgnoredAny>,
        rules: Option<Vec<PolicyRule>>,
    }
    let malformed = |error| VerbError::BadRequest(format!("rules: {error}"));
    let role = AnyRole::deserialize(role).map_err(malformed)?;
    if role.aggregation_rule.is_some() {
        let all = || vec!["*".to_owned()];
        return Ok(vec![Rule {
            verbs: all(),
            api_groups: all(),
            resources: all(),
            resource_names: Vec::new(),
            paths: all(),
        }]);
    }
    // Kubernetes' type takes `null` for a list.
    serde_json::to_value(role.rules.unwrap_or_default())
        .and_then(serde_json::from_value)
        .map_err(malformed)
}

/// Demands that the writer has every right in the rules. `verb` is the one that would spare this.
fn demand(review: &Review<'_>, rules: &[Rule], verb: &str) -> Result<(), VerbError> {
    let namespace = &review.target.namespace;
    let held = Access::of(review.view).roles(review.user, namespace);
    let (mut missing, mut cost) = (Vec::new(), 0);
    for right in rules
        .iter()
        .filter(|rule| !rule.verbs.is_empty())
        .flat_map(Rule::rights)
    {
        let is_held = held.iter().flat_map(|role| &role.rules).any(|rule| {
            cost += rule.cost() + right.resource.len() / 64;
            rule.allows(&right)
        });
        if !is_held {
            missing.push(Request { namespace, ..right }.to_string());
        }
        if missing.len() == MISSING_RIGHTS_TOLD {
            break;
        }
        if cost > ESCALATION_COMPARISONS {
            return Err(review.target.forbidden(format!(
                "the role has too many rights to compare with your own: split it, or get the verb {verb:?} for it"
            )));
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(review.target.forbidden(format!(
        "user {:?} is attempting to grant RBAC permissions not currently held (get them, or the verb {verb:?} for the role):\n{}",
        review.user.name,
        missing.join("\n"),
    )))
}
