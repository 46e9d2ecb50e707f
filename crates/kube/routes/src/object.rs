//! The kinds that the compiler reads, and the names of their objects.
//!
//! To add a kind, add a variant, its resource, and its place in the lists.

use crate::store::Metadata;

/// `Debug` gives the name that the API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is the kind of that name")]
#[non_exhaustive]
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
    TCPRoute,
    UDPRoute,
    ListenerSet,
    BackendTLSPolicy,
    ConfigMap,
}

/// The name of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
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
    pub const ALL: &[Self] = &[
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
        Self::TCPRoute,
        Self::UDPRoute,
        Self::ListenerSet,
        Self::BackendTLSPolicy,
        Self::ConfigMap,
    ];

    /// The kinds that get a status.
    pub const REPORTED: &[Self] = &[
        Self::Ingress,
        Self::GatewayClass,
        Self::Gateway,
        Self::HTTPRoute,
        Self::GRPCRoute,
        Self::TLSRoute,
        Self::TCPRoute,
        Self::UDPRoute,
        Self::ListenerSet,
        Self::BackendTLSPolicy,
    ];

    /// Plural and group.
    #[must_use]
    pub const fn resource(self) -> &'static str {
        match self {
            Self::Ingress => "ingresses.networking.k8s.io",
            Self::IngressClass => "ingressclasses.networking.k8s.io",
            Self::GatewayClass => "gatewayclasses.gateway.networking.k8s.io",
            Self::Gateway => "gateways.gateway.networking.k8s.io",
            Self::HTTPRoute => "httproutes.gateway.networking.k8s.io",
            Self::GRPCRoute => "grpcroutes.gateway.networking.k8s.io",
            Self::TLSRoute => "tlsroutes.gateway.networking.k8s.io",
            Self::ReferenceGrant => "referencegrants.gateway.networking.k8s.io",
            Self::Service => "services",
            Self::Secret => "secrets",
            Self::Namespace => "namespaces",
            Self::TCPRoute => "tcproutes.gateway.networking.k8s.io",
            Self::UDPRoute => "udproutes.gateway.networking.k8s.io",
            Self::ListenerSet => "listenersets.gateway.networking.k8s.io",
            Self::BackendTLSPolicy => "backendtlspolicies.gateway.networking.k8s.io",
            Self::ConfigMap => "configmaps",
        }
    }

    /// The kind of a resource.
    #[must_use]
    pub fn of(resource: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|kind| kind.resource() == resource)
    }
}

impl Name {
    /// The name of this object.
    #[must_use]
    pub fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            kind,
            name: name.to_owned(),
        }
    }

    pub(crate) fn of(kind: Kind, metadata: &Metadata) -> Self {
        Self::new(kind, &metadata.namespace, &metadata.name)
    }

    /// As rules name their source.
    pub(crate) fn source(&self) -> String {
        format!("{:?}/{}/{}", self.kind, self.namespace, self.name)
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} {}/{}", self.kind, self.namespace, self.name)
    }
}
