//! Nodes: what their conditions say, and what that means for their pods.
//!
//! Every condition but `Ready` is true while something is wrong. An absent one was not looked at.

mod held;
pub(crate) mod rules;

#[allow(deprecated)]
pub use crate::compat::node::{faults, own_faults, untested};

use crate::{
    compat,
    object::{Head, Items as _, Kind as _, Node, Object},
    reports::{UNREACHABLE_NODES, split_advice},
    rootless,
    wording::{NetworkPath, NodeFault},
};
use pontoon_types::internal::public_address::GATEWAY_UNAVAILABLE;

/// The conditions of a node's own tests.
pub(crate) const PATHS: [(&str, NetworkPath); 3] = [
    ("PodsUnreachable", NetworkPath::Pods),
    ("ServicesUnreachable", NetworkPath::Services),
    ("DNSUnreachable", NetworkPath::Dns),
];

/// The conditions of a node that cannot set up its machine.
const MACHINE: [&str; 3] = ["NetworkUnavailable", "MachineDrifted", "DNSUnavailable"];

/// Something that is wrong with a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fault<'a> {
    /// The type of its condition.
    pub condition: &'a str,
    /// What was seen.
    pub message: &'a str,
    /// A command or advice; may be empty.
    pub next: &'a str,
    /// How far it reaches.
    pub harm: Harm,
}

/// What a fault means for pods, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Harm {
    /// They may not run at all.
    Down,
    /// They run, and some of their connections fail.
    Network,
    /// Those that run are not harmed at present, as with a pressure.
    Strain,
    /// The machine forbids something to a node without root. Only pods that need it are harmed.
    Restriction,
}

/// What a node reports of itself.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct NodeHealth<'a>(&'a Node);

impl<'a> Fault<'a> {
    /// The worst comes first. A condition is its type, whether it is true, and its message.
    pub(crate) fn among(conditions: impl Iterator<Item = (&'a str, bool, &'a str)>) -> Vec<Self> {
        let adverse = conditions.filter(|(kind, is_true, _)| *is_true != (*kind == "Ready"));
        // The gateway's Events say the same, and the routes that it harms show them.
        let adverse = adverse.filter(|it| it.0 != GATEWAY_UNAVAILABLE);
        let mut faults = Vec::from_iter(adverse.map(|(condition, _, message)| {
            let harm = match condition {
                "Ready" | "Suspected" | "AgentSilent" => Harm::Down,
                it if MACHINE.contains(&it) || PATHS.iter().any(|path| path.0 == it) => {
                    Harm::Network
                }
                it if rootless::is_restriction(it) => Harm::Restriction,
                _ => Harm::Strain,
            };
            let (message, next) = split_advice(message);
            Self {
                condition,
                message,
                next,
                harm,
            }
        }));
        faults.sort_by_key(|fault| fault.harm);
        faults
    }

    pub(crate) fn on(&self, node: &Head) -> NodeFault {
        NodeFault {
            node: node.name.clone(),
            condition: self.condition.to_owned(),
            message: self.message.to_owned(),
        }
    }
}

impl<'a> NodeHealth<'a> {
    pub fn of(node: &'a Object) -> Option<Self> {
        Node::of(node).map(Self)
    }

    pub fn has_reported(self) -> bool {
        self.0.condition("Ready").is_some()
    }

    /// The version of Pontoon's agent. None for a kubelet.
    pub fn agent_version(self) -> Option<&'a str> {
        let info = self.0.status.node_info.as_ref()?;
        Some(info.kubelet_version.split_once("-pontoon.")?.1)
    }

    pub fn is_cordoned(self) -> bool {
        self.0.spec.unschedulable == Some(true)
    }

    /// Whether it reports that it encrypts the traffic of pods, and is still heard.
    pub fn encrypts(self) -> bool {
        self.0.reason("NetworkUnavailable") == "Encrypted" && !self.is_down()
    }

    /// The address at which other nodes reach it.
    pub fn internal_ip(self) -> Option<std::net::Ipv4Addr> {
        let addresses = self.0.status.addresses.items();
        let mut internal = addresses.filter(|it| it.type_ == "InternalIP");
        internal.find_map(|it| it.address.parse().ok())
    }

    /// The same for an IPv6 node, whose IPv4 address is only one of its pod range.
    pub fn internal_ipv6(self) -> Option<std::net::Ipv6Addr> {
        let addresses = self.0.status.addresses.items();
        let mut internal = addresses.filter(|it| it.type_ == "InternalIP");
        internal.find_map(|it| it.address.parse().ok())
    }

    pub fn name(self) -> &'a str {
        &self.0.name
    }

    /// The worst comes first. What a silent node said last does not count.
    pub fn faults(self) -> Vec<Fault<'a>> {
        let conditions = self.0.conditions.iter();
        let mut faults =
            Fault::among(conditions.map(|it| (&*it.r#type, it.is_true(), it.explanation())));
        if self.is_silent() {
            faults.retain(|it| it.harm == Harm::Down);
        }
        faults
    }

    /// Whether the servers do not hear from it.
    pub fn is_silent(self) -> bool {
        self.0
            .condition("Ready")
            .is_some_and(|it| it.status == "Unknown")
            || self.0.holds("Suspected").is_some()
            || self.0.holds("AgentSilent").is_some()
    }

    /// Without the faults that only tell of other nodes which are down.
    pub fn own_faults(self, is_down: impl Fn(&str) -> bool) -> Vec<Fault<'a>> {
        let mut faults = self.faults();
        faults.retain(|fault| {
            let peers = self.unreached(fault);
            peers.is_empty() || !peers.into_iter().all(&is_down)
        });
        faults
    }

    /// Whether what the node and its pods reported last may be out of date.
    pub fn is_down(self) -> bool {
        self.faults().iter().any(|it| it.harm == Harm::Down)
    }

    /// The paths that it reports no test of.
    pub fn untested(self) -> Vec<NetworkPath> {
        let absent = PATHS.iter().filter(|it| self.0.condition(it.0).is_none());
        absent.map(|it| it.1).collect()
    }

    fn unreached(self, fault: &Fault<'a>) -> Vec<&'a str> {
        unreached(fault, self.0.annotation(UNREACHABLE_NODES))
    }
}

impl Node {
    pub(crate) fn health(&self) -> NodeHealth<'_> {
        NodeHealth(self)
    }

    /// Whether it reports that it does not reach a node of the other address family.
    pub(crate) fn misses_other_family(&self) -> bool {
        self.reason(PATHS[0].0) == "AddressFamiliesDiffer"
    }

    /// Whether it runs pods that may not reach others.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.health()
            .faults()
            .iter()
            .any(|it| it.harm == Harm::Network)
    }
}

/// The other nodes that a fault is about. `listed` is the annotation [`UNREACHABLE_NODES`].
pub(crate) fn unreached<'a>(fault: &Fault<'a>, listed: Option<&'a str>) -> Vec<&'a str> {
    match listed {
        _ if fault.condition != PATHS[0].0 => Vec::new(),
        Some(names) => names.split_terminator(',').collect(),
        None => compat::reports::unreached(fault.message),
    }
}
