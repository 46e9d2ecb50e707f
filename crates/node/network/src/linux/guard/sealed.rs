//! The rules of the guard while the cluster encrypts. Pure.
//!
//! - A packet from or for an address of a pod comes and goes only through WireGuard, and so does one
//!   between a pod and another node's own address.
//! - Some connections to another node's address belong to a pod, and do not come from one: those to
//!   its node ports and host ports, and those that a service or the gateway leads to a pod with
//!   `hostNetwork`. They are marked for WireGuard and masqueraded, so that the answers take it too.
//! - All else between the machines stays as it is. So an agent always reaches its server.

use super::rules::elements;
use crate::dataplane::Protocol;
use crate::linux::remote::Here;
use crate::linux::rules::GATEWAY_MARK;
use pontoon_policy::encryption::PORT;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The bit of a packet's mark that has it routed through WireGuard.
pub(in crate::linux) const ENCRYPT_MARK: u32 = 0x0040_0000;

/// The ports from which servers give out node ports.
const NODE_PORTS: &str = "30000-32767";

/// The other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::linux) struct Sealed {
    pub(in crate::linux) nodes: BTreeSet<Ipv4Addr>,
    pub(in crate::linux) host_ports: BTreeSet<(Ipv4Addr, Protocol, u16)>,
}

impl Sealed {
    /// What is added to the common rules.
    pub(super) fn script(&self, here: &Here) -> String {
        self.diversion(here) + &barriers(here)
    }

    /// The chains come after the translation of services. A pod's own connection is translated to
    /// itself, which keeps the table of services from masquerading it.
    fn diversion(&self, here: &Here) -> String {
        let (table, wireguard, pods) = (
            here.names.guard(),
            here.names.wireguard(),
            here.pods.trunc(),
        );
        let ports = self.host_ports.iter();
        let ports =
            elements(ports.map(|(node, protocol, port)| format!("{node} . {protocol} . {port}")));
        let mark = format!("meta mark set meta mark | {ENCRYPT_MARK:#x}");
        format!(
            "table ip {table} {{
  set host_ports {{ type ipv4_addr . inet_proto . inet_service; {ports}}}
  chain divert {{
    ct direction reply accept
    udp sport {PORT} accept
    udp dport {PORT} accept
    ct status dnat {mark}
    meta mark & {GATEWAY_MARK} != 0 {mark}
    meta l4proto {{ tcp, udp }} th dport {NODE_PORTS} {mark}
    ip daddr . meta l4proto . th dport @host_ports {mark}
  }}
  chain divert_forwarded {{
    type filter hook prerouting priority -90;
    ip daddr @nodes goto divert
  }}
  chain divert_own {{
    type route hook output priority -90;
    ip daddr @nodes goto divert
  }}
  chain translate {{
    type nat hook postrouting priority 110;
    oifname \"{wireguard}\" ip saddr != {pods} masquerade
  }}
  chain keep_source {{
    type nat hook postrouting priority 90;
    oifname \"{wireguard}\" ip saddr {pods} ip daddr @nodes snat to ip saddr
  }}
}}
"
        )
    }
}

/// What leaves is judged before its source is translated, and again after it.
fn barriers(here: &Here) -> String {
    let (table, wireguard) = (here.names.guard(), here.names.wireguard());
    let (links, cluster) = (here.names.link_prefix(), here.cluster.trunc());
    let stays_safe = format!(
        "oifname \"{wireguard}\" accept\n    oifname \"{links}*\" accept\n    oifname \"lo\" accept"
    );
    format!(
        "table ip {table} {{
  chain from_outside {{
    iifname \"{wireguard}\" accept
    ip saddr {cluster} counter drop
    ip daddr {cluster} counter drop
  }}
  chain forward {{
    iifname != \"{wireguard}\" ip saddr @nodes ip daddr {cluster} ct state != related counter drop
  }}
  chain leaving {{
    type filter hook postrouting priority 50;
    oifname \"{wireguard}\" tcp flags syn tcp option maxseg size set rt mtu
    {stays_safe}
    ip daddr {cluster} counter drop
    ip daddr @nodes ip saddr {cluster} counter drop
    meta mark & {ENCRYPT_MARK:#x} != 0 ct status dnat counter drop
    meta mark & {ENCRYPT_MARK:#x} != 0 fib saddr type local counter drop
  }}
  chain left {{
    type filter hook postrouting priority 200;
    {stays_safe}
    ip saddr {cluster} counter drop
  }}
}}
"
    )
}
