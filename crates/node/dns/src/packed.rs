//! An [`Entry`] in little memory. Every node keeps one for each service of the cluster.

use crate::entry::{Endpoint, Entry, Port};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr};

/// It is written and read as the [`Entry`] that it stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Entry", into = "Entry")]
pub(crate) struct PackedEntry {
    /// Without endpoints.
    head: Entry,
    runs: Box<[Run]>,
}

/// Endpoints that follow each other and have the same ports, as those of one slice do.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Run {
    ports: Vec<Port>,
    hosts: Hosts,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Hosts {
    /// Each has one IPv4 address and no hostname.
    Plain(Box<[Ipv4Addr]>),
    Any(Box<[Host]>),
}

/// Addresses and hostname.
type Host = (Vec<IpAddr>, Option<String>);

impl PackedEntry {
    pub(crate) fn new(entry: &Entry) -> Self {
        let head = Entry {
            namespace: entry.namespace.clone(),
            name: entry.name.clone(),
            address: entry.address.clone(),
            ports: entry.ports.clone(),
            endpoints: Vec::new(),
        };
        let runs = entry
            .endpoints
            .chunk_by(|one, next| one.ports == next.ports);
        let runs = runs.map(|run| Run {
            ports: run[0].ports.clone(),
            hosts: Hosts::of(run),
        });
        let runs = runs.collect();
        Self { head, runs }
    }

    /// Its namespace and name.
    pub(crate) fn key(&self) -> (&str, &str) {
        (&self.head.namespace, &self.head.name)
    }

    pub(crate) fn unpack(&self) -> Entry {
        let mut entry = self.head.clone();
        for Run { ports, hosts } in &self.runs {
            let endpoint = |(addresses, hostname): Host| Endpoint {
                addresses,
                hostname,
                ports: ports.clone(),
            };
            entry
                .endpoints
                .extend(hosts.unpack().into_iter().map(endpoint));
        }
        entry
    }
}

impl Hosts {
    fn of(endpoints: &[Endpoint]) -> Self {
        let plain = |it: &Endpoint| match (it.addresses.as_slice(), &it.hostname) {
            ([IpAddr::V4(address)], None) => Some(*address),
            _ => None,
        };
        let any = |it: &Endpoint| (it.addresses.clone(), it.hostname.clone());
        match endpoints.iter().map(plain).collect() {
            Some(addresses) => Self::Plain(addresses),
            None => Self::Any(endpoints.iter().map(any).collect()),
        }
    }

    fn unpack(&self) -> Vec<Host> {
        match self {
            Self::Plain(all) => all.iter().map(|it| (vec![IpAddr::V4(*it)], None)).collect(),
            Self::Any(all) => all.to_vec(),
        }
    }
}

impl From<Entry> for PackedEntry {
    fn from(entry: Entry) -> Self {
        Self::new(&entry)
    }
}

impl From<PackedEntry> for Entry {
    fn from(packed: PackedEntry) -> Self {
        packed.unpack()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn it_is_read_and_written_as_its_entry() {
        let ports = json!([{"name": "http", "protocol": "tcp", "number": 80}]);
        let entry = json!({"namespace": "shop", "name": "db", "address": "Headless", "ports": ports, "endpoints": [
            {"addresses": ["10.0.0.2"], "hostname": null, "ports": ports},
            {"addresses": ["10.0.0.1"], "hostname": null, "ports": ports},
            {"addresses": ["10.0.0.3"], "hostname": "db-0", "ports": []},
            {"addresses": ["10.0.0.4"], "hostname": null, "ports": []},
            {"addresses": ["10.0.0.5", "10.0.0.6"], "hostname": null, "ports": ports},
            {"addresses": ["fd00::1"], "hostname": null, "ports": []},
        ]});
        let packed: PackedEntry = serde_json::from_value(entry.clone()).unwrap();
        assert_eq!(json!(packed), entry);
    }
}
