//! The `externalIPs` that administrators have granted to Services (ADR 30, CVE-2020-8554).
//!
//! A grant is a record, and nodes get it as a topic. It is not in the Service, because servers of an
//! earlier release let a tenant write any annotation or condition there.

mod conflicts;
mod granting;

use crate::traffic;
use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use pontoon_api::Resource as _;
use pontoon_routes::Port;
use pontoon_routes::tenancy::{Excuse, RESOURCE, Record};
use pontoon_state::{DecodeError, Key, View};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

const SUBJECT: &str = "external IPs";

/// The ports that one Service has at each address.
pub type Grant = BTreeMap<Ipv4Addr, BTreeSet<Port>>;

/// The grants of all Services that exist.
#[derive(Debug)]
pub struct Grants(pub BTreeMap<Key, Grant>);

impl Grants {
    /// Those of a view.
    #[must_use]
    pub fn of(view: &View) -> Arc<Self> {
        view.derived(&[RESOURCE, Service::RESOURCE], |view, _| {
            let records = view.list(RESOURCE, None).filter(|it| is_grant(&it.key));
            let grants = records.filter_map(|record| {
                let excuse = Excuse::read(&record.json)?;
                let key = Key::of::<Service>(&excuse.namespace, &excuse.name);
                let is_current = *view.get(&key)?.meta.uid == *excuse.uid;
                is_current.then(|| (key, parse(&excuse)))
            });
            Self(grants.collect())
        })
    }

    /// Each granted address, with its Service and its ports.
    pub fn addresses(&self) -> impl Iterator<Item = (&Key, Ipv4Addr, &BTreeSet<Port>)> {
        self.0.iter().flat_map(|(key, grant)| {
            grant
                .iter()
                .map(move |(address, ports)| (key, *address, ports))
        })
    }
}

/// The key of the grant of the Service with this uid.
#[must_use]
pub fn key(uid: &str) -> Key {
    traffic::key(&Excuse::record_name(uid, SUBJECT))
}

/// The external IPs of a Service at which one of its ports is not granted.
#[must_use]
pub fn ungranted(view: &View, uid: &str, mut spec: ServiceSpec) -> Vec<String> {
    let stored = view.get(&key(uid)).and_then(|it| Excuse::read(&it.json));
    let grant = stored.as_ref().map(parse).unwrap_or_default();
    let mut addresses = spec.external_ips.take().unwrap_or_default();
    let ports: BTreeSet<Port> = traffic::ports::listed(spec).collect();
    addresses.retain(|address| {
        let held = address
            .parse::<Ipv4Addr>()
            .ok()
            .and_then(|it| grant.get(&it));
        held.is_none_or(|held| !ports.is_subset(held))
    });
    addresses
}

/// What keeps even an administrator from granting a Service its ports at an address.
///
/// # Errors
/// A stored object cannot be decoded.
pub fn conflict(
    view: &View,
    service: &Key,
    spec: ServiceSpec,
    address: Ipv4Addr,
) -> Result<Option<String>, DecodeError> {
    let ports: BTreeSet<Port> = traffic::ports::listed(spec).collect();
    conflicts::find(view, service, None, address, &ports)
}

/// Whether a key is that of a grant.
#[must_use]
pub fn is_grant(key: &Key) -> bool {
    &*key.resource == RESOURCE && key.name.ends_with(SUBJECT)
}

/// The stored form of a grant.
#[must_use]
pub fn record([namespace, name, uid]: [&str; 3], grant: &Grant) -> Record {
    let uses = grant
        .iter()
        .flat_map(|(address, ports)| ports.iter().map(move |port| format!("{address}:{port}")));
    let service = [Service::RESOURCE, namespace, name, uid];
    Record::Excuse(Excuse::new(service, SUBJECT, uses.collect()))
}

fn parse(excuse: &Excuse) -> Grant {
    let uses = excuse.uses.iter().filter_map(|text| {
        let (socket, protocol) = text.split_once('/')?;
        let socket: std::net::SocketAddrV4 = socket.parse().ok()?;
        Some((*socket.ip(), Port::of(protocol, socket.port())?))
    });
    let mut grant = Grant::new();
    for (address, port) in uses {
        grant.entry(address).or_default().insert(port);
    }
    grant
}
