//! The cluster's zone: pure. Services go in, record sets come out, by the Kubernetes DNS specification, schema 1.1.0
//! (kubernetes/dns, docs/specification.md).
//!
//! Each service owns a list of names with their record sets, built for the first question after a change and shared by every answer.
//! A query for a service is one lookup in a hash map. The records of single endpoints are made each time they are asked for.
//!
//! - A name that exists without records of the asked type gives NODATA; one that does not exist, NXDOMAIN. A name between two
//!   existing ones exists (RFC 8020).
//! - A headless service without ready endpoints does not exist (specification, 2.4.1).
//! - `a-b-c-d.NAMESPACE.pod.DOMAIN` answers with the address it spells (2.6; kubeadm's `pods insecure`).

mod hosts;
mod service;
mod subtree;

use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use hickory_proto::rr::rdata::{A, AAAA, CNAME, NS, PTR, SOA, TXT};
use hickory_proto::rr::{LowerName, Name, RData, Record, RecordType};

use crate::entry::{Address, Entry};
use crate::limits::TTL_SECONDS;
use hosts::Pointer;
use subtree::Subtree;

/// The version of the schema that the zone follows.
const SCHEMA_VERSION: &str = "1.1.0";

/// The labels of `NAME.NAMESPACE.svc`.
const SERVICE_LABELS: usize = 3;

/// Records of one type at one name, with what helps the asker (addresses of SRV targets).
#[derive(Debug, PartialEq, Eq)]
pub struct RecordSet {
    /// The answer.
    pub records: Vec<Record>,
    /// What the asker will want next.
    pub additionals: Vec<Record>,
}

/// What the zone knows of a question.
#[derive(Debug, Clone)]
pub enum Found {
    /// The records.
    Records(Arc<RecordSet>),
    /// Another name: the alias itself and where it leads, for the caller to follow.
    Alias(Arc<RecordSet>, Name),
    /// The name exists, without records of this type.
    NoData,
    /// The name does not exist.
    NoName,
    /// The name belongs to somebody else.
    Elsewhere,
}

/// The record sets of one name; empty for a name that only has names below it.
#[derive(Debug, Default)]
struct Node {
    sets: Vec<(RecordType, Arc<RecordSet>)>,
}

/// Something is wrong with the domain's name.
#[derive(Debug, thiserror::Error)]
#[error("{text:?} is no domain name")]
pub struct DomainError {
    text: String,
}

/// An entry holds a name that DNS cannot carry. The API validates names, so this is another program's mistake.
#[derive(Debug, thiserror::Error)]
#[error("{text:?} is no DNS name")]
pub struct EntryError {
    text: String,
}

/// Where the zone is.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct Origin {
    /// The cluster's domain: `cluster.local`.
    pub domain: String,
    /// The name server's own address.
    pub server: IpAddr,
    /// Networks (address and prefix length) of services and pods: their reverse names are never asked upstream.
    pub networks: Vec<(Ipv4Addr, u8)>,
}

/// The zone.
#[derive(Debug)]
pub struct Zone {
    domain: Name,
    lower_domain: LowerName,
    pods: LowerName,
    networks: Vec<(Ipv4Addr, u8)>,
    soa: Record,
    /// The names that no service owns.
    nodes: HashMap<LowerName, Node>,
    services: HashMap<Arc<LowerName>, Box<Subtree>>,
    /// How many services a namespace's name stands above.
    namespaces: HashMap<LowerName, usize>,
    /// The services that may have a name for an address, by [`reverse_key`]. `None` only begins a range.
    reverse: BTreeSet<(u32, Option<Arc<LowerName>>)>,
}

