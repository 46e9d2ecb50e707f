//! The names of single endpoints: `HOST.SERVICE`, and the reverse names that lead there.
//!
//! Every node knows every endpoint, and few are ever asked for. So this keeps no records.

use super::{EntryError, Found, RecordSet, address_kind, addresses, service, under};
use crate::entry::{Address, Endpoint};
use hickory_proto::rr::{Name, RecordType};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// The endpoints of one service.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Hosts {
    service: Arc<Name>,
    /// Sorted.
    all: Vec<Host>,
}

/// One address of an endpoint.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Host {
    label: Arc<str>,
    address: IpAddr,
    has_hostname: bool,
    ports: Arc<[u16]>,
}

/// A name of an address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pointer {
    rank: Rank,
    service: Arc<Name>,
    label: Option<Arc<str>>,
}

/// The order of the names of one address. `getnameinfo` takes the first, and programs compare it
/// with the name by which they know a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Service,
    Hostname,
    BehindHeadless,
    BehindAddress,
}

/// The hostname of an endpoint, or else its address with `-` for the separators.
pub(super) fn label(endpoint: &Endpoint) -> String {
    match (&endpoint.hostname, endpoint.addresses.first()) {
        (Some(hostname), _) => hostname.to_ascii_lowercase(),
        (None, Some(address)) => address.to_string().replace(['.', ':'], "-"),
        (None, None) => String::new(),
    }
}

impl Hosts {
    pub(super) fn new(service: &Arc<Name>, endpoints: &[Endpoint]) -> Result<Self, EntryError> {
        let mut all = Vec::with_capacity(endpoints.len());
        let mut ports: Arc<[u16]> = Arc::default();
        for endpoint in endpoints {
            if let Some(hostname) = &endpoint.hostname {
                under(service, &[hostname])?;
            }
            // The endpoints of one slice follow each other, and share their ports.
            let numbers = endpoint.ports.iter().map(|port| port.number);
            if !numbers.clone().eq(ports.iter().copied()) {
                ports = numbers.collect();
            }
            let label: Arc<str> = label(endpoint).into();
            all.extend(endpoint.addresses.iter().map(|address| Host {
                label: label.clone(),
                address: *address,
                has_hostname: endpoint.hostname.is_some(),
                ports: ports.clone(),
            }));
        }
        all.sort_unstable();
        let service = service.clone();
        Ok(Self { service, all })
    }

    /// Answers for a name directly under the service's.
    pub(super) fn find(&self, name: &Name, kind: RecordType) -> Found {
        let hosts = self.called(name.iter().next().unwrap_or_default());
        if hosts.is_empty() {
            return Found::NoName;
        }
        let mut ips = addresses_of(hosts);
        let set = if kind == RecordType::SRV {
            let ports = hosts.iter().flat_map(|host| host.ports.iter().copied());
            let ports: BTreeSet<u16> = ports.collect();
            let records = ports.into_iter().map(|port| service::srv(name, port, name));
            RecordSet {
                records: records.collect(),
                additionals: addresses(name, &ips),
            }
        } else {
            ips.retain(|ip| address_kind(*ip) == kind);
            service::plain(addresses(name, &ips))
        };
        if set.records.is_empty() {
            return Found::NoData;
        }
        Found::Records(Arc::new(set))
    }

    /// The addresses of the endpoints with a label.
    pub(super) fn addresses(&self, label: &str) -> Vec<IpAddr> {
        addresses_of(self.called(label.as_bytes()))
    }

    /// The names of all addresses of the service and of its endpoints.
    pub(super) fn pointers<'a>(
        &'a self,
        own: &'a Address,
    ) -> impl Iterator<Item = (IpAddr, Pointer)> {
        let (ips, unnamed) = match own {
            Address::Cluster(ips) => (ips.as_slice(), Rank::BehindAddress),
            Address::Headless | Address::External(_) => (&[][..], Rank::BehindHeadless),
        };
        let of_service = ips.iter().map(|ip| (*ip, Rank::Service, None));
        let of_hosts = self.all.iter().map(move |host| {
            let rank = if host.has_hostname {
                Rank::Hostname
            } else {
                unnamed
            };
            (host.address, rank, Some(host.label.clone()))
        });
        of_service.chain(of_hosts).map(|(address, rank, label)| {
            let pointer = Pointer {
                rank,
                service: self.service.clone(),
                label,
            };
            (address, pointer)
        })
    }

    fn called(&self, label: &[u8]) -> &[Host] {
        let first = self.all.partition_point(|it| it.label.as_bytes() < label);
        let rest = &self.all[first..];
        &rest[..rest.partition_point(|it| it.label.as_bytes() == label)]
    }
}

impl Pointer {
    /// The names for the sorted pointers of one address. A service's address has no other name.
    pub(super) fn names(all: &[Self]) -> impl Iterator<Item = Name> {
        let of_service = all.partition_point(|it| it.rank == Rank::Service);
        let count = if of_service > 0 {
            of_service
        } else {
            all.len()
        };
        all[..count].iter().filter_map(|it| match &it.label {
            Some(label) => under(&it.service, &[label]).ok(),
            None => Some(Name::clone(&it.service)),
        })
    }
}

fn addresses_of(hosts: &[Host]) -> Vec<IpAddr> {
    let mut ips: Vec<IpAddr> = hosts.iter().map(|host| host.address).collect();
    ips.dedup();
    ips
}
