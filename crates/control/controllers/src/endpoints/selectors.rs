//! Finds the services that select a pod, without asking the others.

use super::SERVICES;
use imbl::OrdMap;
use pontoon_state::{Key, Meta, Object, View};
use serde::Deserialize;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

type Selector = BTreeMap<Arc<str>, Arc<str>>;

/// A namespace, a label and its value.
type Label = (Arc<str>, Arc<str>, Arc<str>);

/// The selectors of all services of a view.
#[derive(Default)]
pub(super) struct Selectors {
    /// What they were read from, in the order of keys.
    services: Vec<Arc<Object>>,
    /// Each selector is under its first label.
    by_label: OrdMap<Label, OrdMap<Key, Arc<Selector>>>,
}

#[derive(Deserialize)]
struct Selecting {
    spec: Selection,
}

#[derive(Deserialize)]
struct Selection {
    selector: Option<Selector>,
}

impl Selectors {
    pub(super) fn of(view: &View) -> Arc<Self> {
        view.derived(&[SERVICES], |view, other| {
            other.unwrap_or(&Self::default()).updated(view)
        })
    }

    pub(super) fn selecting<'a>(
        &'a self,
        pod: &'a Key,
        meta: &'a Meta,
    ) -> impl Iterator<Item = &'a Key> {
        let labels = &meta.labels;
        let candidates = labels.iter().filter_map(|(label, value)| {
            (self.by_label).get(&(pod.namespace.clone(), label.clone(), value.clone()))
        });
        let has = |(label, value): (&Arc<str>, _)| labels.get(label) == Some(value);
        let selecting = candidates.flatten();
        selecting.filter_map(move |(key, selector)| selector.iter().all(has).then_some(key))
    }

    /// Reads only the services that differ.
    fn updated(&self, view: &View) -> Self {
        let mut next = Self {
            services: view.list(SERVICES, None).cloned().collect(),
            by_label: self.by_label.clone(),
        };
        let (mut before, mut after) = (self.services.as_slice(), next.services.as_slice());
        loop {
            let order = match (before, after) {
                ([], []) => return next,
                ([old, ..], [new, ..]) if Arc::ptr_eq(old, new) => Ordering::Equal,
                ([old, ..], [new, ..]) => old.key.cmp(&new.key).then(Ordering::Less),
                (_, []) => Ordering::Less,
                ([], _) => Ordering::Greater,
            };
            let old = order.is_le().then(|| before.split_off_first()).flatten();
            let new = order.is_ge().then(|| after.split_off_first()).flatten();
            if let Some(service) = old.xor(new)
                && let Some((label, selector)) = selector_of(service)
            {
                let services = next.by_label.entry(label.clone()).or_default();
                match new {
                    Some(_) => services.insert(service.key.clone(), Arc::new(selector)),
                    None => services.remove(&service.key),
                };
                if services.is_empty() {
                    next.by_label.remove(&label);
                }
            }
        }
    }
}

/// `None` for a service that selects nothing. One that cannot be read fails in its own plan.
pub(super) fn selector_of(service: &Object) -> Option<(Label, Selector)> {
    let selector = service.select::<Selecting>().ok()?.spec.selector?;
    let (label, value) = selector.first_key_value()?;
    let label = (service.key.namespace.clone(), label.clone(), value.clone());
    Some((label, selector))
}