impl Zone {
    /// An empty zone.
    ///
    /// # Errors
    /// [`DomainError`].
    pub fn new(origin: &Origin) -> Result<Self, DomainError> {
        let bad = || DomainError {
            text: origin.domain.clone(),
        };
        let domain = Name::from_ascii(origin.domain.trim_end_matches('.')).map_err(|_| bad())?;
        let mut domain = domain.to_lowercase();
        domain.set_fqdn(true);
        if domain.num_labels() == 0 {
            return Err(bad());
        }
        let below = |labels: &[&str]| under(&domain, labels).map_err(|_| bad());
        let server = below(&["ns", "dns"])?;
        // Values as CoreDNS' kubernetes plug-in has them: nobody transfers this zone.
        let soa = SOA::new(
            server.clone(),
            below(&["hostmaster"])?,
            1,
            7_200,
            1_800,
            86_400,
            TTL_SECONDS,
        );
        let soa = Record::from_rdata(domain.clone(), TTL_SECONDS, RData::SOA(soa));
        let mut zone = Self {
            lower_domain: LowerName::new(&domain),
            pods: LowerName::new(&below(&["pod"])?),
            networks: origin.networks.clone(),
            soa,
            nodes: HashMap::new(),
            services: HashMap::new(),
            namespaces: HashMap::new(),
            reverse: BTreeSet::new(),
            domain: domain.clone(),
        };
        let address = addresses(&server, &[origin.server]);
        zone.put(server.clone(), address.clone());
        for name in [below(&["svc"])?, below(&["pod"])?, below(&["dns"])?] {
            zone.put(name, Vec::new());
        }
        let version = TXT::try_new([SCHEMA_VERSION.as_bytes()].into_iter());
        let version = RData::TXT(version.expect("the version is short"));
        let name = below(&["dns-version"])?;
        zone.put(
            name.clone(),
            vec![Record::from_rdata(name, TTL_SECONDS, version)],
        );
        let server = Record::from_rdata(domain.clone(), TTL_SECONDS, RData::NS(NS(server)));
        let soa = zone.soa.clone();
        zone.put(domain, vec![soa, server]);
        Ok(zone)
    }

    /// The record that goes with every answer that something is not there.
    #[must_use]
    pub fn soa(&self) -> &Record {
        &self.soa
    }

    /// The cluster's domain.
    #[must_use]
    pub fn domain(&self) -> &Name {
        &self.domain
    }

    /// Adds a service, or replaces what it had.
    ///
    /// # Errors
    /// [`EntryError`]; the service then has no names.
    pub fn upsert(&mut self, entry: &Entry) -> Result<(), EntryError> {
        self.remove(&entry.namespace, &entry.name);
        let service = self.service_name(&entry.namespace, &entry.name)?;
        let Some(subtree) = Subtree::new(&service, entry)? else {
            return Ok(());
        };
        for key in reverse_keys(entry) {
            self.reverse.insert((key, Some(service.clone())));
        }
        *self.namespaces.entry(service.base_name()).or_default() += 1;
        self.services.insert(service, Box::new(subtree));
        Ok(())
    }

    /// Removes a service. One that is not there is no error.
    pub fn remove(&mut self, namespace: &str, name: &str) {
        let service = self.service_name(namespace, name).ok();
        let Some((service, subtree)) = service.and_then(|it| self.services.remove_entry(&it))
        else {
            return;
        };
        for key in reverse_keys(&subtree.entry.unpack()) {
            self.reverse.remove(&(key, Some(service.clone())));
        }
        if let Ok(name) = under(&self.domain, &[namespace, "svc"]) {
            let name = LowerName::new(&name);
            if let Some(count) = self.namespaces.get_mut(&name) {
                *count -= 1;
                if *count == 0 {
                    self.namespaces.remove(&name);
                }
            }
        }
    }

    /// The services with names in the zone, as namespace and name.
    pub fn services(&self) -> impl Iterator<Item = (&str, &str)> {
        self.services.values().map(|subtree| subtree.entry.key())
    }

    /// Answers a question. The name may be in any case.
    #[must_use]
    pub fn find(&self, name: &LowerName, kind: RecordType) -> Found {
        if self.lower_domain.zone_of(name) {
            return self.find_inside(name, kind);
        }
        reverse_address(name).map_or(Found::Elsewhere, |address| {
            self.find_reverse(name, address, kind)
        })
    }

    /// The addresses that a service's name stands for. An ExternalName service has none.
    pub(crate) fn service_addresses(&self, namespace: &str, name: &str) -> Vec<IpAddr> {
        match self.entry(namespace, name).map(|it| it.address) {
            Some(Address::Cluster(ips)) => ips,
            _ => self.endpoint_addresses(namespace, name),
        }
    }

    pub(crate) fn endpoint_addresses(&self, namespace: &str, name: &str) -> Vec<IpAddr> {
        let endpoints = self
            .entry(namespace, name)
            .into_iter()
            .flat_map(|it| it.endpoints);
        endpoints.flat_map(|it| it.addresses).collect()
    }

    fn entry(&self, namespace: &str, name: &str) -> Option<Entry> {
        let name = self.service_name(namespace, name).ok()?;
        Some(self.services.get(&name)?.entry.unpack())
    }

    fn service_name(&self, namespace: &str, name: &str) -> Result<Arc<LowerName>, EntryError> {
        let name = under(&self.domain, &[name, namespace, "svc"])?;
        Ok(Arc::new(LowerName::new(&name)))
    }

