//! Reads of a view by the Rust type of a kind: `view.of::<Pod>().find("shop", "web")`.
//!
//! The answers are handles. Key, metadata and summaries of an object cost no decoding, and leave a
//! packed object packed.

use crate::key::Key;
use crate::object::{DecodeError, Meta, Object, Owner};
use crate::slot::{Form, Slot};
use crate::summary::Summary;
use crate::view::{View, label_term};
use pontoon_types::{Resource, Revision};
use std::marker::PhantomData;
use std::sync::Arc;

/// In place of a kind that is known only at run time.
#[derive(Debug)]
#[non_exhaustive]
pub struct Dynamic;

/// A key that knows its kind.
#[derive(Debug, Clone)]
pub struct ObjectRef<K> {
    key: Key,
    kind: PhantomData<fn() -> K>,
}

/// The objects of one kind in a view. Iterators go in the order of keys.
#[derive(Debug)]
pub struct Lister<'a, K = Dynamic> {
    view: &'a View,
    resource: &'a str,
    kind: PhantomData<fn() -> K>,
}

/// One object of a view.
#[derive(Debug)]
pub struct Stored<'a, K = Dynamic> {
    view: &'a View,
    slot: &'a Slot,
    kind: PhantomData<fn() -> K>,
}

impl<K: Resource> ObjectRef<K> {
    /// The namespace is empty for a kind without namespaces.
    #[must_use]
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            key: Key::of::<K>(namespace, name),
            kind: PhantomData,
        }
    }
}

impl<K> std::ops::Deref for ObjectRef<K> {
    type Target = Key;

    fn deref(&self) -> &Key {
        &self.key
    }
}

impl Key {
    /// The key of an object of this kind.
    #[must_use]
    pub fn of<K: Resource>(namespace: &str, name: &str) -> Self {
        Self::new(K::RESOURCE, namespace, name)
    }

    /// Whether it names an object of this kind.
    #[must_use]
    pub fn is<K: Resource>(&self) -> bool {
        *self.resource == *K::RESOURCE
    }
}

impl View {
    /// The objects of a kind.
    #[must_use]
    pub const fn of<K: Resource>(&self) -> Lister<'_, K> {
        Lister {
            view: self,
            resource: K::RESOURCE,
            kind: PhantomData,
        }
    }

    /// The objects that are stored under this name.
    #[must_use]
    pub const fn of_resource<'a>(&'a self, resource: &'a str) -> Lister<'a> {
        Lister {
            view: self,
            resource,
            kind: PhantomData,
        }
    }

    /// The object of a typed key, without its managed fields.
    ///
    /// # Errors
    /// [`DecodeError`] when it does not fit its kind.
    pub fn read<K: Resource>(&self, key: &ObjectRef<K>) -> Result<Option<K>, DecodeError> {
        self.of::<K>().get(key).map(Stored::content).transpose()
    }

    /// As [`View::get`], as a handle.
    #[must_use]
    pub fn stored(&self, key: &Key) -> Option<Stored<'_>> {
        let slot = self.slot(&key.resource, &key.namespace, &key.name)?;
        Some(self.handle(slot))
    }

    /// Handles of every object after the key `after`, in the order of keys.
    pub fn stored_after<'a>(
        &'a self,
        after: Option<&Key>,
    ) -> impl Iterator<Item = Stored<'a>> + use<'a> {
        self.slots(Vec::new(), after).map(|slot| self.handle(slot))
    }

    /// As [`View::owned_by`], as handles.
    pub fn dependents<'a>(&'a self, uid: &str) -> impl Iterator<Item = Stored<'a>> + use<'a> {
        let keys = self.owned.keys(uid.as_bytes(), &[]);
        self.slots_of(keys).map(|slot| self.handle(slot))
    }

    const fn handle<'a, K>(&'a self, slot: &'a Slot) -> Stored<'a, K> {
        Stored {
            view: self,
            slot,
            kind: PhantomData,
        }
    }
}

