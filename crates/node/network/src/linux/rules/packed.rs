//! A [`Fragment`] in little memory. The book keeps one for each service of the cluster.

use super::{ElementKey, Flow, Fragment, Fronts};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// Its lists are sorted. A tree takes hundreds of bytes even for one entry.
#[derive(Debug)]
pub(super) struct PackedFragment {
    chains: Box<[(String, Vec<String>)]>,
    sets: Box<[(String, String)]>,
    pub(super) elements: Box<[(ElementKey, String)]>,
    pub(super) hairpin: Box<[Ipv4Addr]>,
    pub(super) flows: Box<[Flow]>,
    pub(super) tcp_flows: Box<[Flow]>,
}

impl PackedFragment {
    pub(super) fn new(fragment: Fragment) -> Self {
        Self {
            chains: fragment.chains.into_iter().collect(),
            sets: fragment.sets.into_iter().collect(),
            elements: fragment.elements.into_iter().collect(),
            hairpin: fragment.hairpin.into_iter().collect(),
            flows: fragment.flows.into_iter().collect(),
            tcp_flows: fragment.tcp_flows.into_iter().collect(),
        }
    }

    pub(super) fn unpack(&self) -> Fragment {
        Fragment {
            chains: self.chains.iter().cloned().collect(),
            sets: self.sets.iter().cloned().collect(),
            elements: self.elements.iter().cloned().collect(),
            hairpin: self.hairpin.iter().copied().collect(),
            flows: self.flows.iter().cloned().collect(),
            tcp_flows: self.tcp_flows.iter().cloned().collect(),
        }
    }

    /// Its UDP ports, without their endpoints.
    pub(super) fn ports(&self) -> Fronts {
        let ports = self.flows.iter().map(|flow| (flow.address, flow.port));
        ports.map(|port| (port, BTreeSet::new())).collect()
    }
}

impl Fragment {
    pub(super) fn absorb(&mut self, other: &PackedFragment) {
        self.chains.extend(other.chains.iter().cloned());
        self.sets.extend(other.sets.iter().cloned());
        self.elements.extend(other.elements.iter().cloned());
    }
}
