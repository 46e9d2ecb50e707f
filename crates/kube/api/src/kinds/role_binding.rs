//! RoleBinding and ClusterRoleBinding: who has a role.

use super::role::{BEHAVIOUR, ROLE};
use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor, Part, Scope};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding, RoleRef, Subject};
use serde_json::Value;

pub(super) struct RoleBindings;
pub(super) struct ClusterRoleBindings;

const ACCOUNT: &str = "ServiceAccount";

const BINDING: Descriptor = Descriptor {
    kind: "RoleBinding",
    plural: "rolebindings",
    singular: "rolebinding",
    columns: &[
        Column::NAME,
        Column::text("Role", "The role that it gives."),
        Column::AGE,
        Column::text("Users", "Users who have the role.").wide(),
        Column::text("Groups", "Groups that have the role.").wide(),
        Column::text("ServiceAccounts", "Service accounts that have the role.").wide(),
    ],
    ..ROLE
};

const CLUSTER_BINDING: Descriptor = Descriptor {
    kind: "ClusterRoleBinding",
    plural: "clusterrolebindings",
    singular: "clusterrolebinding",
    scope: Scope::Cluster,
    ..BINDING
};

/// Both kinds have the same fields in two types.
macro_rules! binding {
    ($definition:ty, $object:ty, $descriptor:ident) => {
        impl Definition for $definition {
            type Object = $object;

            const DESCRIPTOR: &'static Descriptor = &$descriptor;
            const BEHAVIOUR: Behaviour = BEHAVIOUR;

            fn name(name: &str) -> Vec<String> {
                format::path_segment(name)
            }

            fn default(object: &mut $object) {
                default_group(&mut object.role_ref.api_group, Some(ROLE.group));
                for subject in object.subjects.iter_mut().flatten() {
                    default_group(&mut subject.api_group, group_of(&subject.kind));
                }
            }

            fn validate(object: &$object, errors: &mut Errors) {
                role(&object.role_ref, $descriptor.scope, errors);
                let path = Path::new("subjects");
                for (index, one) in object.subjects.iter().flatten().enumerate() {
                    subject(one, $descriptor.scope, &path.index(index), errors);
                }
            }

            fn validate_update(new: &$object, old: &$object, _: Part, errors: &mut Errors) {
                validation::immutable(errors, &Path::new("roleRef"), &new.role_ref, &old.role_ref);
            }

            fn cells(object: &$object) -> Vec<Value> {
                let subjects = object.subjects.as_deref().unwrap_or_default();
                vec![
                    format!("{}/{}", object.role_ref.kind, object.role_ref.name).into(),
                    names(subjects, "User"),
                    names(subjects, "Group"),
                    names(subjects, ACCOUNT),
                ]
            }
        }
    };
}

binding!(RoleBindings, RoleBinding, BINDING);
binding!(ClusterRoleBindings, ClusterRoleBinding, CLUSTER_BINDING);

/// The API group of a kind of subject. `None` is the core group.
fn group_of(kind: &str) -> Option<&'static str> {
    matches!(kind, "User" | "Group").then_some(ROLE.group)
}

fn default_group(group: &mut Option<String>, default: Option<&str>) {
    if group.as_deref().is_none_or(str::is_empty) {
        *group = default.map(str::to_owned);
    }
}

fn role(role: &RoleRef, scope: Scope, errors: &mut Errors) {
    let path = Path::new("roleRef");
    let group = role.api_group.as_deref().unwrap_or("");
    errors.check_choice(&path.child("apiGroup"), group, &[ROLE.group]);
    let kinds: &[&str] = match scope {
        Scope::Cluster => &["ClusterRole"],
        Scope::Namespaced => &["ClusterRole", "Role"],
    };
    errors.check_choice(&path.child("kind"), &role.kind, kinds);
    let field = path.child("name");
    errors.require_text(&field, &role.name);
    errors.check_format(&field, &role.name, format::path_segment);
}

fn subject(subject: &Subject, scope: Scope, path: &Path<'_>, errors: &mut Errors) {
    let Subject { kind, name, .. } = subject;
    if name.is_empty() {
        errors.required(&path.child("name"), "");
    } else if kind == ACCOUNT {
        errors.check_format(&path.child("name"), name, format::dns_subdomain);
    }
    let kinds = [ACCOUNT, "User", "Group"];
    errors.check_choice(&path.child("kind"), kind, &kinds);
    if kinds.contains(&kind.as_str()) {
        let group = subject.api_group.as_deref().unwrap_or("");
        let wanted = group_of(kind).unwrap_or("");
        errors.check_choice(&path.child("apiGroup"), group, &[wanted]);
    }
    if kind == ACCOUNT && scope == Scope::Cluster && subject.namespace.is_none() {
        errors.required(&path.child("namespace"), "");
    }
}

fn names(subjects: &[Subject], kind: &str) -> Value {
    let shown = |subject: &Subject| match subject.namespace.as_deref().unwrap_or("") {
        namespace if kind == ACCOUNT => format!("{namespace}/{}", subject.name),
        _ => subject.name.clone(),
    };
    let chosen = subjects.iter().filter(|subject| subject.kind == kind);
    chosen.map(shown).collect::<Vec<_>>().join(", ").into()
}
