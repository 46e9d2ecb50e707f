//! An EndpointSlice with only what nodes need of it.

use crate::hints::{Hints, Scope};
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::{self as api, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_wire::internal::node::v1 as wire;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::sync::{Arc, OnceLock};

/// Stands for the uid of a pod. A node needs it only to find its own pods among the endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodId(pub(crate) NonZeroU64);

/// In the place of a uid, a [`PodId`] is written as this and a number.
const WRITTEN_ID: char = '#';

impl PodId {
    /// Of the pod with this uid.
    #[must_use]
    pub fn of(uid: &str) -> Self {
        let written = uid.strip_prefix(WRITTEN_ID).and_then(|id| id.parse().ok());
        let hashed = || NonZeroU64::new(crate::truncated(Sha256::new_with_prefix(uid)));
        Self(written.or_else(hashed).unwrap_or(NonZeroU64::MIN))
    }
}

/// The conditions of an endpoint, with Kubernetes' meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Conditions {
    /// It gets new connections.
    pub ready: bool,
    /// It answers, even if it is about to end.
    pub serving: bool,
    /// It is about to end.
    pub terminating: bool,
}

/// One endpoint. Every node has all of the cluster's, so it is small.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    address: IpAddr,
    pub(crate) conditions: Conditions,
    rare: Option<Box<Rare>>,
}

/// What most endpoints do not have.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rare {
    hostname: Box<str>,
    more_addresses: Box<[IpAddr]>,
    /// Only after [`Slice::with_nodes`].
    node: Box<str>,
    hints: Hints,
}

/// Where an endpoint runs. Only that node is told.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Placement {
    pub(crate) endpoint: Endpoint,
    pub(crate) pod: Option<PodId>,
    /// Empty if the endpoint names none.
    pub(crate) node: Box<str>,
}

impl Placement {
    fn of(endpoint: &api::Endpoint) -> Option<Self> {
        let said = endpoint.conditions.clone().unwrap_or_default();
        let conditions = Conditions {
            ready: said.ready != Some(false),
            serving: said.serving == Some(true),
            terminating: said.terminating == Some(true),
        };
        let uid = endpoint
            .target_ref
            .as_ref()
            .and_then(|it| it.uid.as_deref());
        let addresses = endpoint.addresses.iter().filter_map(|it| it.parse().ok());
        let hostname = endpoint.hostname.as_deref().unwrap_or_default();
        let hints = endpoint.hints.as_ref().map(Hints::of).unwrap_or_default();
        Some(Self {
            endpoint: Endpoint::new(addresses, conditions, "", hostname, hints)?,
            pod: uid.map(PodId::of),
            node: endpoint.node_name.as_deref().unwrap_or_default().into(),
        })
    }
}

impl Endpoint {
    /// `None` without an IP address.
    fn new(
        mut addresses: impl Iterator<Item = IpAddr>,
        conditions: Conditions,
        node: &str,
        hostname: &str,
        hints: Hints,
    ) -> Option<Self> {
        let address = addresses.next()?;
        let rare = Rare {
            hostname: hostname.into(),
            more_addresses: addresses.collect(),
            node: node.into(),
            hints,
        };
        Some(Self {
            address,
            conditions,
            rare: (rare != Rare::default()).then(|| rare.into()),
        })
    }

    pub(crate) fn node(&self) -> &str {
        self.rare.as_ref().map_or("", |rare| &rare.node)
    }

    fn addresses(&self) -> impl Iterator<Item = &IpAddr> {
        let more = self.rare.iter().flat_map(|rare| &rare.more_addresses);
        std::iter::once(&self.address).chain(more)
    }

    fn hostname(&self) -> &str {
        self.rare.as_ref().map_or("", |rare| &rare.hostname)
    }

    pub(crate) fn expanded(
        &self,
        conditions: Conditions,
        node: &str,
        pod: Option<PodId>,
    ) -> api::Endpoint {
        api::Endpoint {
            addresses: self.addresses().map(IpAddr::to_string).collect(),
            conditions: Some(api::EndpointConditions {
                ready: Some(conditions.ready),
                serving: Some(conditions.serving),
                terminating: Some(conditions.terminating),
            }),
            hostname: Some(self.hostname().to_owned()).filter(|name| !name.is_empty()),
            hints: self.rare.as_ref().and_then(|rare| rare.hints.expanded()),
            node_name: (!node.is_empty()).then(|| node.to_owned()),
            target_ref: pod.map(|PodId(id)| ObjectReference {
                uid: Some(format!("{WRITTEN_ID}{id}")),
                ..ObjectReference::default()
            }),
            ..api::Endpoint::default()
        }
    }

    pub(crate) fn encode(&self) -> wire::SliceEndpoint {
        let octets = |address: &IpAddr| match address {
            IpAddr::V4(address) => address.octets().to_vec().into(),
            IpAddr::V6(address) => address.octets().to_vec().into(),
        };
        let hints = |scope| self.rare.iter().flat_map(move |it| it.hints.names(scope));
        wire::SliceEndpoint {
            addresses: self.addresses().map(octets).collect(),
            ready: self.conditions.ready,
            serving: self.conditions.serving,
            terminating: self.conditions.terminating,
            pod: 0,
            node: self.node().to_owned(),
            hostname: self.hostname().to_owned(),
            for_zones: hints(Scope::Zone).collect(),
            for_nodes: hints(Scope::Node).collect(),
        }
    }

