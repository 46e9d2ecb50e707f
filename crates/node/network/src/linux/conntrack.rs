//! Ends the tracked flows that the rules would lead elsewhere.
//!
//! The kernel decides where a flow goes at its first packet, and each further packet keeps that
//! decision alive. A steady sender would stay with a pod that is gone, or with no pod at all if it
//! began while there was none. An unanswered TCP connection is tracked for two minutes, and takes
//! each later one from its source port to the same dead pod.
//!
//! Numbers are those of `linux/netfilter/nfnetlink_conntrack.h`.

use super::netlink::Netlink;
use super::nfnetlink::{self, attribute, find};
use super::rules::{Flow, Fronts};
use crate::dataplane::ServicePort;
use rtnetlink::packet_core::{NLA_F_NESTED, NLM_F_ACK, NLM_F_DUMP};
use rtnetlink::sys::Socket;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

const GET: u16 = 0x0101;
const DELETE: u16 = 0x0102;

/// Attributes of an entry.
const ORIGINAL: u16 = 1;
const REPLY: u16 = 2;
const STATUS: u16 = 3;
const ID: u16 = 12;
const ZONE: u16 = 18;
const FILTER: u16 = 25;
const STATUS_MASK: u16 = 26;

/// Bits of an entry's status.
const SEEN_REPLY: u32 = 1 << 1;
const TRANSLATED: u32 = 1 << 5;

/// Attributes of a tuple, and those within them.
const IP: u16 = 1;
const TRANSPORT: u16 = 2;
const PROTOCOL: u16 = 1;
const SOURCE: (u16, u16) = (1, 2);
const DESTINATION: (u16, u16) = (2, 3);

/// A filter that compares the protocol of the original tuple.
const FILTER_ORIGINAL: u16 = 1;
const BY_PROTOCOL: u32 = 1 << 3;

const TCP: u8 = 6;
const UDP: u8 = 17;

/// Ends the flows that do not fit `fronts`, with one pass over the kernel's table.
pub(super) async fn end_stale(fronts: Fronts) -> io::Result<()> {
    let (socket, mut routing) = (nfnetlink::open()?, Netlink::open()?);
    let work = move || {
        let addresses = routing.addresses()?;
        let own = addresses.iter().map(|it| it.network.addr()).collect();
        end(&socket, &only_udp(), |entry| {
            ends(entry, UDP).is_some_and(|(asked, led)| is_stale(&fronts, &own, asked, led))
        })
    };
    tokio::task::spawn_blocking(work).await?
}

/// Ends the TCP connections on these ways that have had no answer. The client's next SYN then goes
/// where the rules lead. Connections that were answered go on.
pub(super) async fn end_unanswered(closed: BTreeSet<Flow>) -> io::Result<()> {
    let socket = nfnetlink::open()?;
    let mask = TRANSLATED | SEEN_REPLY;
    // Kernels before 5.15 ignore it and list all entries.
    let filter = [(STATUS, TRANSLATED), (STATUS_MASK, mask)];
    let filter = filter.map(|(kind, bits)| attribute(kind, &bits.to_be_bytes()));
    let is_stale = move |entry: &[u8]| {
        let status = u32::from_be_bytes(find(entry, &[STATUS])?.try_into().ok()?);
        let (asked, endpoint) = ends(entry, TCP)?;
        let port = asked.port();
        let ways = [Some(*asked.ip()), None].map(|address| Flow {
            address,
            port,
            endpoint,
        });
        let all_ports = Flow {
            address: Some(*asked.ip()),
            port: ServicePort::ALL,
            endpoint: on_all_ports(endpoint),
        };
        let is_closed = closed.contains(&all_ports) || ways.iter().any(|way| closed.contains(way));
        Some(status & mask == TRANSLATED && is_closed)
    };
    let work = move || {
        end(&socket, &filter.concat(), |entry| {
            is_stale(entry) == Some(true)
        })
    };
    tokio::task::spawn_blocking(work).await?
}

