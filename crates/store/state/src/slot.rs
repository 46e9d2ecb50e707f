//! How a view holds an object: plain, or packed while nobody works with it (ADR 37).

use crate::compression;
use crate::key::Key;
use crate::object::{Meta, Object};
use pontoon_api::Revision;
use std::any::Any;
use std::sync::{Arc, OnceLock};

/// One version. Both forms give the same answers.
#[derive(Debug, Clone)]
pub(crate) enum Slot {
    Plain(Arc<Object>),
    Packed(Arc<Packed>),
}

#[derive(Debug, Clone)]
pub(crate) struct Packed {
    key: Key,
    revision: Revision,
    meta: Meta,
    compressed: Box<[u8]>,
    /// The summary that was asked for first.
    pub(crate) summary: OnceLock<Arc<dyn Any + Send + Sync>>,
    /// The object, once somebody has borrowed it from a view.
    pub(crate) lent: OnceLock<Arc<Object>>,
}

// Summaries never change, so a panic leaves none half written.
impl std::panic::UnwindSafe for Packed {}
impl std::panic::RefUnwindSafe for Packed {}

impl Packed {
    /// `compressed` is what [`compression::compress`] makes of the object's JSON.
    pub(crate) fn new(
        object: &Object,
        compressed: Box<[u8]>,
        summary: Option<Arc<dyn Any + Send + Sync>>,
    ) -> Self {
        Self {
            key: object.key.clone(),
            revision: object.revision,
            meta: object.meta.clone(),
            compressed,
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
        Arc::new(Object {
            key: self.key.clone(),
            revision: self.revision,
            meta: self.meta.clone(),
            json: compression::decompress(&self.compressed).expect("only whole frames are kept"),
        })
    }
}

impl Slot {
    pub(crate) fn key(&self) -> &Key {
        match self {
            Self::Plain(object) => &object.key,
            Self::Packed(packed) => &packed.key,
        }
    }

    pub(crate) fn revision(&self) -> Revision {
        match self {
            Self::Plain(object) => object.revision,
            Self::Packed(packed) => packed.revision,
        }
    }

    pub(crate) fn meta(&self) -> &Meta {
        match self {
            Self::Plain(object) => &object.meta,
            Self::Packed(packed) => &packed.meta,
        }
    }

    /// A packed object stays packed: the caller gets a copy.
    pub(crate) fn object(&self) -> Arc<Object> {
        match self {
            Self::Plain(object) => object.clone(),
            Self::Packed(packed) => (packed.lent.get().cloned()).unwrap_or_else(|| packed.unpack()),
        }
    }
}

impl PartialEq for Slot {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Packed(one), Self::Packed(other)) if Arc::ptr_eq(one, other) => true,
            (Self::Plain(one), Self::Plain(other)) => one == other,
            _ => self.revision() == other.revision() && self.object() == other.object(),
        }
    }
}
