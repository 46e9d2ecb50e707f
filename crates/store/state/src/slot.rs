//! How a view holds an object: plain, or packed while nobody works with it (ADR 37).

use crate::digest::Digest;
use crate::key::Key;
use crate::object::{Meta, Object};
use crate::summary::Erased;
use crate::{compression, delta};
use bytes::Bytes;
use pontoon_types::Revision;
use std::sync::{Arc, OnceLock};

/// One version.
#[derive(Debug, Clone)]
pub(crate) struct Slot {
    pub(crate) form: Form,
    /// Its share of the view's digest, so that no version is hashed twice.
    pub(crate) digest: Digest,
    /// The distance from its own revision to that of its transaction.
    pub(crate) ahead: u16,
}

/// Both give the same answers.
#[derive(Debug, Clone)]
pub(crate) enum Form {
    Plain(Arc<Object>),
    Packed(Arc<Packed>),
}

/// JSON as [`compression::compress`] makes it. With a thin pointer, a [`Packed`] takes 256 bytes and not 320.
pub(crate) type Compressed = Arc<Box<[u8]>>;

#[derive(Debug, Clone)]
pub(crate) struct Packed {
    key: Key,
    revision: Revision,
    meta: Meta,
    /// Its own JSON, or that of a similar object.
    pub(crate) base: Compressed,
    /// Empty when the base is its own.
    delta: Box<[u8]>,
    /// The summary that was asked for first.
    pub(crate) summary: OnceLock<Erased>,
    /// The object, once somebody has borrowed it from a view.
    pub(crate) lent: OnceLock<Arc<Object>>,
}

// Summaries never change, so a panic leaves none half written.
impl std::panic::UnwindSafe for Packed {}
impl std::panic::RefUnwindSafe for Packed {}

impl Packed {
    pub(crate) fn new(
        object: &Object,
        (base, delta): (Compressed, Box<[u8]>),
        summary: Option<Erased>,
    ) -> Self {
        Self {
            key: object.key.clone(),
            revision: object.revision,
            meta: object.meta.clone(),
            base,
            delta,
            summary: summary.map(OnceLock::from).unwrap_or_default(),
            lent: OnceLock::new(),
        }
    }

    /// A copy that nobody has borrowed.
    pub(crate) fn unlent(&self) -> Self {
        Self {
            lent: OnceLock::new(),
            ..self.clone()
        }
    }

    pub(crate) fn unpack(&self) -> Arc<Object> {
        let base = expanded(&self.base);
        Arc::new(Object {
            key: self.key.clone(),
            revision: self.revision,
            meta: self.meta.clone(),
            json: match &*self.delta {
                [] => base,
                delta => delta::apply(&base, delta).into(),
            },
        })
    }
}

pub(crate) fn expanded(compressed: &Compressed) -> Bytes {
    compression::decompress(compressed).expect("only whole frames are kept")
}

impl Slot {
    pub(crate) fn key(&self) -> &Key {
        match &self.form {
            Form::Plain(object) => &object.key,
            Form::Packed(packed) => &packed.key,
        }
    }

    pub(crate) fn revision(&self) -> Revision {
        match &self.form {
            Form::Plain(object) => object.revision,
            Form::Packed(packed) => packed.revision,
        }
    }

    pub(crate) fn meta(&self) -> &Meta {
        match &self.form {
            Form::Plain(object) => &object.meta,
            Form::Packed(packed) => &packed.meta,
        }
    }

    /// A packed object stays packed: the caller gets a copy.
    pub(crate) fn object(&self) -> Arc<Object> {
        match &self.form {
            Form::Plain(object) => object.clone(),
            Form::Packed(packed) => (packed.lent.get().cloned()).unwrap_or_else(|| packed.unpack()),
        }
    }
}

/// The digest covers key, revision and JSON.
impl PartialEq for Slot {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}
