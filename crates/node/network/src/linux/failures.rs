//! Reads the failed connections that the kernel counts in sets of nftables.
//!
//! The counting rules come in transactions of their own. So a kernel that refuses them loses only
//! the counts. A reading uses netlink, and runs no program while the rules are in place.

pub(super) mod rules;

use super::Config;
use super::names::Names;
use super::nfnetlink::{self, attribute, find};
use super::plumbing::failed;
use super::programs::Nft;
use crate::dataplane::DataplaneError;
use crate::failed_flow::FailedFlow;
use crate::limits::{FAILED_FLOW_EXPIRY_JITTER, FAILURE_RULES_RETRY};
use nix::libc;
use pontoon_types::internal::signals::ConnectionFailure;
use rtnetlink::packet_core::NLM_F_DUMP;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

/// Messages and attributes of `linux/netfilter/nf_tables.h`.
const GET_RULES: u16 = 0x0a07;
const GET_ELEMENTS: u16 = 0x0a0d;
const TABLE: u16 = 1;
const CHAIN_OR_SET: u16 = 2;
const ELEMENTS: u16 = 3;
const KEY: &[u16] = &[1, 1];
const EXPIRATION: &[u16] = &[5];
const PACKETS: &[u16] = &[7, 2, 2];

const IP: u8 = libc::NFPROTO_IPV4 as u8;
const INET: u8 = libc::NFPROTO_INET as u8;

#[derive(Debug)]
pub(super) struct Failures {
    table: String,
    script: String,
    nft: Nft,
    state: State,
    last: BTreeMap<FailedFlow, Element>,
}

#[derive(Debug, Clone, Copy)]
enum State {
    Due(Instant),
    Written,
    Deleted,
}

#[derive(Debug, Clone, Copy)]
struct Element {
    packets: u64,
    expires: Instant,
}

impl Failures {
    pub(super) fn new(config: &Config, names: &Names, nft: Nft) -> Self {
        let table = format!("{}-failures", names.table());
        Self {
            script: rules::observer(&table, names.link_prefix(), config),
            table,
            nft,
            state: State::Due(Instant::now()),
            last: BTreeMap::new(),
        }
    }

    /// The packets of each flow since the last call. `policies` is the table of network policies.
    pub(super) async fn take(
        &mut self,
        policies: Option<String>,
    ) -> Result<Vec<(FailedFlow, u64)>, DataplaneError> {
        self.keep_rules().await?;
        let present = read(&self.table, policies.as_deref())
            .map_err(|error| failed("read the counts of failed connections", error))?;
        let before = std::mem::replace(&mut self.last, present);
        let counts = self
            .last
            .iter()
            .map(|(flow, it)| (*flow, it.since(before.get(flow))));
        Ok(counts.filter(|(_, packets)| *packets > 0).collect())
    }

    pub(super) async fn delete(&mut self) -> Result<(), DataplaneError> {
        self.state = State::Deleted;
        let table = &self.table;
        self.nft
            .run(&format!("add table ip {table}\ndelete table ip {table}\n"))
            .await
    }

    async fn keep_rules(&mut self) -> Result<(), DataplaneError> {
        let is_due = match self.state {
            State::Due(at) => at <= Instant::now(),
            State::Deleted => false,
            State::Written => {
                let mut is_flushed = true;
                dump(GET_RULES, IP, &self.table, "to_pod", |_| is_flushed = false).map_err(
                    |error| failed("list the rules that count failed connections", error),
                )?;
                is_flushed
            }
        };
        if is_due {
            self.state = State::Due(Instant::now() + FAILURE_RULES_RETRY);
            self.nft.run(&self.script).await?;
            self.state = State::Written;
        }
        Ok(())
    }
}

impl Element {
    /// An element that expires later is another one, and has counted from zero.
    fn since(&self, before: Option<&Self>) -> u64 {
        let same = before.filter(|it| self.expires < it.expires + FAILED_FLOW_EXPIRY_JITTER);
        self.packets.saturating_sub(same.map_or(0, |it| it.packets))
    }
}

fn read(table: &str, policies: Option<&str>) -> io::Result<BTreeMap<FailedFlow, Element>> {
    use ConnectionFailure::{EgressPolicy, IngressPolicy, Refused, Unanswered};
    let mut all = BTreeMap::new();
    for (family, table, set, failure) in [
        (IP, Some(table), "refused", Refused),
        (IP, Some(table), "unserved", Refused),
        (IP, Some(table), "unanswered", Unanswered),
        (INET, policies, "ingress_drops", IngressPolicy),
        (INET, policies, "egress_drops", EgressPolicy),
    ] {
        let Some(table) = table else { continue };
        dump(GET_ELEMENTS, family, table, set, |attributes| {
            let list = find(attributes, &[ELEMENTS]).unwrap_or_default();
            all.extend(nfnetlink::values(list).filter_map(|it| element(it, failure)));
        })?;
    }
    Ok(all)
}

/// Lists a chain or a set. One that does not exist is empty.
fn dump(
    kind: u16,
    family: u8,
    table: &str,
    name: &str,
    mut each: impl FnMut(&[u8]),
) -> io::Result<()> {
    let names = [(TABLE, table), (CHAIN_OR_SET, name)]
        .map(|(kind, name)| attribute(kind, format!("{name}\0").as_bytes()));
    let socket = nfnetlink::open()?;
    let result = nfnetlink::ask_about(
        family,
        &socket,
        (kind, NLM_F_DUMP),
        &names.concat(),
        |message| {
            each(message.attributes());
        },
    );
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn element(attributes: &[u8], failure: ConnectionFailure) -> Option<(FailedFlow, Element)> {
    // Each part of a key is padded to four bytes.
    let &[source, destination, [protocol, ..], [high, low, ..]] =
        find(attributes, KEY)?.as_chunks::<4>().0
    else {
        return None;
    };
    let number = |path: &[u16]| {
        find(attributes, path)?
            .try_into()
            .ok()
            .map(u64::from_be_bytes)
    };
    let flow = FailedFlow {
        source: Ipv4Addr::from(source),
        destination: SocketAddrV4::new(destination.into(), u16::from_be_bytes([high, low])),
        protocol: match i32::from(protocol) {
            libc::IPPROTO_TCP => "TCP",
            libc::IPPROTO_UDP => "UDP",
            libc::IPPROTO_SCTP => "SCTP",
            _ => return None,
        },
        failure,
    };
    let element = Element {
        packets: number(PACKETS)?,
        expires: Instant::now().checked_add(Duration::from_millis(number(EXPIRATION)?))?,
    };
    Some((flow, element))
}
