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
use crate::key::{Joined, Key, join};
use crate::limits::REQUESTS;
use crate::object::{DecodeError, Object};
use crate::quota::cost;
use crate::requests::{Done, Kept, RequestId, Requests};
use crate::slot::{Form, Slot};
use crate::summary::{Summaries, Summary};
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use pontoon_types::Revision;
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
    /// By resource, then by namespace. It has entries only where there are objects.
    pub(crate) counts: OrdMap<Arc<str>, OrdMap<Arc<str>, Count>>,
    /// The cost of all objects.
    pub(crate) bytes: u64,
    /// The cost of the versions that it has dropped. Replicas differ in it.
    pub(crate) replaced_bytes: u64,
    pub(crate) requests: Requests,
    pub(crate) derived: Derived,
    pub(crate) summaries: Summaries,
    /// The packed objects that were borrowed from any view of the replica, and are to be packed again.
    pub(crate) lent: Arc<Mutex<Vec<(Key, Revision)>>>,
}

/// The objects of one resource in one namespace.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Count {
    objects: usize,
    pub(crate) bytes: u64,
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
        self.objects
            .get(join(&[resource, namespace, name], 0).as_slice())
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
        self.slots_in(resource, namespace, after)
            .map(|slot| self.lend(slot))
    }

    /// Those of a resource, in one namespace or in all.
    pub(crate) fn slots_in<'a>(
        &'a self,
        resource: &str,
        namespace: Option<&str>,
        after: Option<&Key>,
    ) -> impl Iterator<Item = &'a Slot> + use<'a> {
        let mut slots = self
            .prefix(resource, namespace)
            .map(|within| self.slots(within.into_vec(), after));
        std::iter::from_fn(move || slots.as_mut()?.next())
    }

    /// Those of a resource that have a term in an index.
    pub(crate) fn slots_with<'a>(
        &'a self,
        index: &'a Index,
        term: &[u8],
        resource: &str,
        namespace: Option<&str>,
    ) -> impl Iterator<Item = &'a Slot> + use<'a> {
        let mut keys = self
            .prefix(resource, namespace)
            .map(|within| index.keys(term, &within));
        self.slots_of(std::iter::from_fn(move || keys.as_mut()?.next()))
    }

    /// How the keys of a resource begin, in one namespace or in all. `None` when there are no such
    /// keys, which saves most lists their search.
    fn prefix(&self, resource: &str, namespace: Option<&str>) -> Option<Joined> {
        let counts = self.counts.get(resource)?;
        match namespace {
            Some(namespace) => counts
                .contains_key(namespace)
                .then(|| join(&[resource, namespace, ""], 0)),
            None => Some(join(&[resource, ""], 0)),
        }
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
        self.counts
            .get(resource)
            .map_or(0, |counts| match namespace {
                Some(namespace) => counts.get(namespace).map_or(0, |it| it.objects),
                None => counts.values().map(|it| it.objects).sum(),
            })
    }

    /// The resources that have objects in a namespace. `""` stands for objects without a namespace.
    /// O(resources × log n).
    #[must_use]
    pub fn resources_in(&self, namespace: &str) -> Vec<Arc<str>> {
        self.counts
            .iter()
            .filter(|(_, counts)| counts.contains_key(namespace))
            .map(|(resource, _)| resource.clone())
            .collect()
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
        let term = label_term(label, value);
        self.slots_with(&self.labelled, &term, resource, namespace)
            .map(|slot| self.lend(slot))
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
            if let Some((resource, counts)) = self.counts.get_key_value(&object.key.resource) {
                object.key.resource = resource.clone();
                if let Some((namespace, _)) = counts.get_key_value(&object.key.namespace) {
                    object.key.namespace = namespace.clone();
                }
            }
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
        self.insert_as(&object, Form::Plain(object.clone()))
    }

    /// As [`View::insert`], in the given form of the object.
    pub(crate) fn insert_as(&mut self, object: &Object, form: Form) -> Option<Arc<Object>> {
        let key = object.key.joined();
        let slot = Slot {
            form,
            digest: Digest::of(object),
            ahead: 0,
        };
        self.digest.plus(slot.digest);
        self.derived.touch(&object.key.resource);
        let Some((key, known)) = self.objects.get_key_value_mut(key.as_slice()) else {
            self.recount(&object.key, None, Some(object));
            let key = Text::from(key.as_slice());
            self.index(&key, None, Some(object));
            self.objects.insert(key, slot);
            return None;
        };
        let (key, before) = (key.clone(), std::mem::replace(known, slot));
        self.digest.minus(before.digest);
        let before = before.object();
        self.recount(&object.key, Some(&before), Some(object));
        self.index(&key, Some(&before), Some(object));
        Some(before)
    }

    /// Notes how far the revision of the transaction that wrote an object is ahead of the object's.
    pub(crate) fn set_ahead(&mut self, key: &Key, ahead: u16) {
        if ahead > 0
            && let Some(slot) = self.objects.get_mut(key.joined().as_slice())
        {
            slot.ahead = ahead;
        }
    }

    /// Removes an object, and returns it.
    pub(crate) fn remove(&mut self, key: &Key) -> Option<Arc<Object>> {
        let (encoded, slot) = self.objects.remove_with_key(key.joined().as_slice())?;
        let object = slot.object();
        self.index(&encoded, Some(&object), None);
        self.digest.minus(slot.digest);
        self.derived.touch(&key.resource);
        self.recount(key, Some(&object), None);
        Some(object)
    }

    /// Brings the counters from one version of an object to the next.
    fn recount(&mut self, key: &Key, before: Option<&Object>, after: Option<&Object>) {
        let cost_of =
            |object: Option<&Object>| object.map_or(0, |it| cost(it.json.len(), &it.meta));
        let (old, new) = (cost_of(before), cost_of(after));
        self.replaced_bytes += old;
        if old == new {
            return;
        }
        self.bytes = self.bytes + new - old;
        let counts = self.counts.entry(key.resource.clone()).or_default();
        let count = counts.entry(key.namespace.clone()).or_default();
        count.objects =
            count.objects + usize::from(after.is_some()) - usize::from(before.is_some());
        count.bytes = count.bytes + new - old;
        if count.objects == 0 {
            counts.remove(&key.namespace);
        }
        if counts.is_empty() {
            self.counts.remove(&key.resource);
        }
    }

    /// Brings the indexes from one version of an object to the next. Most writes change none.
    fn index(&mut self, key: &Text, before: Option<&Object>, after: Option<&Object>) {
        let (before, after) = (before.map(|it| &it.meta), after.map(|it| &it.meta));
        let both = before.zip(after);
        if both.is_none_or(|(old, new)| old.owners != new.owners) {
            self.owned.replace(key, before, after, |meta| {
                meta.owners.iter().map(|it| it.uid.as_bytes())
            });
        }
        if both.is_none_or(|(old, new)| old.node != new.node) {
            self.placed.replace(key, before, after, |meta| {
                meta.node.iter().map(|it| it.as_bytes())
            });
        }
        if both.is_none_or(|(old, new)| old.labels != new.labels) {
            self.labelled.replace(key, before, after, |meta| {
                meta.labels
                    .iter()
                    .map(|(label, value)| label_term(label, value))
            });
        }
    }
}

/// The separator occurs in no UTF-8.
pub(crate) fn label_term(label: &str, value: &str) -> Joined {
    join(&[label, value], 0xff)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_counts_follow_the_first_and_the_last_object() {
        let mut view = View::default();
        let sizes = |view: &View| {
            [Some("a"), Some("b"), None].map(|namespace| {
                let count = view.count("pods", namespace);
                assert_eq!(view.list("pods", namespace).count(), count);
                count
            })
        };
        let keys = ["a", "b"].map(|namespace| Key::new("pods", namespace, "web"));
        for key in &keys {
            view.insert(Arc::new(Object {
                key: key.clone(),
                revision: Revision(1),
                meta: Default::default(),
                json: "{}".into(),
            }));
        }
        assert_eq!(sizes(&view), [1, 1, 2]);
        view.remove(&keys[0]);
        assert_eq!(sizes(&view), [0, 1, 1]);
        assert_eq!(["a", "b"].map(|it| view.resources_in(it).len()), [0, 1]);
        view.remove(&keys[1]);
        assert!(view.counts.is_empty());
        assert_eq!(view.bytes, 0);
    }
}
