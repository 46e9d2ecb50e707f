//! A NetworkPolicy, with its defaults and empty lists resolved.

mod confine;
mod isolate;

use crate::endpoint::Labels;
use ipnet::Ipv4Net;
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector as TypedSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_types::selector::LabelSelector;
use serde::{Deserialize, Serialize};

/// The name under which the store keeps policies.
pub const RESOURCE: &str = "networkpolicies.networking.k8s.io";

/// Who begins a connection, seen from a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// The peer does.
    Ingress,
    /// The pod does.
    Egress,
}

/// A protocol with ports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Protocol {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
}

/// One NetworkPolicy.
#[derive(Debug, Clone)]
pub struct Policy {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The pods of the namespace that it isolates.
    pub pods: LabelSelector,
    ingress: Option<Vec<Rule>>,
    egress: Option<Vec<Rule>>,
}

/// Allows a connection that matches a peer and a port. `None` matches all, an empty list nothing.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    pub(crate) peers: Option<Vec<Peer>>,
    pub(crate) ports: Option<Vec<(Protocol, Port)>>,
}

#[derive(Debug, Clone)]
pub(crate) enum Peer {
    Block { cidr: Ipv4Net, except: Vec<Ipv4Net> },
    Pods(Selection),
}

#[derive(Debug, Clone)]
pub(crate) enum Port {
    /// The first and the last.
    Range(u16, u16),
    Named(String),
}

/// The pods that meet all three conditions.
#[derive(Debug, Clone, Default)]
pub(crate) struct Selection {
    pub(crate) namespace: Option<String>,
    pub(crate) namespaces: LabelSelector,
    pub(crate) pods: LabelSelector,
}

impl Protocol {
    /// Reads a name in any case.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Tcp, Self::Udp, Self::Sctp]
            .into_iter()
            .find(|protocol| protocol.name().eq_ignore_ascii_case(text))
    }

    /// Its name in `/etc/protocols`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Sctp => "sctp",
        }
    }
}

impl Policy {
    /// Reads a policy as the API stores it. Blocks of IPv6 addresses match nothing.
    #[must_use]
    pub fn read(json: &[u8]) -> Option<Self> {
        let object: NetworkPolicy = serde_json::from_slice(json).ok()?;
        let (namespace, spec) = (object.metadata.namespace?, object.spec?);
        let has = |name: &str| {
            spec.policy_types
                .iter()
                .flatten()
                .any(|found| found == name)
        };
        let rule = |peers: Option<Vec<NetworkPolicyPeer>>,
                    ports: Option<Vec<NetworkPolicyPort>>| Rule {
            peers: unless_empty(peers, |found| peer(found, &namespace)),
            ports: unless_empty(ports, port),
        };
        let ingress = spec
            .ingress
            .into_iter()
            .flatten()
            .map(|found| rule(found.from, found.ports));
        let egress = spec
            .egress
            .into_iter()
            .flatten()
            .map(|found| rule(found.to, found.ports));
        Some(Self {
            ingress: has("Ingress").then(|| ingress.collect()),
            egress: has("Egress").then(|| egress.collect()),
            pods: selector(spec.pod_selector).unwrap_or_default(),
            name: object.metadata.name.unwrap_or_default(),
            namespace,
        })
    }

    /// Whether its pods have only the connections of this direction that some policy allows.
    #[must_use]
    pub fn limits(&self, direction: Direction) -> bool {
        self.rules(direction).is_some()
    }

    pub(crate) fn rules(&self, direction: Direction) -> Option<&[Rule]> {
        match direction {
            Direction::Ingress => self.ingress.as_deref(),
            Direction::Egress => self.egress.as_deref(),
        }
    }
}

impl Selection {
    pub(crate) fn covers(&self, namespace: &str, labels: &Labels) -> bool {
        self.namespace.as_ref().is_none_or(|only| only == namespace)
            && selects(&self.namespaces, labels)
    }
}

pub(crate) fn selects(selector: &LabelSelector, labels: &Labels) -> bool {
    selector.matches(|key| labels.get(key).map(|value| &**value))
}

fn unless_empty<T, U>(list: Option<Vec<T>>, read: impl Fn(T) -> Option<U>) -> Option<Vec<U>> {
    let list = list.filter(|list| !list.is_empty())?;
    Some(list.into_iter().filter_map(read).collect())
}

fn selector(typed: Option<TypedSelector>) -> Option<LabelSelector> {
    LabelSelector::from_typed(&typed.unwrap_or_default()).ok()
}

fn peer(peer: NetworkPolicyPeer, namespace: &str) -> Option<Peer> {
    let Some(block) = peer.ip_block else {
        return Some(Peer::Pods(Selection {
            namespace: peer
                .namespace_selector
                .is_none()
                .then(|| namespace.to_owned()),
            namespaces: selector(peer.namespace_selector)?,
            pods: selector(peer.pod_selector)?,
        }));
    };
    let network = |text: &String| Some(text.parse::<Ipv4Net>().ok()?.trunc());
    Some(Peer::Block {
        cidr: network(&block.cidr)?,
        except: block
            .except
            .iter()
            .flatten()
            .map(network)
            .collect::<Option<_>>()?,
    })
}

fn port(port: NetworkPolicyPort) -> Option<(Protocol, Port)> {
    let protocol = Protocol::parse(port.protocol.as_deref().unwrap_or("TCP"))?;
    let numbers = match port.port {
        None => Port::Range(0, u16::MAX),
        Some(IntOrString::String(name)) => Port::Named(name),
        Some(IntOrString::Int(first)) => {
            let last = port.end_port.unwrap_or(first);
            Port::Range(first.try_into().ok()?, last.try_into().ok()?)
        }
    };
    Some((protocol, numbers))
}