fn end(socket: &Socket, filter: &[u8], is_stale: impl Fn(&[u8]) -> bool) -> io::Result<()> {
    let mut stale = Vec::new();
    nfnetlink::ask(socket, (GET, NLM_F_DUMP), filter, |message| {
        if is_stale(message.attributes()) {
            stale.extend(key(message.attributes()));
        }
    })?;
    for key in stale {
        match nfnetlink::ask(socket, (DELETE, NLM_F_ACK), &key, |_| {}) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Kernels before 5.8 ignore it and list all protocols.
fn only_udp() -> Vec<u8> {
    let transport = attribute(TRANSPORT | NLA_F_NESTED, &attribute(PROTOCOL, &[UDP]));
    let filter = attribute(FILTER_ORIGINAL, &BY_PROTOCOL.to_ne_bytes());
    [(ORIGINAL, transport), (FILTER, filter)]
        .iter()
        .flat_map(|(kind, value)| attribute(kind | NLA_F_NESTED, value))
        .collect()
}

/// Where the client of a flow of this protocol sends to, and where its packets are led.
fn ends(entry: &[u8], protocol: u8) -> Option<(SocketAddrV4, SocketAddrV4)> {
    let end = |tuple, (address, port)| {
        let address: [u8; 4] = find(entry, &[tuple, IP, address])?.try_into().ok()?;
        let port = find(entry, &[tuple, TRANSPORT, port])?.try_into().ok()?;
        Some(SocketAddrV4::new(address.into(), u16::from_be_bytes(port)))
    };
    if find(entry, &[ORIGINAL, TRANSPORT, PROTOCOL])? != [protocol] {
        return None;
    }
    Some((end(ORIGINAL, DESTINATION)?, end(REPLY, SOURCE)?))
}

/// What names one entry. A request without a tuple would delete all entries.
fn key(entry: &[u8]) -> Option<Vec<u8>> {
    let mut key = attribute(ORIGINAL | NLA_F_NESTED, find(entry, &[ORIGINAL])?);
    for kind in [ID, ZONE] {
        key.extend(find(entry, &[kind]).map_or(Vec::new(), |value| attribute(kind, value)));
    }
    Some(key)
}

fn is_stale(
    fronts: &Fronts,
    own: &BTreeSet<IpAddr>,
    asked: SocketAddrV4,
    led: SocketAddrV4,
) -> bool {
    let front = |address: Option<Ipv4Addr>| fronts.get(&(address, asked.port()));
    let address = *asked.ip();
    let is_node = !address.is_loopback() && own.contains(&address.into());
    match front(Some(address)).or(front(None).filter(|_| is_node)) {
        Some(endpoints) if endpoints.is_empty() => asked != led,
        Some(endpoints) => !endpoints.contains(&led),
        None => fronts
            .get(&(Some(address), ServicePort::ALL))
            .is_some_and(|endpoints| !endpoints.contains(&on_all_ports(led))),
    }
}

fn on_all_ports(endpoint: SocketAddrV4) -> SocketAddrV4 {
    SocketAddrV4::new(*endpoint.ip(), ServicePort::ALL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_flows_that_the_rules_would_lead_elsewhere_are_stale() {
        let at = |text: &str| text.parse::<SocketAddrV4>().expect("an address");
        let fronts = Fronts::from([
            ((None, 53), [at("10.244.0.2:53")].into()),
            (
                (Some([192, 0, 2, 9].into()), 53),
                [at("10.244.0.3:53")].into(),
            ),
            ((None, 99), BTreeSet::new()),
        ]);
        let own = [[192, 0, 2, 1], [192, 0, 2, 9], [127, 0, 0, 1]];
        let own = own.map(IpAddr::from).into();
        for (asked, led, stale) in [
            ("192.0.2.1:53", "10.244.0.2:53", false),
            ("192.0.2.1:53", "10.244.0.7:53", true),
            ("192.0.2.1:53", "10.244.0.2:54", true),
            ("192.0.2.1:53", "192.0.2.1:53", true),
            ("192.0.2.9:53", "10.244.0.3:53", false),
            ("198.51.100.1:53", "198.51.100.1:53", false),
            ("127.0.0.1:53", "127.0.0.1:53", false),
            ("192.0.2.1:99", "10.244.0.2:99", true),
            ("192.0.2.1:99", "192.0.2.1:99", false),
        ] {
            let found = is_stale(&fronts, &own, at(asked), at(led));
            assert_eq!(found, stale, "{asked} to {led}");
        }
    }
}
