//! Who may do what: Kubernetes' role-based access control, and the rights that need no role.
//!
//! Requests, access reviews, admission and policies all ask [`Access`].
//!
//! Invariants:
//! - rules only allow, so whatever cannot be read allows nothing;
//! - members of `system:masters` may do everything, whatever the store holds;
//! - a built-in role or binding that the store lacks counts as it is built in.

mod bindings;
pub mod built_in;
pub(crate) mod escalation;
pub(crate) mod inherent;
mod roles;
mod rule;

use crate::{Target, User};
use bindings::{Binding, Bindings};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, RoleBinding};
use pontoon_api::Resource as _;
use pontoon_state::{Key, View};
use std::fmt;
use std::sync::Arc;

pub use roles::{Role, Roles};
pub use rule::Rule;

/// The API group of roles and bindings.
pub const GROUP: &str = "rbac.authorization.k8s.io";
/// The name under which Roles are stored.
pub const ROLES: &str = k8s_openapi::api::rbac::v1::Role::RESOURCE;
/// The name under which ClusterRoles are stored.
pub const CLUSTER_ROLES: &str = ClusterRole::RESOURCE;
/// The name under which RoleBindings are stored.
pub const BINDINGS: &str = RoleBinding::RESOURCE;
/// The name under which ClusterRoleBindings are stored.
pub const CLUSTER_BINDINGS: &str = ClusterRoleBinding::RESOURCE;

/// What somebody wants to do, as rules see it. Parts that do not apply are empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Request<'a> {
    /// Such as `get` or `impersonate`.
    pub verb: &'a str,
    /// The API group.
    pub group: &'a str,
    /// The plural, such as `pods`.
    pub resource: &'a str,
    /// Such as `log`.
    pub subresource: &'a str,
    /// Empty for the whole cluster.
    pub namespace: &'a str,
    /// The object, also of a list that selects one name.
    pub name: &'a str,
    /// The node that a list of pods is limited to.
    pub node: &'a str,
    /// A URL that is not a resource, such as `/metrics`.
    pub path: &'a str,
}

impl<'a> Request<'a> {
    /// A verb on a target. A Namespace counts as being in itself, so a RoleBinding can let people
    /// read it, though not create it.
    #[must_use]
    pub fn of(verb: &'a str, target: &'a Target) -> Self {
        let in_itself = target.is_kind::<Namespace>() && verb != "create";
        Self {
            verb,
            group: target.descriptor().group,
            resource: target.descriptor().plural,
            subresource: &target.subresource,
            namespace: if in_itself {
                &target.name
            } else {
                &target.namespace
            },
            name: &target.name,
            ..Self::default()
        }
    }
}

/// Such as `list resource "pods" in API group "" at the cluster scope`, as Kubernetes says it.
impl fmt::Display for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            verb,
            group,
            resource,
            subresource,
            ..
        } = self;
        if !self.path.is_empty() {
            return write!(f, "{verb} path {:?}", self.path);
        }
        let slash = if subresource.is_empty() { "" } else { "/" };
        write!(
            f,
            "{verb} resource \"{resource}{slash}{subresource}\" in API group {group:?} "
        )?;
        match self.namespace {
            "" => f.write_str("at the cluster scope"),
            namespace => write!(f, "in the namespace {namespace:?}"),
        }
    }
}

/// Why something is allowed. Its text names binding and role, and is empty for an inherent right.
#[derive(Debug, Clone, Default)]
pub struct Grant(Option<Arc<Binding>>);

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(Binding { key, role }) = self.0.as_deref() else {
            return Ok(());
        };
        let scope = |key: &Key| {
            if key.namespace.is_empty() {
                "Cluster"
            } else {
                ""
            }
        };
        write!(
            f,
            "RBAC: allowed by {}RoleBinding {:?}",
            scope(key),
            key.name
        )?;
        write!(f, " of {}Role {:?}", scope(role), role.name)
    }
}

/// The rights of all users at one revision.
#[derive(Debug, Clone, Copy)]
pub struct Access<'a> {
    view: &'a View,
}

impl<'a> Access<'a> {
    /// Costs nothing: the view keeps the index, which is made when a role is first needed.
    #[must_use]
    pub const fn of(view: &'a View) -> Self {
        Self { view }
    }

    /// Whether the user may do it.
    #[must_use]
    pub fn allows(&self, user: &User, request: &Request<'_>) -> bool {
        self.decide(user, request).is_ok()
    }

    /// Why the user may do it.
    ///
    /// # Errors
    /// What there is to add to a refusal, such as a role that does not exist. Mostly empty.
    pub fn decide(&self, user: &User, request: &Request<'_>) -> Result<Grant, String> {
        if inherent::allows(self.view, user, request) {
            return Ok(Grant(None));
        }
        let (roles, bindings) = (Roles::of(self.view), Bindings::of(self.view));
        let namespace = if request.path.is_empty() {
            request.namespace
        } else {
            ""
        };
        let mut missing = None;
        for binding in bindings.of_user(user, namespace) {
            match roles.get(&binding.role) {
                Some(role) if role.rules.iter().any(|rule| rule.allows(request)) => {
                    return Ok(Grant(Some(binding.clone())));
                }
                Some(_) => {}
                None => missing = Some(&binding.role),
            }
        }
        Err(match missing {
            Some(role) => format!("RBAC: {} {:?} not found", role.resource, role.name),
            None if inherent::node_of(user).is_some() => {
                "nodes may only touch what is their own".into()
            }
            None => String::new(),
        })
    }

    /// The roles that a user has in a namespace, or with an empty one in the whole cluster.
    #[must_use]
    pub fn roles(&self, user: &User, namespace: &str) -> Vec<Arc<Role>> {
        let (roles, bindings) = (Roles::of(self.view), Bindings::of(self.view));
        let mut keys: Vec<&Key> = bindings
            .of_user(user, namespace)
            .map(|binding| &binding.role)
            .collect();
        keys.sort();
        keys.dedup();
        keys.into_iter()
            .filter_map(|key| roles.get(key).cloned())
            .collect()
    }
}
