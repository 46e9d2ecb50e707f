//! One ResourceQuota: which objects it counts, and what they use.

use super::Count;
use super::usage::{self, Consumer};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    ResourceQuota, ResourceQuotaStatus, ScopedResourceSelectorRequirement as Scope,
};
use k8s_openapi::apimachinery::pkg::api::resource;
use pontoon_api::pod::{self, Amounts, amounts};
use pontoon_api::quantity::Quantity;
use pontoon_state::{DecodeError, Object, Summary, View};
use serde_json::json;
use std::collections::BTreeSet;

/// A ResourceQuota with exact amounts.
#[derive(Debug)]
pub struct Quota {
    namespace: String,
    scopes: Vec<Scope>,
    pub(super) hard: Amounts,
    pub(super) used: Amounts,
}

impl From<ResourceQuota> for Quota {
    fn from(quota: ResourceQuota) -> Self {
        let spec = quota.spec.unwrap_or_default();
        let plain = spec.scopes.into_iter().flatten().map(|scope_name| Scope {
            scope_name,
            ..Scope::default()
        });
        let selectors = spec.scope_selector.and_then(|it| it.match_expressions);
        Self {
            namespace: quota.metadata.namespace.unwrap_or_default(),
            scopes: plain.chain(selectors.into_iter().flatten()).collect(),
            hard: amounts(spec.hard.as_ref()),
            used: amounts(quota.status.and_then(|it| it.used).as_ref()),
        }
    }
}

impl Summary for Quota {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        object.content::<ResourceQuota>().map(Self::from)
    }
}

impl Quota {
    /// Whether it counts objects of this resource.
    #[must_use]
    pub fn concerns(&self, resource: &str) -> bool {
        (self.hard.keys()).any(|name| usage::resource_of(name) == Some(resource))
    }

    /// What a stored object takes from it.
    ///
    /// # Errors
    /// The object cannot be read.
    pub fn taken_by(&self, object: &Object) -> Result<Amounts, DecodeError> {
        Ok(self.taken(&object.key.resource, &Consumer::stored(object)?))
    }

    /// Counts what its namespace uses. It decodes the pods, services and claims that it concerns;
    /// other objects cost nothing.
    #[must_use]
    pub fn count(&self, view: &View, now: Timestamp) -> Count {
        let namespace = Some(&*self.namespace);
        let (mut used, mut weighed) = (Amounts::new(), BTreeSet::new());
        for name in self.hard.keys() {
            let Some(resource) = usage::resource_of(name) else {
                continue;
            };
            let mut count = 0;
            if usage::WEIGHED.contains(&resource) {
                weighed.insert(resource);
            } else if self.covers(&Consumer::Other) {
                count = i64::try_from(view.count(resource, namespace)).unwrap_or(i64::MAX);
            }
            used.insert(name.clone(), Quantity::from_units(count));
        }
        let mut changes_at = None;
        for resource in weighed {
            for stored in view.of_resource(resource).list(namespace) {
                let Ok(mut object) = Consumer::stored(&stored.object()) else {
                    // A quota takes no charge for what has no known usage.
                    used.retain(|name, _| usage::resource_of(name) != Some(resource));
                    break;
                };
                if let Consumer::Pod(pod) = &mut object {
                    match pod.overdue_at() {
                        Some(time) if time <= now => pod.status.phase = Some("Failed".into()),
                        time => changes_at = changes_at.into_iter().chain(time).min(),
                    }
                }
                pod::add(&mut used, &self.taken(resource, &object));
            }
        }
        for (name, amount) in &mut used {
            // An equal amount keeps its notation, so that the count writes nothing.
            let same = self.used.get(name).filter(|stored| *stored == amount);
            *amount = *same.unwrap_or(amount);
        }
        let [hard, used] = [&self.hard, &used].map(|all| {
            let texts = all.values().map(|it| resource::Quantity(it.to_string()));
            (!all.is_empty()).then(|| all.keys().cloned().zip(texts).collect())
        });
        let status = json!(ResourceQuotaStatus { hard, used });
        Count { status, changes_at }
    }

    /// Whether an object is in all its scopes.
    pub(super) fn covers(&self, object: &Consumer) -> bool {
        self.scopes.iter().all(|scope| object.is_in(scope))
    }

    pub(super) fn taken(&self, resource: &str, object: &Consumer) -> Amounts {
        if !self.covers(object) {
            return Amounts::new();
        }
        let mut taken = object.usage(resource);
        taken.retain(|name, amount| !amount.is_zero() && self.hard.contains_key(name));
        taken
    }
}