    fn find_inside(&self, name: &LowerName, kind: RecordType) -> Found {
        let labels = self.domain.iter().count() + SERVICE_LABELS;
        let found = match name.iter().count().checked_sub(labels) {
            None if self.namespaces.contains_key(name) => Some(Found::NoData),
            None => self.nodes.get(name).map(|node| node.find(kind)),
            Some(0) => match self.services.get(name) {
                Some(service) => Some(service.find(name, 0, kind)),
                None => self.find_dashed(name, kind),
            },
            Some(depth) => {
                let service = self.services.get(&LowerName::new(&name.trim_to(labels)));
                service.map(|it| it.find(name, depth, kind))
            }
        };
        found.unwrap_or_else(|| self.find_pod(name, kind))
    }

    /// `my_db` is an alias of the service `my-db`. Compose files have such names, and no Service can.
    fn find_dashed(&self, name: &Name, kind: RecordType) -> Option<Found> {
        let first = name.iter().next().filter(|label| label.contains(&b'_'))?;
        let dashed = std::str::from_utf8(first).ok()?.replace('_', "-");
        let target = under(&name.base_name(), &[dashed.as_str()]).ok()?;
        self.services.get(&LowerName::new(&target))?;
        let alias = Record::from_rdata(name.clone(), TTL_SECONDS, RData::CNAME(CNAME(target)));
        Some(Node::new(vec![service::plain(vec![alias])]).find(kind))
    }

    /// `a-b-c-d.NAMESPACE.pod.DOMAIN`
    fn find_pod(&self, name: &LowerName, kind: RecordType) -> Found {
        if !self.pods.zone_of(name) {
            return Found::NoName;
        }
        let name: &Name = name;
        let depth = name.num_labels() - self.domain.num_labels() - 1;
        if depth == 1 {
            return Found::NoData;
        }
        let label = name
            .iter()
            .next()
            .and_then(|label| std::str::from_utf8(label).ok());
        match label.filter(|_| depth == 2).and_then(spelled_address) {
            Some(address) if address_kind(address) == kind => {
                let records = addresses(name, &[address]);
                Found::Records(Arc::new(RecordSet {
                    records,
                    additionals: Vec::new(),
                }))
            }
            Some(_) => Found::NoData,
            None => Found::NoName,
        }
    }

    fn find_reverse(&self, name: &LowerName, address: IpAddr, kind: RecordType) -> Found {
        let pointers = self.pointers(address);
        if pointers.is_empty() {
            return if self.is_ours(address) {
                Found::NoName
            } else {
                Found::Elsewhere
            };
        }
        if kind != RecordType::PTR {
            return Found::NoData;
        }
        let record = |target| Record::from_rdata(name.into(), TTL_SECONDS, RData::PTR(PTR(target)));
        let records = Pointer::names(&pointers).map(record).collect();
        Found::Records(Arc::new(RecordSet {
            records,
            additionals: Vec::new(),
        }))
    }

    /// What the reverse name of an address leads to, sorted.
    fn pointers(&self, address: IpAddr) -> Vec<Pointer> {
        let key = reverse_key(address);
        let from = self.reverse.range((key, None)..);
        let services = from.map_while(|(own, service)| service.as_ref().filter(|_| *own == key));
        let all = services.flat_map(|service| self.services[service].pointers(address));
        BTreeSet::from_iter(all).into_iter().cloned().collect()
    }

    fn is_ours(&self, address: IpAddr) -> bool {
        let IpAddr::V4(address) = address else {
            return false;
        };
        self.networks.iter().any(|(base, prefix)| {
            let mask = u32::MAX.checked_shl(32 - u32::from(*prefix)).unwrap_or(0);
            u32::from(address) & mask == u32::from(*base) & mask
        })
    }

    fn put(&mut self, name: Name, records: Vec<Record>) {
        let node = Node::new(vec![service::plain(records)]);
        self.nodes.insert(LowerName::new(&name), node);
    }
}

impl Node {
    /// Files the sets under their types. Each holds records of one type, but for the zone's own name.
    fn new(sets: Vec<RecordSet>) -> Self {
        let mut node = Self::default();
        for set in sets {
            let mut by_kind: Vec<(RecordType, RecordSet)> = Vec::new();
            let mut additionals = Some(set.additionals);
            for record in set.records {
                let kind = record.record_type();
                match by_kind.iter_mut().find(|(of, _)| *of == kind) {
                    Some((_, set)) => set.records.push(record),
                    None => {
                        let additionals = additionals.take().unwrap_or_default();
                        by_kind.push((
                            kind,
                            RecordSet {
                                records: vec![record],
                                additionals,
                            },
                        ));
                    }
                }
            }
            for (kind, mut set) in by_kind {
                // A record takes hundreds of bytes, even as spare capacity.
                set.records.shrink_to_fit();
                set.additionals.shrink_to_fit();
                node.sets.push((kind, Arc::new(set)));
            }
        }
        node
    }

