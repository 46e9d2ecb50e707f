//! The kinds of a [`Query`](crate::Query). Callers match them whole, so the list cannot grow.
//! [`object`] has all kinds.

use crate::object;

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
    pub(crate) fn fixed(self) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.widened() == self)
    }
}

impl object::Name {
    pub(crate) fn fixed(&self) -> Option<Name> {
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
