//! All objects of the store at one revision. Plans, lists and filters read it. It never changes,
//! and keeping one is cheap.
//!
//! The cost of a read depends on the size of its answer. With n objects in all and k in the answer,
//! `get` costs O(log n) and every iterator O(log n + k). Clones share their structure.

mod compat;

use crate::change::Change;
use crate::derived::Derived;
use crate::digest::Digest;
use crate::index::{Index, Text};
use crate::key::Key;
use crate::limits::REQUESTS;
use crate::object::{DecodeError, Meta, Object};
use crate::requests::{Done, Kept, RequestId, Requests};
use crate::slot::{Form, Slot};
use crate::summary::{Summaries, Summary};
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use pontoon_types::Revision;
use smallvec::SmallVec;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};

/// All objects at one revision, with their indexes.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub(crate) revision: Revision,
    pub(crate) compacted: Revision,
    pub(crate) digest: Digest,
    /// The keys are those of [`Key::encode`]. So each step of a search compares bytes once, and
    /// little is copied when others hold the tree.
    pub(crate) objects: OrdMap<Text, Slot>,
    pub(crate) owned: Index,
    pub(crate) placed: Index,
    pub(crate) labelled: Index,
    pub(crate) counts: OrdMap<(Arc<str>, Arc<str>), usize>,
    pub(crate) requests: Requests,
    pub(crate) derived: Derived,
    pub(crate) summaries: Summaries,
    /// The packed objects that were borrowed from any view of the replica, and are to be packed again.
    pub(crate) lent: Arc<Mutex<Vec<(Key, Revision)>>>,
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
        self.find(&key.resource, &key.namespace, &key.name)
    }

    /// As [`View::get`], without making a key.
    #[must_use]
    pub fn find(&self, resource: &str, namespace: &str, name: &str) -> Option<&Arc<Object>> {
        self.slot(resource, namespace, name)
            .map(|slot| self.lend(slot))
    }

    pub(crate) fn slot(&self, resource: &str, namespace: &str, name: &str) -> Option<&Slot> {
        let mut key = SmallVec::<[u8; 128]>::from_slice(resource.as_bytes());
        for part in [namespace, name] {
            key.push(0);
            key.extend_from_slice(part.as_bytes());
        }
        self.objects.get(key.as_slice())
    }

    pub(crate) fn lend<'a>(&self, slot: &'a Slot) -> &'a Arc<Object> {
        match &slot.form {
            Form::Plain(object) => object,
            Form::Packed(packed) => packed.lent.get_or_init(|| {
                let object = packed.unpack();
                if let Some(summary) = packed.summary.get() {
                    self.summaries.keep(&object, summary.clone());
                }
                let mut lent = self.lent.lock().unwrap_or_else(PoisonError::into_inner);
                lent.push((object.key.clone(), object.revision));
                object
            }),
        }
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
        self.slots(prefix(resource, namespace), after)
            .map(|slot| self.lend(slot))
    }

    /// Those whose keys begin with `within`.
    pub(crate) fn slots<'a>(
        &'a self,
        within: Vec<u8>,
        after: Option<&Key>,
    ) -> impl Iterator<Item = &'a Slot> + use<'a> {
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
        self.objects_of(self.owned.keys(uid.as_bytes(), &[]))
    }

    /// Pods bound to this node.
    pub fn on_node<'a>(&'a self, node: &str) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.objects_of(self.placed.keys(node.as_bytes(), &[]))
    }

    fn objects_of<'a, I: Iterator<Item = &'a Text>>(
        &'a self,
        keys: I,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a, I> {
        self.slots_of(keys).map(|slot| self.lend(slot))
    }

    pub(crate) fn slots_of<'a, I: Iterator<Item = &'a Text>>(
        &'a self,
        keys: I,
    ) -> impl Iterator<Item = &'a Slot> + use<'a, I> {
        keys.filter_map(|key| self.objects.get(key))
    }

    /// Objects of a resource that carry a label with this value, in one namespace or in all.
    pub fn labelled<'a>(
        &'a self,
        resource: &str,
        namespace: Option<&str>,
        label: &str,
        value: &str,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        let (term, within) = (label_term(label, value), prefix(resource, namespace));
        self.objects_of(self.labelled.keys(&term, &within))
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

    /// The summary of a version, which need not be in this view. It is read on first use, and kept as
    /// long as the version lives.
    ///
    /// # Errors
    /// [`DecodeError`] when the object is not of the summary's kind.
    pub fn summary<T: Summary>(&self, object: &Arc<Object>) -> Result<Arc<T>, DecodeError> {
        self.summaries.get(object)
    }

    /// One change for each key whose object differs in `earlier`, in the order of keys. It skips what
    /// both views share.
    pub fn changes_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = Change> {
        earlier.objects.diff(&self.objects).map(|difference| {
            let (before, after) = match difference {
                DiffItem::Add(_, after) => (None, Some(after)),
                DiffItem::Update { old, new } => (Some(old.1), Some(new.1)),
                DiffItem::Remove(_, before) => (Some(before), None),
            };
            Change {
                before: before.map(Slot::object),
                after: after.map(Slot::object),
            }
        })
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

    /// Lets a new version hold the texts that it has in common with the last one, or else with another
    /// object of its owner: the pods of one template have their labels and owners once.
    pub(crate) fn share_texts(&self, object: &mut Object, last: Option<&Object>) {
        let sibling = || self.dependents(&object.meta.owners.first()?.uid).next();
        let last = last.map(|it| (&it.key, &it.meta));
        let Some((key, meta)) = last.or_else(|| sibling().map(|it| (it.key(), it.meta()))) else {
            return;
        };
        fn share<T: Clone + PartialEq>(own: &mut T, other: &T) {
            if own == other {
                *own = other.clone();
            }
        }
        share(&mut object.key.resource, &key.resource);
        share(&mut object.key.namespace, &key.namespace);
        share(&mut object.key.name, &key.name);
        share(&mut object.meta.labels, &meta.labels);
        share(&mut object.meta.owners, &meta.owners);
        share(&mut object.meta.node, &meta.node);
    }

    /// Stores a version, and returns the one that it replaced.
    pub(crate) fn insert(&mut self, object: Arc<Object>) -> Option<Arc<Object>> {
        let key = object.key.encode();
        let slot = Slot::new(object.clone());
        self.digest.plus(slot.digest);
        self.derived.touch(&object.key.resource);
        let Some((key, known)) = self.objects.get_key_value_mut(key.as_slice()) else {
            let count = (object.key.resource.clone(), object.key.namespace.clone());
            *self.counts.entry(count).or_insert(0) += 1;
            let key = Text::from(key);
            self.index(&key, None, Some(&object));
            self.objects.insert(key, slot);
            return None;
        };
        let (key, before) = (key.clone(), std::mem::replace(known, slot));
        self.digest.minus(before.digest);
        let before = before.object();
        self.index(&key, Some(&before), Some(&object));
        Some(before)
    }

    /// Removes an object, and returns it.
    pub(crate) fn remove(&mut self, key: &Key) -> Option<Arc<Object>> {
        let (encoded, slot) = self.objects.remove_with_key(key.encode().as_slice())?;
        let object = slot.object();
        self.index(&encoded, Some(&object), None);
        self.digest.minus(slot.digest);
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

    /// Brings the indexes from one version of an object to the next. Most writes change none.
    fn index(&mut self, key: &Text, before: Option<&Object>, after: Option<&Object>) {
        let both = before.zip(after).map(|(old, new)| (&old.meta, &new.meta));
        let replace = |index: &mut Index, terms: fn(&Meta) -> Vec<Vec<u8>>| {
            let [before, after] =
                [before, after].map(|it| it.into_iter().flat_map(|it| terms(&it.meta)));
            before.for_each(|term| index.remove(&term, key));
            after.for_each(|term| index.insert(&term, key));
        };
        if both.is_none_or(|(old, new)| old.owners != new.owners) {
            replace(&mut self.owned, |meta| {
                meta.owners
                    .iter()
                    .map(|it| it.uid.as_bytes().into())
                    .collect()
            });
        }
        if both.is_none_or(|(old, new)| old.node != new.node) {
            replace(&mut self.placed, |meta| {
                meta.node.iter().map(|it| it.as_bytes().into()).collect()
            });
        }
        if both.is_none_or(|(old, new)| old.labels != new.labels) {
            replace(&mut self.labelled, |meta| {
                meta.labels
                    .iter()
                    .map(|(label, value)| label_term(label, value))
                    .collect()
            });
        }
    }
}

/// How the keys of a resource begin, in one namespace or in all.
pub(crate) fn prefix(resource: &str, namespace: Option<&str>) -> Vec<u8> {
    match namespace {
        Some(namespace) => [resource.as_bytes(), namespace.as_bytes(), &[]].join(&0),
        None => [resource.as_bytes(), &[]].join(&0),
    }
}

/// The separator occurs in no UTF-8.
pub(crate) fn label_term(label: &str, value: &str) -> Vec<u8> {
    [label.as_bytes(), value.as_bytes()].join(&0xff)
}
