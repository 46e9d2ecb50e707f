//! All objects of the store at one revision. Plans, lists and filters read it. It never changes,
//! and keeping one is cheap.
//!
//! The cost of a read depends on the size of its answer. With n objects in all and k in the answer,
//! `get` costs O(log n) and every iterator O(log n + k). Clones share their structure.

use crate::derived::Derived;
use crate::digest::Digest;
use crate::key::Key;
use crate::limits::REQUESTS;
use crate::object::Object;
use crate::requests::{Done, Kept, RequestId, Requests};
use imbl::{OrdMap, OrdSet};
use pontoon_api::Revision;
use std::ops::Bound;
use std::sync::Arc;

/// All objects at one revision, with their indexes.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub(crate) revision: Revision,
    pub(crate) compacted: Revision,
    pub(crate) digest: Digest,
    /// The keys are those of [`Key::encode`]. So each step of a search compares bytes once, and
    /// little is copied when others hold the tree.
    pub(crate) objects: OrdMap<Arc<[u8]>, Arc<Object>>,
    pub(crate) owned: OrdSet<(Arc<str>, Key)>,
    pub(crate) placed: OrdSet<(Arc<str>, Key)>,
    pub(crate) labelled: OrdSet<Labelled>,
    pub(crate) counts: OrdMap<(Arc<str>, Arc<str>), usize>,
    pub(crate) requests: Requests,
    pub(crate) derived: Derived,
}

/// One label of one object. The order puts all objects of a resource with the same label next to
/// each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Labelled {
    resource: Arc<str>,
    label: Arc<str>,
    value: Arc<str>,
    namespace: Arc<str>,
    name: Arc<str>,
}

fn empty() -> Arc<str> {
    Arc::from("")
}

impl View {
    /// The revision of the last transaction in the view.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    /// The history up to this revision is deleted. Watches and reads must start later.
    #[must_use]
    pub const fn compacted(&self) -> Revision {
        self.compacted
    }

    /// The result of the request with this id, as long as it is remembered.
    #[must_use]
    pub fn done(&self, request: &RequestId) -> Option<Done> {
        self.requests.get(request, self.revision)
    }

