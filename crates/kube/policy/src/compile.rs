//! Turns the selectors and port names of a policy into groups.

use crate::fact::{Addresses, Id, Permit, Permits, Ports};
use crate::policy::{Direction, Peer, Policy, Port, Protocol, Rule, Selection};
use ipnet::Ipv4Net;
use pontoon_types::selector::LabelSelector;
use std::collections::BTreeMap;

/// Some pods. Policies that select the same pods share a group.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    pub(crate) selection: Selection,
    /// With it, only pods that have this port are members.
    pub(crate) port: Option<(Protocol, String)>,
}

/// One direction of one policy.
#[derive(Debug)]
pub(crate) struct Compiled {
    pub(crate) pods: LabelSelector,
    pub(crate) permits: Permits,
    pub(crate) groups: BTreeMap<Id, Group>,
}

pub(crate) fn compile(policy: &Policy) -> impl Iterator<Item = Compiled> {
    [Direction::Ingress, Direction::Egress]
        .into_iter()
        .filter_map(move |direction| {
            let mut groups = BTreeMap::new();
            let rules = policy.rules(direction)?.iter();
            let list: Vec<Permit> = rules
                .map(|rule| permit(rule, &destinations(policy, direction, rule), &mut groups))
                .collect();
            let permits = Permits {
                id: Id::of(&(direction, &list)),
                direction,
                list,
            };
            Some(Compiled {
                pods: policy.pods.clone(),
                permits,
                groups,
            })
        })
}

/// The pods in which a rule's port names are looked up. More pods do no harm, because the rule's
/// peers are checked too.
fn destinations(policy: &Policy, direction: Direction, rule: &Rule) -> Selection {
    match (direction, rule.peers.as_deref()) {
        (Direction::Ingress, _) => Selection {
            namespace: Some(policy.namespace.clone()),
            pods: policy.pods.clone(),
            ..Selection::default()
        },
        (Direction::Egress, Some([Peer::Pods(only)])) => only.clone(),
        (Direction::Egress, _) => Selection::default(),
    }
}

fn permit(rule: &Rule, destinations: &Selection, groups: &mut BTreeMap<Id, Group>) -> Permit {
    let mut group = |selection: &Selection, port: Option<(Protocol, String)>| {
        let Selection {
            namespace,
            namespaces,
            pods,
        } = selection;
        let id = Id::of(&(namespace, namespaces.to_string(), pods.to_string(), &port));
        groups.insert(
            id,
            Group {
                selection: selection.clone(),
                port,
            },
        );
        id
    };
    let addresses = |peer: &Peer| match peer {
        Peer::Block { cidr, except } => Addresses::Block(*cidr, Ipv4Net::aggregate(except)),
        Peer::Pods(selection) => Addresses::Group(group(selection, None)),
    };
    let peers = rule
        .peers
        .as_ref()
        .map(|peers| peers.iter().map(addresses).collect());
    let numbers = |(protocol, port): &(Protocol, Port)| match port {
        Port::Range(first, last) => (*protocol, Ports::Range(*first, *last)),
        Port::Named(name) => (
            *protocol,
            Ports::Group(group(destinations, Some((*protocol, name.clone())))),
        ),
    };
    let ports = rule
        .ports
        .as_ref()
        .map(|ports| ports.iter().map(numbers).collect());
    Permit { peers, ports }
}
