//! The kinds of a [`Query`]. Callers match them whole, so the list cannot grow.
//! [`object`] has all kinds.

use crate::store::Selection;
use crate::{Store, object, tenancy};
use bytes::Bytes;

/// A part of [`object::Kind`]. `Debug` gives the name that the API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is the kind of that name")]
pub enum Kind {
    Ingress,
    IngressClass,
    GatewayClass,
    Gateway,
    HTTPRoute,
    GRPCRoute,
    TLSRoute,
    ReferenceGrant,
    Service,
    Secret,
    Namespace,
}

/// The name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    /// Empty for a class.
    pub namespace: String,
    /// Its kind.
    pub kind: Kind,
    /// Its name in the namespace.
    pub name: String,
}

impl Kind {
    /// Every kind.
    pub const ALL: [Self; 11] = [
        Self::Ingress,
        Self::IngressClass,
        Self::GatewayClass,
        Self::Gateway,
        Self::HTTPRoute,
        Self::GRPCRoute,
        Self::TLSRoute,
        Self::ReferenceGrant,
        Self::Service,
        Self::Secret,
        Self::Namespace,
    ];

    /// The kinds that get a status.
    pub const REPORTED: [Self; 6] = [
        Self::Ingress,
        Self::GatewayClass,
        Self::Gateway,
        Self::HTTPRoute,
        Self::GRPCRoute,
        Self::TLSRoute,
    ];

    /// Plural and group.
    #[must_use]
    pub const fn resource(self) -> &'static str {
        self.widened().resource()
    }

    /// The kind of a resource.
    #[must_use]
    pub fn of(resource: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|kind| kind.resource() == resource)
    }

    const fn widened(self) -> object::Kind {
        match self {
            Self::Ingress => object::Kind::Ingress,
            Self::IngressClass => object::Kind::IngressClass,
            Self::GatewayClass => object::Kind::GatewayClass,
            Self::Gateway => object::Kind::Gateway,
            Self::HTTPRoute => object::Kind::HTTPRoute,
            Self::GRPCRoute => object::Kind::GRPCRoute,
            Self::TLSRoute => object::Kind::TLSRoute,
            Self::ReferenceGrant => object::Kind::ReferenceGrant,
            Self::Service => object::Kind::Service,
            Self::Secret => object::Kind::Secret,
            Self::Namespace => object::Kind::Namespace,
        }
    }
}

impl From<Kind> for object::Kind {
    fn from(kind: Kind) -> Self {
        kind.widened()
    }
}

impl object::Kind {
    pub(super) fn fixed(self) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.widened() == self)
    }
}

impl object::Name {
    pub(super) fn fixed(&self) -> Option<Name> {
        Some(Name {
            kind: self.kind.fixed()?,
            namespace: self.namespace.clone(),
            name: self.name.clone(),
        })
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// A question to the store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Query {
    /// All objects of a kind.
    All(Kind),
    /// One object, by namespace and name.
    One(Kind, String, String),
    /// The objects in a namespace that have a label with the value `true`.
    Labelled(Kind, &'static str, &'static str),
}

impl From<&Query> for Selection {
    fn from(query: &Query) -> Self {
        match query {
            Query::All(kind) => Self::All(kind.resource().to_owned()),
            Query::One(kind, namespace, name) => {
                Self::One(object::Name::new(kind.widened(), namespace, name))
            }
            Query::Labelled(kind, namespace, label) => {
                Self::Labelled(kind.widened(), namespace, label)
            }
        }
    }
}

/// Asks a store that has only the released methods.
pub(crate) fn select(store: &(impl Store + ?Sized), selection: &Selection) -> Vec<Bytes> {
    match selection {
        Selection::All(resource) => match Kind::of(resource) {
            Some(kind) => store.answer(&Query::All(kind)),
            None if resource == tenancy::RESOURCE => store.records(),
            None => store.custom(resource),
        },
        Selection::One(name) => match name.fixed() {
            Some(it) => store.answer(&Query::One(it.kind, it.namespace, it.name)),
            None => Vec::from_iter(store.object(name)),
        },
        Selection::Labelled(kind, namespace, label) => match kind.fixed() {
            Some(kind) => store.answer(&Query::Labelled(kind, namespace, label)),
            None => Vec::new(),
        },
    }
}
