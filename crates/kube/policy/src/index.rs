//! Finds the few selectors that may select a pod, among thousands.

use crate::endpoint::Endpoint;
use pontoon_types::selector::LabelSelector;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

/// The hash of a namespace and a label, each of which may be absent. A collision only adds a
/// candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term(u64);

/// Things with a selector, each under the term that its selector demands.
#[derive(Debug)]
pub(crate) struct Index<T>(BTreeMap<Term, BTreeSet<T>>);

impl Term {
    /// One that every selected endpoint has.
    pub(crate) fn demanded(namespace: Option<&str>, selector: &LabelSelector) -> Self {
        Self::new(namespace, selector.equality())
    }

    pub(crate) fn all_of(endpoint: &Endpoint) -> Box<[Self]> {
        let labels = endpoint.labels.iter();
        let labels = labels.map(|(key, value)| Some((&**key, &**value)));
        let namespaces = [Some(endpoint.namespace.as_str()), None];
        let terms = |label| namespaces.map(|namespace| Self::new(namespace, label));
        labels.chain([None]).flat_map(terms).collect()
    }

    fn new(namespace: Option<&str>, label: Option<(&str, &str)>) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one((namespace, label)))
    }
}

impl<T> Default for Index<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Copy + Ord> Index<T> {
    pub(crate) fn insert(&mut self, term: Term, item: T) {
        self.0.entry(term).or_default().insert(item);
    }

    pub(crate) fn remove(&mut self, term: Term, item: T) {
        let items = self.0.entry(term).or_default();
        items.remove(&item);
        if items.is_empty() {
            self.0.remove(&term);
        }
    }

    pub(crate) fn find<'a>(&self, terms: impl IntoIterator<Item = &'a Term>) -> BTreeSet<T> {
        let found = terms.into_iter().filter_map(|term| self.0.get(term));
        found.flatten().copied().collect()
    }
}
