//! The rules of the guard for new connections from machines outside the cluster. Pure.
//!
//! A firewall's input rules speak of the address and port that the client dialled. So their copies
//! run before services are translated, and only mark the packet. It is dropped after the
//! translation, if that was ours. The machine's own ports and Docker's stay as they are.

use crate::linux::remote::Here;
use crate::linux::rules::{GATEWAY_MARK, MASQUERADE_MARK};
use ipnet::Ipv4Net;
use std::collections::BTreeSet;

/// The bit of a packet's mark which says that a firewall denies it as input.
const DENIED_MARK: u32 = 0x0100_0000;

/// The chain that exists while the addresses of pods are closed.
pub(in crate::linux) const CLOSED_CHAIN: &str = "closed_addresses";

/// Copies of another firewall's chains.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::linux) struct Denials {
    /// Their declarations.
    pub(in crate::linux) chains: String,
    /// The names of those that stand for base chains.
    pub(in crate::linux) input: Vec<String>,
    pub(in crate::linux) forward: Vec<String>,
}

/// What the copy of an input rule does in place of dropping.
pub(in crate::linux) fn mark_as_denied() -> String {
    format!("meta mark set meta mark | {DENIED_MARK:#x} accept")
}

impl Denials {
    pub(super) fn script(&self, here: &Here) -> String {
        let (cluster, insiders) = (here.cluster.trunc(), accept_insiders(here));
        let mut chains = self.chains.clone();
        for copy in &self.input {
            chains += &format!(
                "  chain {copy}_hook {{
    type filter hook prerouting priority -110;
    {insiders}
    goto {copy}
  }}
"
            );
        }
        for copy in &self.forward {
            chains += &format!(
                "  chain {copy}_hook {{
    type filter hook forward priority -155;
    {insiders}
    ip daddr {cluster} goto {copy}
  }}
"
            );
        }
        if let Some(first) = self.input.first() {
            let others = !DENIED_MARK;
            chains += &format!(
                "  chain {first}_denied {{
    type filter hook prerouting priority -95;
    meta mark & {DENIED_MARK:#x} == 0 accept
    meta mark set meta mark & {others:#x}
    ct status dnat ip daddr {cluster} counter drop
    meta mark & {MASQUERADE_MARK} != 0 counter drop
  }}
"
            );
        }
        format!("table ip {} {{\n{chains}}}\n", here.names.guard())
    }
}

/// Closes the addresses of pods and services.
///
/// Other nodes then take only this node's own address as a source. On a plain route, masquerading
/// would choose the first address of the interface, which may be another.
pub(super) fn closed(here: &Here, ranges: &BTreeSet<Ipv4Net>) -> String {
    let (names, cluster) = (&here.names, here.cluster.trunc());
    // A ServiceCIDR that overlaps the nodes' network must not lock their administrator out.
    let own = here.address.map(|it| format!("    ip daddr {it} accept\n"));
    let mut services = own.unwrap_or_default();
    for range in ranges {
        services += &format!("    ip daddr {} counter drop\n", range.trunc());
    }
    let (table, tunnel, wireguard) = (names.guard(), names.tunnel(), names.wireguard());
    let (insiders, pods) = (accept_insiders(here), here.pods.trunc());
    let source = here.address.map(|address| {
        format!(
            "  chain as_node {{
    type nat hook postrouting priority 95;
    oifname {{ \"{tunnel}\", \"{wireguard}\" }} accept
    meta mark & {GATEWAY_MARK} != 0 accept
    meta mark & {MASQUERADE_MARK} == 0 accept
    ip daddr {cluster} ip daddr != {pods} meta mark set meta mark ^ {MASQUERADE_MARK} snat to {address}
  }}
"
        )
    });
    let source = source.unwrap_or_default();
    format!(
        "table ip {table} {{
  chain {CLOSED_CHAIN} {{
    type filter hook prerouting priority -115;
    {insiders}
    ip daddr {cluster} counter drop
{services}  }}
{source}}}
"
    )
}

fn accept_insiders(here: &Here) -> String {
    let (tunnel, wireguard) = (here.names.tunnel(), here.names.wireguard());
    format!(
        "ct state established,related accept
    iifname {{ \"lo\", \"{tunnel}\", \"{wireguard}\" }} accept
    ip saddr {} accept
    ip saddr @nodes accept",
        here.cluster.trunc()
    )
}