    /// The digest of the objects and of the remembered requests. Two views with equal content have
    /// equal digests. O(1).
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut digest = self.digest;
        digest.plus(self.requests.digest());
        digest
    }

    /// The digest of the objects alone. The objects of a backup must match it. O(1).
    #[must_use]
    pub const fn objects_digest(&self) -> Digest {
        self.digest
    }

    /// How many objects there are in all.
    #[must_use]
    pub fn len(&self) -> usize {
        self.objects.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// The object under `key`.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&Arc<Object>> {
        self.objects.get(key.encode().as_slice())
    }

    /// Objects of a resource, in one namespace or in all, in the order of their keys.
    pub fn list<'a>(
        &'a self,
        resource: &str,
        namespace: Option<&str>,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.list_after(resource, namespace, None)
    }

    /// Like [`View::list`], but starts after the key `after`. The next page of a list uses it.
    pub fn list_after<'a>(
        &'a self,
        resource: &str,
        namespace: Option<&str>,
        after: Option<&Key>,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        let mut within = [resource.as_bytes(), &[0]].concat();
        if let Some(namespace) = namespace {
            within.extend_from_slice(namespace.as_bytes());
            within.push(0);
        }
        let after = after.map(Key::encode).filter(|after| *after > within);
        let from = after
            .as_deref()
            .map_or(Bound::Included(within.as_slice()), Bound::Excluded);
        self.objects
            .range::<_, [u8]>((from, Bound::Unbounded))
            .take_while(move |(key, _)| key.starts_with(&within))
            .map(|(_, object)| object)
    }

    /// The number of objects of a resource, in one namespace or in all. O(log n) for one namespace,
    /// O(namespaces) for all.
    #[must_use]
    pub fn count(&self, resource: &str, namespace: Option<&str>) -> usize {
        let resource: Arc<str> = resource.into();
        match namespace {
            Some(namespace) => self
                .counts
                .get(&(resource, namespace.into()))
                .copied()
                .unwrap_or(0),
            None => self
                .counts
                .range((resource.clone(), empty())..)
                .take_while(|((found, _), _)| *found == resource)
                .map(|(_, count)| *count)
                .sum(),
        }
    }

    /// The resources that have objects in a namespace. `""` stands for objects without a namespace.
    /// O(resources × log n).
    #[must_use]
    pub fn resources_in(&self, namespace: &str) -> Vec<Arc<str>> {
        let mut found = Vec::new();
        let mut next = self
            .counts
            .keys()
            .next()
            .map(|(resource, _)| resource.clone());
        while let Some(resource) = next {
            if self.count(&resource, Some(namespace)) > 0 {
                found.push(resource.clone());
            }
            let mut behind = resource.to_string();
            behind.push('\0');
            next = self
                .counts
                .range((Arc::<str>::from(behind), empty())..)
                .next()
                .map(|((resource, _), _)| resource.clone());
        }
        found
    }

    /// Objects whose ownerReferences name this uid, of every resource.
    pub fn owned_by<'a>(&'a self, uid: &str) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.in_index(&self.owned, uid)
    }

    /// Pods bound to this node.
    pub fn on_node<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.in_index(&self.placed, node)
    }

    fn in_index<'a>(
        &'a self,
        index: &'a OrdSet<(Arc<str>, Key)>,
        entry: &str,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        let entry: Arc<str> = entry.into();
        let start = (
            entry.clone(),
            Key {
                resource: empty(),
                namespace: empty(),
                name: empty(),
            },
        );
        index
            .range(start..)
            .take_while(move |(found, _)| *found == entry)
            .filter_map(|(_, key)| self.get(key))
    }

    /// Objects of a resource that carry a label with this value, in one namespace or in all.
    pub fn labelled<'a>(
        &'a self,
        resource: &str,
        namespace: Option<&str>,
        label: &str,
        value: &str,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        let namespace: Option<Arc<str>> = namespace.map(Into::into);
        let start = Labelled {
            resource: resource.into(),
            label: label.into(),
            value: value.into(),
            namespace: namespace.clone().unwrap_or_else(empty),
            name: empty(),
        };
        let same = start.clone();
        self.labelled
            .range(start..)
            .take_while(move |found| {
                found.resource == same.resource
                    && found.label == same.label
                    && found.value == same.value
                    && namespace
                        .as_ref()
                        .is_none_or(|namespace| found.namespace == *namespace)
            })
            .filter_map(|found| {
                self.get(&Key {
                    resource: found.resource.clone(),
                    namespace: found.namespace.clone(),
                    name: found.name.clone(),
                })
            })
    }

    /// Every object after the key `after`, in the order of keys. With it, a walk over all objects
    /// can pause and continue.
    pub fn behind(&self, after: Option<&Key>) -> impl Iterator<Item = &Arc<Object>> {
        let after = after.map(Key::encode);
        let from = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.objects
            .range::<_, [u8]>((from, Bound::Unbounded))
            .map(|(_, object)| object)
    }

    /// Every object, in the order of keys.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.values()
    }

    /// A value that depends only on the objects of `resources`. It is computed on first use, and
    /// kept until one of them changes. `compute` also gets the value of some other view, to reuse
    /// parts. The type names the value: every call with `T` must have the same resources and
    /// computation.
    pub fn derived<T: Send + Sync + 'static>(
        &self,
        resources: &[&str],
        compute: impl FnOnce(&Self, Option<&T>) -> T,
    ) -> Arc<T> {
        self.derived.get(resources, |other| compute(self, other))
    }

    /// Remembers that a request was done. The oldest remembered request may be dropped.
    pub(crate) fn remember(
        &mut self,
        id: RequestId,
        done: Done,
    ) -> (Kept, Option<(RequestId, Kept)>) {
        self.requests.remember(id, done, REQUESTS)
    }

    /// Sets the remembered requests.
    pub(crate) fn recall(&mut self, requests: Requests) {
        self.requests = requests;
    }

    /// Stores a version, and returns the one that it replaced.
    pub(crate) fn insert(&mut self, object: Arc<Object>) -> Option<Arc<Object>> {
        let key = object.key.encode().into();
        let before = self.objects.insert(key, object.clone());
        match &before {
            Some(before) => self.forget(before),
            None => {
                let count = (object.key.resource.clone(), object.key.namespace.clone());
                *self.counts.entry(count).or_insert(0) += 1;
            }
        }
        for (entry, index) in self.index_entries(&object) {
            match index {
                Index::Owned => self.owned.insert(entry),
                Index::Placed => self.placed.insert(entry),
            };
        }
        for label in labels_of(&object) {
            self.labelled.insert(label);
        }
        self.digest.add(&object);
        self.derived.touch(&object.key.resource);
        before
    }

    /// Removes an object, and returns it.
    pub(crate) fn remove(&mut self, key: &Key) -> Option<Arc<Object>> {
        let object = self.objects.remove(key.encode().as_slice())?;
        self.forget(&object);
        self.derived.touch(&key.resource);
        let count = (key.resource.clone(), key.namespace.clone());
        if let Some(left) = self.counts.get_mut(&count) {
            *left -= 1;
            if *left == 0 {
                self.counts.remove(&count);
            }
        }
        Some(object)
    }

    /// Removes an old version from the digest and the indexes.
    fn forget(&mut self, object: &Object) {
        self.digest.subtract(object);
        for (entry, index) in self.index_entries(object) {
            match index {
                Index::Owned => self.owned.remove(&entry),
                Index::Placed => self.placed.remove(&entry),
            };
        }
        for label in labels_of(object) {
            self.labelled.remove(&label);
        }
    }

    #[allow(clippy::unused_self, reason = "reads as a question to the view")]
    fn index_entries(&self, object: &Object) -> Vec<((Arc<str>, Key), Index)> {
        let owners = object
            .meta
            .owners
            .iter()
            .map(|owner| ((owner.uid.clone(), object.key.clone()), Index::Owned));
        let node = object
            .meta
            .node
            .iter()
            .map(|node| ((node.clone(), object.key.clone()), Index::Placed));
        owners.chain(node).collect()
    }
}

enum Index {
    Owned,
    Placed,
}

fn labels_of(object: &Object) -> impl Iterator<Item = Labelled> + '_ {
    object.meta.labels.iter().map(|(label, value)| Labelled {
        resource: object.key.resource.clone(),
        label: label.clone(),
        value: value.clone(),
        namespace: object.key.namespace.clone(),
        name: object.key.name.clone(),
    })
}