impl<'a, K> Lister<'a, K> {
    /// `None` also for a key of another kind.
    #[must_use]
    pub fn get(self, key: &Key) -> Option<Stored<'a, K>> {
        (*key.resource == *self.resource).then(|| self.find(&key.namespace, &key.name))?
    }

    /// The namespace is empty for a kind without namespaces.
    #[must_use]
    pub fn find(self, namespace: &str, name: &str) -> Option<Stored<'a, K>> {
        let slot = self.view.slot(self.resource, namespace, name)?;
        Some(self.view.handle(slot))
    }

    /// Those of one namespace, or all.
    pub fn list(self, namespace: Option<&str>) -> impl Iterator<Item = Stored<'a, K>> + use<'a, K> {
        self.list_after(namespace, None)
    }

    /// As [`Lister::list`], after a key.
    pub fn list_after(
        self,
        namespace: Option<&str>,
        after: Option<&Key>,
    ) -> impl Iterator<Item = Stored<'a, K>> + use<'a, K> {
        let slots = self.view.slots_in(self.resource, namespace, after);
        slots.map(move |slot| self.view.handle(slot))
    }

    /// As [`View::count`].
    #[must_use]
    pub fn count(self, namespace: Option<&str>) -> usize {
        self.view.count(self.resource, namespace)
    }

    /// Those whose ownerReferences name this uid.
    pub fn owned_by(self, uid: &str) -> impl Iterator<Item = Stored<'a, K>> + use<'a, K> {
        self.indexed(&self.view.owned, uid.as_bytes(), None)
    }

    /// Those that are bound to this node. Only pods are.
    pub fn on_node(self, node: &str) -> impl Iterator<Item = Stored<'a, K>> + use<'a, K> {
        self.indexed(&self.view.placed, node.as_bytes(), None)
    }

    /// Those that have a label with this value.
    pub fn labelled(
        self,
        namespace: Option<&str>,
        label: &str,
        value: &str,
    ) -> impl Iterator<Item = Stored<'a, K>> + use<'a, K> {
        self.indexed(&self.view.labelled, &label_term(label, value), namespace)
    }

    fn indexed(
        self,
        index: &'a crate::index::Index,
        term: &[u8],
        namespace: Option<&str>,
    ) -> impl Iterator<Item = Stored<'a, K>> + use<'a, K> {
        self.view
            .slots_with(index, term, self.resource, namespace)
            .map(move |slot| self.view.handle(slot))
    }
}

impl<'a, K> Stored<'a, K> {
    /// Where it is stored.
    #[must_use]
    pub fn key(self) -> &'a Key {
        self.slot.key()
    }

    /// The revision that wrote this version.
    #[must_use]
    pub fn revision(self) -> Revision {
        self.slot.revision()
    }

    /// The revision of the transaction that wrote this version.
    #[doc(hidden)]
    #[must_use]
    pub fn transaction(self) -> Revision {
        Revision(self.revision().0 + u64::from(self.slot.ahead))
    }

    /// Whether a condition that names this revision holds: it is the version's own, or its transaction's.
    #[doc(hidden)]
    #[must_use]
    pub fn is_at(self, revision: Revision) -> bool {
        revision == self.revision() || revision == self.transaction()
    }

    /// The metadata that indexes and plans need.
    #[must_use]
    pub fn meta(self) -> &'a Meta {
        self.slot.meta()
    }

    /// The owner that manages it.
    #[must_use]
    pub fn controller(self) -> Option<&'a Owner> {
        self.meta().owners.iter().find(|owner| owner.controller)
    }

    /// The version with its JSON. Cost: some microseconds if it is packed.
    #[must_use]
    pub fn object(self) -> Arc<Object> {
        self.slot.object()
    }

    /// As [`Stored::object`], borrowed. A packed object then stays unpacked for a while, so this is
    /// not for walks over all pods.
    #[must_use]
    pub fn as_object(self) -> &'a Arc<Object> {
        self.view.lend(self.slot)
    }

    /// As [`View::summary`].
    ///
    /// # Errors
    /// [`DecodeError`] when the object is not of the summary's kind.
    pub fn summary<T: Summary>(self) -> Result<Arc<T>, DecodeError> {
        let packed = match &self.slot.form {
            Form::Plain(object) => return self.view.summary(object),
            Form::Packed(packed) => packed,
        };
        if let Some(Ok(known)) = packed.summary.get().map(|it| it.clone().downcast()) {
            return Ok(known);
        }
        let summary = Arc::new(T::of(&self.object())?);
        packed.summary.get_or_init(|| summary.clone());
        Ok(summary)
    }
}

impl<K: Resource> Stored<'_, K> {
    /// The whole object. Cost: parses the JSON.
    ///
    /// # Errors
    /// [`DecodeError`] when it does not fit its kind.
    pub fn decode(self) -> Result<K, DecodeError> {
        self.object().decode()
    }

    /// The object without its managed fields, which is cheaper.
    ///
    /// # Errors
    /// [`DecodeError`] when it does not fit its kind.
    pub fn content(self) -> Result<K, DecodeError> {
        self.object().content()
    }

    /// As [`Stored::content`], decoded once and kept as long as the version lives. That takes several
    /// times the memory of the JSON: it is for kinds with few objects. Others have a [`Summary`].
    ///
    /// # Errors
    /// [`DecodeError`] when it does not fit its kind.
    pub fn shared(self) -> Result<Arc<K>, DecodeError> {
        Ok(self.summary::<Decoded<K>>()?.0.clone())
    }
}

struct Decoded<K>(Arc<K>);

impl<K: Resource> Summary for Decoded<K> {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        object.content().map(Arc::new).map(Self)
    }
}

impl<K> Clone for Lister<'_, K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K> Copy for Lister<'_, K> {}

impl<K> Clone for Stored<'_, K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K> Copy for Stored<'_, K> {}
