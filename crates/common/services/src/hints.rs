//! The hints of an endpoint: the zones and the nodes whose clients should use it.

use k8s_openapi::api::discovery::v1::{EndpointHints, ForNode, ForZone};

/// The topic that tells a node its zone, under the key [`ZONE_LABEL`].
pub const ZONE_TOPIC: &str = "zone";

/// The label of a Node that names its zone.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// One list for both sorts keeps endpoints small that have only a hostname.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hints(Box<[(Scope, Box<str>)]>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Zone,
    Node,
}

impl Hints {
    pub(crate) fn new<'a>(
        zones: impl IntoIterator<Item = &'a String>,
        nodes: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        let zones = zones
            .into_iter()
            .map(|it| (Scope::Zone, it.as_str().into()));
        let nodes = nodes
            .into_iter()
            .map(|it| (Scope::Node, it.as_str().into()));
        Self(zones.chain(nodes).collect())
    }

    pub(crate) fn of(hints: &EndpointHints) -> Self {
        Self::new(
            hints.for_zones.iter().flatten().map(|it| &it.name),
            hints.for_nodes.iter().flatten().map(|it| &it.name),
        )
    }

    pub(crate) fn names(&self, scope: Scope) -> impl Iterator<Item = String> {
        let own = self.0.iter().filter(move |(its, _)| *its == scope);
        own.map(|(_, name)| name.to_string())
    }

    pub(crate) fn expanded(&self) -> Option<EndpointHints> {
        let zones: Vec<_> = self
            .names(Scope::Zone)
            .map(|name| ForZone { name })
            .collect();
        let nodes: Vec<_> = self
            .names(Scope::Node)
            .map(|name| ForNode { name })
            .collect();
        (!self.0.is_empty()).then(|| EndpointHints {
            for_zones: (!zones.is_empty()).then_some(zones),
            for_nodes: (!nodes.is_empty()).then_some(nodes),
        })
    }
}
