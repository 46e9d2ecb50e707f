//! An EndpointSlice with only what nodes need of it.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::{self as api, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_wire::node::v1 as wire;
use prost::Message as _;
use sha2::{Digest as _, Sha256};
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::sync::{Arc, OnceLock};

/// Stands for the uid of a pod. A node needs it only to find its own pods among the endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodId(NonZeroU64);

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
pub struct Endpoint {
    address: IpAddr,
    /// Its pod, if it names one.
    pub pod: Option<PodId>,
    /// What the servers say of it.
    pub conditions: Conditions,
    node: Option<Box<str>>,
    rare: Option<Box<Rare>>,
}

/// What most endpoints do not have.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rare {
    hostname: String,
    more_addresses: Vec<IpAddr>,
}

impl Endpoint {
    /// `None` without an IP address.
    fn new(
        mut addresses: impl Iterator<Item = IpAddr>,
        (pod, conditions): (Option<PodId>, Conditions),
        node: &str,
        hostname: &str,
    ) -> Option<Self> {
        let address = addresses.next()?;
        let rare = Rare {
            hostname: hostname.to_owned(),
            more_addresses: addresses.collect(),
        };
        Some(Self {
            address,
            pod,
            conditions,
            node: (!node.is_empty()).then(|| node.into()),
            rare: (rare != Rare::default()).then(|| rare.into()),
        })
    }

    fn of(endpoint: &api::Endpoint) -> Option<Self> {
        let said = endpoint.conditions.clone().unwrap_or_default();
        let conditions = Conditions {
            ready: said.ready != Some(false),
            serving: said.serving == Some(true),
            terminating: said.terminating == Some(true),
        };
        let uid = endpoint.target_ref.as_ref().and_then(|it| it.uid.as_ref());
        Self::new(
            endpoint.addresses.iter().filter_map(|it| it.parse().ok()),
            (uid.map(|uid| PodId::of(uid)), conditions),
            endpoint.node_name.as_deref().unwrap_or_default(),
            endpoint.hostname.as_deref().unwrap_or_default(),
        )
    }

    fn addresses(&self) -> impl Iterator<Item = &IpAddr> {
        let more = self.rare.iter().flat_map(|rare| &rare.more_addresses);
        std::iter::once(&self.address).chain(more)
    }

    fn hostname(&self) -> &str {
        self.rare.as_ref().map_or("", |rare| &rare.hostname)
    }

    fn expanded(&self, conditions: Conditions) -> api::Endpoint {
        api::Endpoint {
            addresses: self.addresses().map(IpAddr::to_string).collect(),
            conditions: Some(api::EndpointConditions {
                ready: Some(conditions.ready),
                serving: Some(conditions.serving),
                terminating: Some(conditions.terminating),
            }),
            hostname: Some(self.hostname().to_owned()).filter(|name| !name.is_empty()),
            node_name: self.node.as_deref().map(str::to_owned),
            target_ref: self.pod.map(|PodId(id)| ObjectReference {
                uid: Some(format!("{WRITTEN_ID}{id}")),
                ..ObjectReference::default()
            }),
            ..api::Endpoint::default()
        }
    }

    fn encode(&self) -> wire::SliceEndpoint {
        let octets = |address: &IpAddr| match address {
            IpAddr::V4(address) => address.octets().to_vec().into(),
            IpAddr::V6(address) => address.octets().to_vec().into(),
        };
        wire::SliceEndpoint {
            addresses: self.addresses().map(octets).collect(),
            ready: self.conditions.ready,
            serving: self.conditions.serving,
            terminating: self.conditions.terminating,
            pod: self.pod.map_or(0, |PodId(id)| id.get()),
            node: self.node.as_deref().unwrap_or_default().to_owned(),
            hostname: self.hostname().to_owned(),
        }
    }

    fn decode(sent: &wire::SliceEndpoint) -> Option<Self> {
        let addresses = sent.addresses.iter().filter_map(|octets| {
            let four = <[u8; 4]>::try_from(&**octets).map(IpAddr::from);
            (four.or_else(|_| <[u8; 16]>::try_from(&**octets).map(IpAddr::from))).ok()
        });
        let conditions = Conditions {
            ready: sent.ready,
            serving: sent.serving,
            terminating: sent.terminating,
        };
        let pod = NonZeroU64::new(sent.pod).map(PodId);
        Self::new(addresses, (pod, conditions), &sent.node, &sent.hostname)
    }
}

/// One EndpointSlice.
#[derive(Debug, Default)]
pub struct Slice {
    ports: Box<[wire::SlicePort]>,
    /// Sorted, each once.
    endpoints: Box<[Endpoint]>,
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
        let endpoints = slice.endpoints.iter().flatten().filter_map(Endpoint::of);
        Self::new(ports.collect(), endpoints.collect())
    }

    fn new(ports: Vec<wire::SlicePort>, mut endpoints: Vec<Endpoint>) -> Self {
        endpoints.sort();
        endpoints.dedup();
        Self {
            ports: ports.into(),
            endpoints: endpoints.into(),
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
    pub(crate) fn without<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Endpoint> {
        let own = self.endpoints.iter();
        own.filter(|endpoint| other.endpoints.binary_search(endpoint).is_err())
    }

    pub(crate) fn digest(&self) -> u64 {
        *self.digest.get_or_init(|| {
            let whole = self.change_from(&Self::default(), "").encode_to_vec();
            crate::truncated(Sha256::new_with_prefix(whole))
        })
    }

    pub(crate) fn expanded(
        &self,
        name: &str,
        conditions: impl Fn(&Endpoint) -> Conditions,
    ) -> EndpointSlice {
        let ports = self.ports.iter().map(|port| api::EndpointPort {
            name: Some(port.name.clone()),
            protocol: Some(port.protocol.clone()),
            port: port.number.try_into().ok(),
            app_protocol: None,
        });
        let endpoints = self.endpoints.iter();
        let is_six = self.endpoints.iter().any(|it| it.address.is_ipv6());
        EndpointSlice {
            metadata: ObjectMeta {
                name: Some(name.to_owned()),
                ..ObjectMeta::default()
            },
            address_type: if is_six { "IPv6" } else { "IPv4" }.to_owned(),
            ports: Some(ports.collect()),
            endpoints: Some(endpoints.map(|it| it.expanded(conditions(it))).collect()),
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
