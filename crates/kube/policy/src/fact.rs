//! What a server tells a node. The node sees addresses and numbers, and no selectors.

use crate::policy::{Direction, Protocol};
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::net::Ipv4Addr;

/// The topic whose entries are [`Fact`]s. It is empty while the cluster has no policy.
pub const TOPIC: &str = "policy";

/// In a [`Member`], it stands for the address of the node's name server.
pub const OWN_NAME_SERVER: Ipv4Addr = Ipv4Addr::UNSPECIFIED;

/// Names a group or some permits by their content, so every server gives the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(u64);

/// One entry of the topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    /// The cluster has a policy. So every node must keep its pods from forging addresses.
    Active,
    /// A pod of the node.
    Subject(Subject),
    /// What a policy allows to some pod of the node.
    Permits(Permits),
    /// A pod that some permits name.
    Member(Member),
}

/// A pod of the node, with the [`Permits`] that apply to it. An empty list means no isolation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    /// The pod.
    pub uid: String,
    /// The address by which the cluster knows it.
    pub address: Option<Ipv4Addr>,
    /// For connections that it takes.
    pub ingress: Vec<Id>,
    /// For connections that it makes.
    pub egress: Vec<Id>,
}

/// One direction of one policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permits {
    /// It changes with the other fields.
    pub id: Id,
    /// The direction.
    pub direction: Direction,
    /// A connection needs one of them.
    pub list: Vec<Permit>,
}

/// Allows a connection that matches a peer and a port. `None` matches all, an empty list nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permit {
    /// The other end.
    pub peers: Option<Vec<Addresses>>,
    /// The destination's port.
    pub ports: Option<Vec<(Protocol, Ports)>>,
}

/// Some addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Addresses {
    /// A network, without some parts that do not overlap.
    Block(Ipv4Net, Vec<Ipv4Net>),
    /// Those of a group's members.
    Group(Id),
}

/// Some ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ports {
    /// The first and the last.
    Range(u16, u16),
    /// For each member of a group, the port that it has.
    Group(Id),
}

/// A pod in a group. Two pods can give equal members while an address passes from one to the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Member {
    /// The group.
    pub group: Id,
    /// The pod's address.
    pub address: Ipv4Addr,
    /// Its number for the port, if the group is that of a named port.
    pub port: Option<u16>,
}

impl Id {
    /// The hash is cryptographic, because users choose the content.
    pub(crate) fn of(content: &impl Serialize) -> Self {
        let json = serde_json::to_vec(content).expect("plain data can always be written");
        Self(
            Sha256::digest(json)
                .iter()
                .take(8)
                .fold(0, |id, byte| id << 8 | u64::from(*byte)),
        )
    }
}

impl std::fmt::Display for Id {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Subject {
    /// The key of a pod's entry in the topic.
    #[must_use]
    pub fn key(uid: &str) -> String {
        format!("pod/{uid}")
    }
}
