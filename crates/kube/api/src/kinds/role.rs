//! Role and ClusterRole: sets of rights.

use super::label_selector;
use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor, Scope};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, FieldError, Path, format};
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule, Role};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

pub(super) struct Roles;
pub(super) struct ClusterRoles;

pub(super) const BEHAVIOUR: Behaviour = Behaviour {
    created_by_update: true,
    ..Behaviour::USUAL
};

pub(super) const ROLE: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column {
            kind: "date",
            ..Column::text("Created At", "When the object was created.")
        },
    ],
    ..Descriptor::of::<Role>("role")
};

impl Definition for Roles {
    type Object = Role;

    const DESCRIPTOR: &'static Descriptor = &ROLE;
    const BEHAVIOUR: Behaviour = BEHAVIOUR;

    fn name(name: &str) -> Vec<String> {
        format::path_segment(name)
    }

    fn validate(object: &Role, errors: &mut Errors) {
        rules(object.rules.as_deref(), Scope::Namespaced, errors);
    }

    fn cells(object: &Role) -> Vec<Value> {
        cells(&object.metadata)
    }
}

impl Definition for ClusterRoles {
    type Object = ClusterRole;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        kind: "ClusterRole",
        plural: "clusterroles",
        singular: "clusterrole",
        scope: Scope::Cluster,
        ..ROLE
    };
    const BEHAVIOUR: Behaviour = BEHAVIOUR;

    fn name(name: &str) -> Vec<String> {
        format::path_segment(name)
    }

    fn validate(object: &ClusterRole, errors: &mut Errors) {
        rules(object.rules.as_deref(), Scope::Cluster, errors);
        let Some(aggregation) = &object.aggregation_rule else {
            return;
        };
        let path = Path::new("aggregationRule.clusterRoleSelectors");
        let selectors = aggregation
            .cluster_role_selectors
            .as_deref()
            .unwrap_or_default();
        if selectors.is_empty() {
            errors.required(&path, "an aggregationRule needs a selector");
        }
        for (index, selector) in selectors.iter().enumerate() {
            let (path, before) = (path.index(index), errors.len());
            label_selector::validate(selector, &path, errors);
            if errors.len() > before {
                errors.invalid(&path, selector, "invalid label selector");
            }
        }
    }

    fn cells(object: &ClusterRole) -> Vec<Value> {
        cells(&object.metadata)
    }
}

fn rules(rules: Option<&[PolicyRule]>, scope: Scope, errors: &mut Errors) {
    let has = |list: &Option<Vec<String>>| list.as_ref().is_some_and(|list| !list.is_empty());
    let all = Path::new("rules");
    for (index, rule) in rules.unwrap_or_default().iter().enumerate() {
        let path = all.index(index);
        let missing = |field, hint| FieldError::required(&path.child(field), hint);
        if rule.verbs.is_empty() {
            errors.push(missing("verbs", "name at least one verb, such as get"));
        }
        if has(&rule.non_resource_urls) {
            let field = path.child("nonResourceURLs");
            let wrong = |why| FieldError::invalid(&field, &rule.non_resource_urls, why);
            if scope == Scope::Namespaced {
                errors.push(wrong("only a ClusterRole can have non-resource URLs"));
            }
            if has(&rule.api_groups) || has(&rule.resources) || has(&rule.resource_names) {
                errors.push(wrong("resources and non-resource URLs need separate rules"));
            }
            continue;
        }
        if !has(&rule.api_groups) {
            errors.push(missing(
                "apiGroups",
                "name at least one group; the core group is \"\"",
            ));
        }
        if !has(&rule.resources) {
            errors.push(missing(
                "resources",
                "name at least one resource, such as pods",
            ));
        }
    }
}

fn cells(metadata: &ObjectMeta) -> Vec<Value> {
    let created = metadata
        .creation_timestamp
        .as_ref()
        .map(|time| time.0.to_string());
    vec![created.into()]
}
