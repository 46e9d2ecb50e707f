//! Reviews of what a user may do.

use super::Question;
use crate::authenticate::Identity;
use crate::error::{VerbError, bad_request};
use crate::request::user_of;
use crate::verbs::Verbs;
use k8s_openapi::api::authorization::v1::SubjectAccessReviewSpec as Spec;
use pontoon_api::validation::Path;
use pontoon_api::{FieldError, Scope};
use pontoon_objects::rbac::{Access, Request, Rule};
use pontoon_state::View;
use serde::Deserialize as _;
use serde_json::{Value, json};

const ABOUT_SELF: &str = "SelfSubjectAccessReview";

/// The status of the three kinds of access review.
pub(super) fn decision(
    verbs: &Verbs,
    view: &View,
    question: &Question<'_>,
) -> Result<Value, VerbError> {
    let kind = question.kind;
    let spec = Spec::deserialize(question.spec).map_err(|error| {
        bad_request(format!("the spec is not that of a {}: {error}", kind.kind))
    })?;
    let errors = mistakes(&spec, question);
    if !errors.is_empty() {
        return Err(VerbError::Invalid {
            group: kind.group.into(),
            kind: kind.kind.into(),
            name: String::new(),
            errors,
        });
    }
    let named = Identity {
        user: text(&spec.user).to_owned(),
        groups: spec.groups.clone().unwrap_or_default(),
        uid: text(&spec.uid).to_owned(),
        extra: spec.extra.clone().unwrap_or_default(),
    };
    let user = if kind.kind == ABOUT_SELF {
        question.asker
    } else {
        &named
    };
    let (allowed, reason) = match verbs.decide(view, user, &request(&spec)) {
        Ok(grant) => (true, grant.to_string()),
        Err(why) => (false, why),
    };
    let mut status = json!({"allowed": allowed});
    if !reason.is_empty() {
        status["reason"] = reason.into();
    }
    Ok(status)
}

/// The status of a SelfSubjectRulesReview.
pub(super) fn rules(view: &View, question: &Question<'_>) -> Result<Value, VerbError> {
    let namespace = question.spec["namespace"]
        .as_str()
        .filter(|name| !name.is_empty());
    let namespace = namespace.ok_or_else(|| bad_request("spec.namespace is required"))?;
    let (access, user) = (Access::of(view), user_of(question.asker));
    let listed = |namespace, wanted: fn(&&Rule) -> bool| {
        let roles = access.roles(&user, namespace);
        json!(
            roles
                .iter()
                .flat_map(|role| &role.rules)
                .filter(wanted)
                .collect::<Vec<_>>()
        )
    };
    Ok(json!({
        "resourceRules": listed(namespace, |rule| rule.paths.is_empty()),
        "nonResourceRules": listed("", |rule| !rule.paths.is_empty()),
        // The rights of a node are not rules.
        "incomplete": question.asker.node().is_some(),
    }))
}

fn text(field: &Option<String>) -> &str {
    field.as_deref().unwrap_or("")
}

fn request(spec: &Spec) -> Request<'_> {
    let mut request = Request::default();
    if let Some(url) = &spec.non_resource_attributes {
        request.verb = text(&url.verb);
        request.path = url
            .path
            .as_deref()
            .filter(|path| !path.is_empty())
            .unwrap_or("/");
    }
    spec.resource_attributes
        .as_ref()
        .map_or(request, |asked| Request {
            verb: text(&asked.verb),
            group: text(&asked.group),
            resource: text(&asked.resource),
            subresource: text(&asked.subresource),
            namespace: text(&asked.namespace),
            name: text(&asked.name),
            ..request
        })
}

fn mistakes(spec: &Spec, question: &Question<'_>) -> Vec<FieldError> {
    let mut errors = Vec::new();
    let mut wrong = |field: &str, why: &str| {
        let value = field
            .split('.')
            .fold(question.spec, |value, name| &value[name]);
        errors.push(FieldError::invalid(
            &Path::new("spec").child(field),
            value,
            why,
        ));
    };
    let local = question.kind.scope == Scope::Namespaced;
    match (&spec.resource_attributes, &spec.non_resource_attributes) {
        (None, None) => wrong("resourceAttributes", "set this or nonResourceAttributes"),
        (Some(_), Some(_)) => wrong(
            "nonResourceAttributes",
            "set this or resourceAttributes, not both",
        ),
        (None, Some(_)) if local => wrong(
            "nonResourceAttributes",
            "a URL has no namespace: use a SubjectAccessReview",
        ),
        (Some(asked), None) if local && text(&asked.namespace) != question.namespace => {
            wrong(
                "resourceAttributes.namespace",
                "must be the namespace of the review",
            );
        }
        _ => {}
    }
    let nobody = text(&spec.user).is_empty() && spec.groups.as_ref().is_none_or(Vec::is_empty);
    if nobody && question.kind.kind != ABOUT_SELF {
        wrong("user", "name a user or a group");
    }
    errors
}
