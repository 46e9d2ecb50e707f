//! The name of one service, and all names under it.
//!
//! Every node knows every service, and its pods ask for few. So records are made for the first
//! question, and kept until the service changes.

use super::hosts::{Hosts, Pointer};
use super::{EntryError, Found, Node, service};
use crate::entry::Entry;
use crate::packed::PackedEntry;
use hickory_proto::rr::{LowerName, Name, RecordType};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

const CHECKED: &str = "the same names were made when the service was added";

#[derive(Debug)]
pub(super) struct Subtree {
    name: Arc<LowerName>,
    pub(super) entry: PackedEntry,
    nodes: OnceLock<Box<Nodes>>,
    endpoints: OnceLock<Box<Endpoints>>,
}

#[derive(Debug)]
struct Nodes {
    own: Node,
    ports: HashMap<LowerName, Node>,
}

#[derive(Debug)]
struct Endpoints {
    hosts: Hosts,
    /// Sorted.
    pointers: Box<[(IpAddr, Pointer)]>,
}

impl Subtree {
    /// `None` for a service that has no names.
    pub(super) fn new(name: &Arc<LowerName>, entry: &Entry) -> Result<Option<Self>, EntryError> {
        let sets = service::sets(name, entry, &hosts(name, entry)?)?;
        Ok((!sets.is_empty()).then(|| Self {
            name: name.clone(),
            entry: PackedEntry::new(entry),
            nodes: OnceLock::new(),
            endpoints: OnceLock::new(),
        }))
    }

    /// Answers for a name that has `depth` more labels than the service's.
    pub(super) fn find(&self, name: &LowerName, depth: usize, kind: RecordType) -> Found {
        if depth == 0 {
            return self.nodes().own.find(kind);
        }
        match self.nodes().ports.get(name) {
            Some(node) => node.find(kind),
            None if depth == 1 => self.endpoints().hosts.find(name, kind),
            None => Found::NoName,
        }
    }

    /// The names that it gives to an address.
    pub(super) fn pointers(&self, address: IpAddr) -> impl Iterator<Item = &Pointer> {
        let all = &self.endpoints().pointers;
        let from = all[all.partition_point(|it| it.0 < address)..].iter();
        from.map_while(move |(own, pointer)| (*own == address).then_some(pointer))
    }

    fn nodes(&self) -> &Nodes {
        self.nodes.get_or_init(|| {
            let entry = self.entry.unpack();
            let hosts = hosts(&self.name, &entry).expect(CHECKED);
            let mut sets = service::sets(&self.name, &entry, &hosts).expect(CHECKED);
            let own = Node::new(sets.remove(&**self.name).expect(CHECKED));
            let ports = sets.into_iter();
            let ports = ports.map(|(name, sets)| (LowerName::new(&name), Node::new(sets)));
            let ports = ports.collect();
            Box::new(Nodes { own, ports })
        })
    }

    fn endpoints(&self) -> &Endpoints {
        self.endpoints.get_or_init(|| {
            let entry = self.entry.unpack();
            let hosts = hosts(&self.name, &entry).expect(CHECKED);
            let mut pointers: Box<[_]> = hosts.pointers(&entry.address).collect();
            pointers.sort_unstable();
            Box::new(Endpoints { hosts, pointers })
        })
    }
}

fn hosts(service: &Name, entry: &Entry) -> Result<Hosts, EntryError> {
    Hosts::new(&Arc::new(service.clone()), &entry.endpoints)
}