    fn find(&self, kind: RecordType) -> Found {
        let set = |kind| {
            self.sets
                .iter()
                .find(|(of, _)| *of == kind)
                .map(|(_, set)| Arc::clone(set))
        };
        if let Some(set) = set(kind) {
            return Found::Records(set);
        }
        let Some(alias) = set(RecordType::CNAME) else {
            return Found::NoData;
        };
        match alias.records.first().map(|record| &record.data) {
            Some(RData::CNAME(CNAME(target))) => {
                let target = target.clone();
                Found::Alias(alias, target)
            }
            _ => Found::NoData,
        }
    }
}

/// An address in four bytes. An IPv6 address shares them with other addresses.
fn reverse_key(address: IpAddr) -> u32 {
    match address {
        IpAddr::V4(address) => address.to_bits(),
        IpAddr::V6(address) => {
            let mix = |key: u32, part: u16| key.wrapping_mul(65_599).wrapping_add(part.into());
            address.segments().into_iter().fold(0, mix)
        }
    }
}

/// For the addresses of a service and of its endpoints.
fn reverse_keys(entry: &Entry) -> impl Iterator<Item = u32> {
    let own: &[IpAddr] = match &entry.address {
        Address::Cluster(ips) => ips,
        Address::Headless | Address::External(_) => &[],
    };
    let behind = entry.endpoints.iter().flat_map(|it| &it.addresses);
    behind.chain(own).copied().map(reverse_key)
}

pub(crate) fn addresses(name: &Name, ips: &[IpAddr]) -> Vec<Record> {
    let data = |ip: &IpAddr| match ip {
        IpAddr::V4(ip) => RData::A(A(*ip)),
        IpAddr::V6(ip) => RData::AAAA(AAAA(*ip)),
    };
    ips.iter()
        .map(|ip| Record::from_rdata(name.clone(), TTL_SECONDS, data(ip)))
        .collect()
}

fn address_kind(address: IpAddr) -> RecordType {
    if address.is_ipv4() {
        RecordType::A
    } else {
        RecordType::AAAA
    }
}

/// `labels` in front of `parent`, in lower case: names are compared so.
fn under(parent: &Name, labels: &[&str]) -> Result<Name, EntryError> {
    labels.iter().rev().try_fold(parent.clone(), |name, label| {
        let bad = || EntryError {
            text: (*label).to_owned(),
        };
        if label.is_empty() || label.contains('.') {
            return Err(bad());
        }
        name.prepend_label(label.to_ascii_lowercase().as_bytes())
            .map_err(|_| bad())
    })
}

/// An address with `-` for its separators.
fn spelled_address(label: &str) -> Option<IpAddr> {
    let v4 = label.replace('-', ".").parse::<Ipv4Addr>().map(IpAddr::V4);
    v4.or_else(|_| label.replace('-', ":").parse::<Ipv6Addr>().map(IpAddr::V6))
        .ok()
}

/// The address that a name under `in-addr.arpa` or `ip6.arpa` stands for; `None` for another name or a part of one.
fn reverse_address(name: &LowerName) -> Option<IpAddr> {
    let name: &Name = name;
    let labels: Vec<&str> = name
        .iter()
        .map(std::str::from_utf8)
        .collect::<Result<_, _>>()
        .ok()?;
    match labels.as_slice() {
        [digits @ .., "in-addr", "arpa"] if digits.len() == 4 => {
            let mut octets = [0; 4];
            for (octet, digit) in octets.iter_mut().zip(digits.iter().rev()) {
                *octet = digit.parse().ok()?;
            }
            Some(IpAddr::from(octets))
        }
        [digits @ .., "ip6", "arpa"] if digits.len() == 32 => {
            let mut bits = 0u128;
            for digit in digits.iter().rev().filter(|digit| digit.len() == 1) {
                bits = (bits << 4) | u128::from(u8::from_str_radix(digit, 16).ok()?);
            }
            Some(IpAddr::from(bits.to_be_bytes()))
        }
        _ => None,
    }
}

#[cfg(test)]
#[path = "zone_tests.rs"]
pub(crate) mod tests;
