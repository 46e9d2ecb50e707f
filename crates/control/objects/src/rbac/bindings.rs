//! All bindings of a view, by namespace and subject. A namespace is indexed when it is first asked
//! about, and its index is kept until one of its own bindings changes.

use super::{BINDINGS, CLUSTER_BINDINGS, CLUSTER_ROLES, ROLES, built_in};
use crate::User;
use k8s_openapi::api::rbac::v1::{RoleRef, Subject};
use pontoon_state::{Key, Object, View};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// A RoleBinding or a ClusterRoleBinding.
#[derive(Debug)]
pub(super) struct Binding {
    pub(super) key: Key,
    pub(super) role: Key,
}

/// What both kinds of bindings have.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    role_ref: RoleRef,
    subjects: Option<Vec<Subject>>,
}

/// By namespace. The empty one has the ClusterRoleBindings.
pub(super) struct Bindings(BTreeMap<Arc<str>, Arc<NamespaceBindings>>);

struct NamespaceBindings {
    objects: Vec<Arc<Object>>,
    index: OnceLock<Index>,
}

#[derive(Default)]
struct Index {
    users: BTreeMap<String, Vec<Arc<Binding>>>,
    groups: BTreeMap<String, Vec<Arc<Binding>>>,
}

impl Bindings {
    pub(super) fn of(view: &View) -> Arc<Self> {
        view.derived(&[CLUSTER_BINDINGS, BINDINGS], Self::read)
    }

    fn read(view: &View, previous: Option<&Self>) -> Self {
        let mut sorted = BTreeMap::<Arc<str>, Vec<Arc<Object>>>::from([("".into(), Vec::new())]);
        for object in view
            .list(CLUSTER_BINDINGS, None)
            .chain(view.list(BINDINGS, None))
        {
            sorted
                .entry(object.key.namespace.clone())
                .or_default()
                .push(object.clone());
        }
        let places = sorted.into_iter().map(|(namespace, objects)| {
            let old = previous.and_then(|previous| previous.0.get(&namespace));
            let same = old.filter(|old| {
                old.objects
                    .iter()
                    .map(Arc::as_ptr)
                    .eq(objects.iter().map(Arc::as_ptr))
            });
            let index = OnceLock::new();
            (
                namespace,
                same.cloned()
                    .unwrap_or_else(|| Arc::new(NamespaceBindings { objects, index })),
            )
        });
        Self(places.collect())
    }

    /// The bindings that count for a user in a namespace, those of the cluster first.
    pub(super) fn of_user<'a>(
        &'a self,
        user: &'a User,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Binding>> {
        let places = std::iter::once("").chain((!namespace.is_empty()).then_some(namespace));
        let indexes = places.filter_map(move |namespace| {
            let place = self.0.get(namespace)?;
            Some(
                place
                    .index
                    .get_or_init(|| Index::of(namespace, &place.objects)),
            )
        });
        indexes.flat_map(move |index| {
            let groups = user
                .groups
                .iter()
                .filter_map(move |group| index.groups.get(group));
            index
                .users
                .get(&user.name)
                .into_iter()
                .chain(groups)
                .flatten()
        })
    }
}

impl Index {
    fn of(namespace: &str, objects: &[Arc<Object>]) -> Self {
        let mut index = Self::default();
        for object in objects {
            // A binding that cannot be read allows nothing.
            if let Ok(spec) = object.decode() {
                index.add(&object.key, spec);
            }
        }
        for (key, binding) in built_in::objects() {
            if namespace.is_empty()
                && &*key.resource == CLUSTER_BINDINGS
                && objects.iter().all(|object| object.key != *key)
            {
                index.add(
                    key,
                    Spec::deserialize(binding).expect("built-in bindings fit their kind"),
                );
            }
        }
        index
    }

    fn add(&mut self, key: &Key, spec: Spec) {
        let binding = Arc::new(Binding {
            key: key.clone(),
            role: role_of(&key.namespace, &spec.role_ref.kind, &spec.role_ref.name),
        });
        for subject in spec.subjects.into_iter().flatten() {
            let name = subject.name;
            let entry = match subject.kind.as_str() {
                "User" => self.users.entry(name),
                "Group" => self.groups.entry(name),
                "ServiceAccount" => {
                    let namespace = subject.namespace.as_deref().unwrap_or(&key.namespace);
                    self.users
                        .entry(format!("system:serviceaccount:{namespace}:{name}"))
                }
                _ => continue,
            };
            entry.or_default().push(binding.clone());
        }
    }
}

/// The role that a binding in a namespace gives.
pub(super) fn role_of(namespace: &str, kind: &str, name: &str) -> Key {
    if kind == "Role" {
        Key::new(ROLES, namespace, name)
    } else {
        Key::new(CLUSTER_ROLES, "", name)
    }
}