    pub(crate) fn decode(sent: &wire::SliceEndpoint) -> Option<Self> {
        let addresses = sent.addresses.iter().filter_map(|octets| {
            let four = <[u8; 4]>::try_from(&**octets).map(IpAddr::from);
            (four.or_else(|_| <[u8; 16]>::try_from(&**octets).map(IpAddr::from))).ok()
        });
        let conditions = Conditions {
            ready: sent.ready,
            serving: sent.serving,
            terminating: sent.terminating,
        };
        let hints = Hints::new(&sent.for_zones, &sent.for_nodes);
        Self::new(addresses, conditions, &sent.node, &sent.hostname, hints)
    }
}

/// One EndpointSlice.
#[derive(Debug, Default)]
pub struct Slice {
    ports: Box<[wire::SlicePort]>,
    /// Sorted, each once.
    endpoints: Box<[Endpoint]>,
    /// Sorted. Empty in a slice that came as a difference.
    pub(crate) placements: Box<[Placement]>,
    digest: OnceLock<u64>,
}

impl Slice {
    /// Leaves out endpoints without an IP address, and ports without a number.
    #[must_use]
    pub fn of(slice: &EndpointSlice) -> Self {
        let ports = slice.ports.iter().flatten().filter_map(|port| {
            Some(wire::SlicePort {
                name: port.name.clone().unwrap_or_default(),
                protocol: port.protocol.as_deref().unwrap_or("TCP").to_owned(),
                number: port.port?.try_into().ok()?,
            })
        });
        let placements = slice.endpoints.iter().flatten().filter_map(Placement::of);
        Self::placed(ports.collect(), placements.collect())
    }

    /// The same, with endpoints that tell every node where they run.
    pub(crate) fn with_nodes(&self) -> Self {
        let mut placements = self.placements.to_vec();
        for it in placements.iter_mut().filter(|it| !it.node.is_empty()) {
            it.endpoint
                .rare
                .get_or_insert_default()
                .node
                .clone_from(&it.node);
        }
        Self::placed(self.ports.to_vec(), placements)
    }

    fn placed(ports: Vec<wire::SlicePort>, mut placements: Vec<Placement>) -> Self {
        placements.sort();
        placements.dedup();
        let endpoints = placements.iter().map(|it| it.endpoint.clone()).collect();
        Self {
            placements: placements.into(),
            ..Self::new(ports, endpoints)
        }
    }

    fn new(ports: Vec<wire::SlicePort>, mut endpoints: Vec<Endpoint>) -> Self {
        endpoints.sort();
        endpoints.dedup();
        Self {
            ports: ports.into(),
            endpoints: endpoints.into(),
            placements: Box::default(),
            digest: OnceLock::new(),
        }
    }

    pub(crate) fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }

    /// Whether a node that has this slice in place of `next` sends traffic only where `next` does.
    #[must_use]
    pub fn is_kept_by(&self, next: &Self) -> bool {
        let is_kept =
            |it: &Endpoint| self.ports == next.ports && next.endpoints.binary_search(it).is_ok();
        let mut used = self
            .endpoints
            .iter()
            .filter(|it| it.conditions.ready || it.conditions.serving);
        used.all(is_kept)
    }

    /// The endpoints that `other` does not have.
    fn without<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Endpoint> {
        let own = self.endpoints.iter();
        own.filter(|endpoint| other.endpoints.binary_search(endpoint).is_err())
    }

    pub(crate) fn digest(&self) -> u64 {
        *self.digest.get_or_init(|| {
            let whole = self.change_from(&Self::default(), "").encode_to_vec();
            crate::truncated(Sha256::new_with_prefix(whole))
        })
    }

    pub(crate) fn expanded(&self, name: &str, endpoints: Vec<api::Endpoint>) -> EndpointSlice {
        let ports = self.ports.iter().map(|port| api::EndpointPort {
            name: Some(port.name.clone()),
            protocol: Some(port.protocol.clone()),
            port: port.number.try_into().ok(),
            app_protocol: None,
        });
        let is_six = self.endpoints.iter().any(|it| it.address.is_ipv6());
        EndpointSlice {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                ..ObjectMeta::default()
            },
            address_type: if is_six { "IPv6" } else { "IPv4" }.to_owned(),
            ports: Some(ports.collect()),
            endpoints: Some(endpoints),
        }
    }

    pub(crate) fn change_from(&self, before: &Self, name: &str) -> wire::SliceChange {
        wire::SliceChange {
            name: name.to_owned(),
            ports: self.ports.to_vec(),
            removed: before.without(self).map(Endpoint::encode).collect(),
            added: self.without(before).map(Endpoint::encode).collect(),
        }
    }

    /// `None` when an endpoint cannot be read.
    pub(crate) fn changed(&self, change: wire::SliceChange) -> Option<Arc<Self>> {
        let [removed, added] = [&change.removed, &change.added]
            .map(|sent| sent.iter().map(Endpoint::decode).collect::<Option<_>>());
        let (removed, mut endpoints): (_, Vec<_>) = (Self::new(Vec::new(), removed?), added?);
        endpoints.extend(self.without(&removed).cloned());
        Some(Arc::new(Self::new(change.ports, endpoints)))
    }
}
