//! Whether policies allow one connection, and which of them decide it.

use crate::endpoint::{Endpoint, Labels, NAME_SERVER_LABEL, SYSTEM_NAMESPACE};
use crate::policy::{Direction, Peer, Policy, Port, Protocol, selects};
use std::net::Ipv4Addr;

/// One end of a connection.
#[derive(Debug, Clone)]
pub enum End {
    /// A pod, with the labels of its namespace.
    Pod(Endpoint, Labels),
    /// Anything else.
    Address(Ipv4Addr),
}

/// A connection, after a service's address is translated.
#[derive(Debug, Clone, Copy)]
pub struct Connection<'a> {
    /// Who begins it.
    pub from: &'a End,
    /// Who takes it.
    pub to: &'a End,
    /// Its protocol.
    pub protocol: Protocol,
    /// The port of `to`.
    pub port: u16,
}

/// What the policies of one end say. A connection needs the consent of both ends.
#[derive(Debug, Clone)]
pub enum Verdict<'a> {
    /// No policy applies.
    Open,
    /// This policy allows it.
    Allowed(&'a Policy),
    /// These policies isolate the pod, and none of them allows it.
    Stopped(Vec<&'a Policy>),
}

/// Judges a connection at its source (`Egress`) or at its destination (`Ingress`).
#[must_use]
pub fn judge<'a>(
    policies: &'a [Policy],
    connection: Connection<'_>,
    direction: Direction,
) -> Verdict<'a> {
    let (own, peer) = connection.ends(direction);
    let Some(own) = own.pod().filter(|own| Some(*own) != peer.pod()) else {
        return Verdict::Open;
    };
    let isolating: Vec<&Policy> = policies
        .iter()
        .filter(|policy| policy.isolates(own, direction))
        .collect();
    match isolating
        .iter()
        .find(|policy| policy.allows(connection, direction))
    {
        Some(policy) => Verdict::Allowed(policy),
        None if isolating.is_empty() => Verdict::Open,
        None => Verdict::Stopped(isolating),
    }
}

/// What to do for a pod that cannot look up names.
#[must_use]
pub fn dns_advice() -> String {
    let (key, value) = NAME_SERVER_LABEL;
    format!(
        "allow egress on port 53 (UDP and TCP) to pods with {key}={value} in namespace {SYSTEM_NAMESPACE}"
    )
}

impl End {
    /// The pod, if it is one.
    #[must_use]
    pub const fn pod(&self) -> Option<&Endpoint> {
        match self {
            Self::Pod(pod, _) => Some(pod),
            Self::Address(_) => None,
        }
    }

    fn is(&self, peer: &Peer) -> bool {
        let address = match self {
            Self::Pod(pod, _) => pod.address,
            Self::Address(address) => Some(*address),
        };
        match (peer, self) {
            (Peer::Block { cidr, except }, _) => match address {
                Some(address) => {
                    cidr.contains(&address) && !except.iter().any(|part| part.contains(&address))
                }
                None => cidr.prefix_len() == 0 && except.is_empty(),
            },
            (Peer::Pods(selection), Self::Pod(pod, namespace)) => {
                selection.covers(&pod.namespace, namespace) && selects(&selection.pods, &pod.labels)
            }
            (Peer::Pods(_), Self::Address(_)) => false,
        }
    }
}

impl<'a> Connection<'a> {
    /// The end whose policies are asked, and its peer.
    const fn ends(self, direction: Direction) -> (&'a End, &'a End) {
        match direction {
            Direction::Ingress => (self.to, self.from),
            Direction::Egress => (self.from, self.to),
        }
    }

    fn is_to(self, (protocol, port): &(Protocol, Port)) -> bool {
        *protocol == self.protocol
            && match port {
                Port::Range(first, last) => (*first..=*last).contains(&self.port),
                Port::Named(name) => {
                    self.to.pod().and_then(|pod| pod.port(*protocol, name)) == Some(self.port)
                }
            }
    }
}

impl Policy {
    /// Whether it limits this pod in this direction. No policy limits a part of the agent.
    #[must_use]
    pub fn isolates(&self, pod: &Endpoint, direction: Direction) -> bool {
        !pod.uid.is_empty()
            && self.limits(direction)
            && self.namespace == pod.namespace
            && selects(&self.pods, &pod.labels)
    }

    /// Whether one of its rules lets its pods ask this name server.
    #[must_use]
    pub fn allows_dns(&self, server: &End) -> bool {
        let from = &End::Address(Ipv4Addr::UNSPECIFIED);
        self.allows(
            Connection {
                from,
                to: server,
                protocol: Protocol::Udp,
                port: 53,
            },
            Direction::Egress,
        )
    }

    fn allows(&self, connection: Connection<'_>, direction: Direction) -> bool {
        let (_, other) = connection.ends(direction);
        self.rules(direction)
            .unwrap_or_default()
            .iter()
            .any(|rule| {
                let (peers, ports) = (rule.peers.as_ref(), rule.ports.as_ref());
                peers.is_none_or(|peers| peers.iter().any(|peer| other.is(peer)))
                    && ports.is_none_or(|ports| ports.iter().any(|port| connection.is_to(port)))
            })
    }
}
