//! All roles of a view, each decoded once per revision.

use super::{CLUSTER_ROLES, ROLES, Rule, built_in};
use k8s_openapi::api::rbac::v1::AggregationRule;
use pontoon_api::selector::LabelSelector;
use pontoon_state::{Key, Object, View};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

/// A Role or a ClusterRole.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Role {
    /// What it allows.
    pub rules: Vec<Rule>,
    /// From which ClusterRoles it gets its rules.
    pub aggregation_rule: Option<AggregationRule>,
}

/// Every role.
#[derive(Debug)]
pub struct Roles(BTreeMap<Key, (Arc<Object>, Arc<Role>)>);

static BUILT_IN: LazyLock<BTreeMap<&Key, Arc<Role>>> = LazyLock::new(|| {
    let roles = built_in::objects()
        .iter()
        .filter(|(key, _)| &*key.resource == CLUSTER_ROLES);
    roles
        .filter_map(|(key, role)| Some((key, Arc::new(Role::deserialize(role).ok()?))))
        .collect()
});

impl Roles {
    /// The roles of a view.
    #[must_use]
    pub fn of(view: &View) -> Arc<Self> {
        view.derived(
            &[CLUSTER_ROLES, ROLES],
            |view: &View, previous: Option<&Self>| {
                let read = |object: &Arc<Object>| {
                    let role = match previous.and_then(|previous| previous.0.get(&object.key)) {
                        Some((old, role)) if Arc::ptr_eq(old, object) => role.clone(),
                        _ => Arc::new(object.decode().unwrap_or_default()),
                    };
                    (object.key.clone(), (object.clone(), role))
                };
                let all = view.list(CLUSTER_ROLES, None).chain(view.list(ROLES, None));
                Self(all.map(read).collect())
            },
        )
    }

    /// One role.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&Arc<Role>> {
        self.0
            .get(key)
            .map(|(_, role)| role)
            .or_else(|| BUILT_IN.get(key))
    }

    /// The ClusterRoles that get their rules from others.
    pub fn aggregated(&self) -> impl Iterator<Item = &Key> {
        let found = self
            .0
            .iter()
            .filter(|(_, (_, role))| role.aggregation_rule.is_some());
        found.map(|(key, _)| key)
    }

    /// The rules that an aggregated role should have. They come only from roles that have rules of
    /// their own, so roles that select each other do not keep a rule alive.
    #[must_use]
    pub fn gathered<'a>(&'a self, view: &'a View, key: &'a Key) -> Vec<&'a Rule> {
        let (mut visited, mut known) = (BTreeSet::new(), BTreeSet::new());
        let (mut waiting, mut rules) = (vec![key], Vec::new());
        while let Some(role) = waiting.pop().and_then(|key| self.get(key)) {
            let Some(aggregation) = &role.aggregation_rule else {
                rules.extend(role.rules.iter().filter(|rule| known.insert(*rule)));
                continue;
            };
            let first = waiting.len();
            let selectors = aggregation.cluster_role_selectors.iter().flatten();
            for selector in selectors.filter_map(|typed| LabelSelector::from_typed(typed).ok()) {
                for other in view.list(CLUSTER_ROLES, None) {
                    let labels = &other.meta.labels;
                    if selector.matches(|label| labels.get(label).map(AsRef::as_ref))
                        && visited.insert(&other.key)
                    {
                        waiting.push(&other.key);
                    }
                }
            }
            waiting[first..].reverse();
        }
        rules
    }
}
