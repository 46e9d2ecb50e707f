//! The records of a service's own name, and of `_PORT._PROTOCOL.SERVICE`.
//!
//! Beyond the specification, both have addresses and SRV records, as in CoreDNS (its
//! `plugin/kubernetes`). The SRV records of the service's own name are those of all its ports.

use super::hosts::{self, Hosts};
use super::{EntryError, RecordSet, addresses, under};
use crate::entry::{Address, Entry, Port};
use crate::limits::TTL_SECONDS;
use hickory_proto::rr::rdata::{CNAME, SRV};
use hickory_proto::rr::{Name, RData, Record};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

type Sets = BTreeMap<Name, Vec<RecordSet>>;

/// What SRV records lead to.
struct Target<'a> {
    name: Name,
    addresses: Vec<IpAddr>,
    ports: BTreeSet<&'a Port>,
}

/// The names that a service owns. None for a headless service without endpoints.
pub(super) fn sets(service: &Name, entry: &Entry, hosts: &Hosts) -> Result<Sets, EntryError> {
    let targets = match &entry.address {
        Address::External(target) => return alias(service, target),
        Address::Cluster(ips) => vec![Target {
            name: service.clone(),
            addresses: ips.clone(),
            ports: entry.ports.iter().collect(),
        }],
        Address::Headless => endpoints(service, entry, hosts)?,
    };
    let mut sets = Sets::new();
    if targets.is_empty() {
        return Ok(sets);
    }
    let own = sets_at(service, &targets, None);
    sets.insert(service.clone(), own);
    let ports = targets.iter().flat_map(|target| &target.ports);
    let named = ports.filter(|port| !port.name.is_empty());
    for port in BTreeSet::from_iter(named.map(|port| (&*port.name, &*port.protocol))) {
        let protocol = under(service, &[&format!("_{}", port.1)])?;
        let name = under(&protocol, &[&format!("_{}", port.0)])?;
        sets.entry(protocol).or_default();
        sets.insert(name.clone(), sets_at(&name, &targets, Some(port)));
    }
    Ok(sets)
}

pub(super) fn plain(records: Vec<Record>) -> RecordSet {
    RecordSet {
        records,
        additionals: Vec::new(),
    }
}

/// Priority and weight are those of CoreDNS for a set of one. All are alike, so clients spread evenly.
pub(super) fn srv(name: &Name, port: u16, target: &Name) -> Record {
    let data = RData::SRV(SRV::new(0, 100, port, target.clone()));
    Record::from_rdata(name.clone(), TTL_SECONDS, data)
}

fn alias(service: &Name, target: &str) -> Result<Sets, EntryError> {
    let mut name = Name::from_ascii(target.trim_end_matches('.')).map_err(|_| EntryError {
        text: target.to_owned(),
    })?;
    name.set_fqdn(true);
    let record = Record::from_rdata(service.clone(), TTL_SECONDS, RData::CNAME(CNAME(name)));
    Ok([(service.clone(), vec![plain(vec![record])])].into())
}

fn endpoints<'a>(
    service: &Name,
    entry: &'a Entry,
    hosts: &Hosts,
) -> Result<Vec<Target<'a>>, EntryError> {
    let mut ports = BTreeMap::<String, BTreeSet<&Port>>::new();
    for endpoint in entry.endpoints.iter().filter(|it| !it.addresses.is_empty()) {
        let known = ports.entry(hosts::label(endpoint)).or_default();
        known.extend(&endpoint.ports);
    }
    let targets = ports.into_iter().map(|(label, ports)| {
        Ok(Target {
            name: under(service, &[&label])?,
            addresses: hosts.addresses(&label),
            ports,
        })
    });
    targets.collect()
}

/// The addresses and the SRV records of one name: for the port with a name and protocol, or for all.
fn sets_at(name: &Name, targets: &[Target<'_>], only: Option<(&str, &str)>) -> Vec<RecordSet> {
    let (mut ips, mut set) = (BTreeSet::<IpAddr>::new(), plain(Vec::new()));
    for target in targets {
        let ports = target.ports.iter();
        let ports = ports.filter(|it| only.is_none_or(|only| only == (&*it.name, &*it.protocol)));
        let numbers: BTreeSet<u16> = ports.map(|port| port.number).collect();
        if only.is_none() || !numbers.is_empty() {
            ips.extend(&target.addresses);
        }
        if !numbers.is_empty() {
            let records = numbers.into_iter().map(|it| srv(name, it, &target.name));
            set.records.extend(records);
            let known = addresses(&target.name, &target.addresses);
            set.additionals.extend(known);
        }
    }
    vec![plain(addresses(name, &Vec::from_iter(ips))), set]
}
