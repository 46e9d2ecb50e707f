//! Service rules as data: what the kernel should hold, and the smallest script that takes it there.
//! Pure.
//!
//! Each service, and each pod with host ports, owns a [`Fragment`]: chains, sets and map elements
//! whose names derive from its own name. A change is the difference between the fragments of the
//! owners it names, so it costs the size of those services and not of the cluster. A port without
//! ready endpoints has no rule at all: packets to it fall through to the `refuse` chain.
//!
//! Invariant: an element of a shared map has one owner. A second claim to the same address and port
//! is passed over and logged.

mod host_ports;
mod packed;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4};

use crate::dataplane::ServiceKey;
use ipnet::Ipv4Net;
use packed::PackedFragment;

/// The bit of a packet's mark that asks for masquerading. kube-proxy's is 0x4000; ours is another
/// so that both may run.
pub(super) const MASQUERADE_MARK: &str = "0x00100000";

/// The bit of the mark on the gateway's connections to pods. They come from the last address of the
/// node's pod network, by which network policies know them.
pub(super) const GATEWAY_MARK: &str = "0x00800000";

/// The networks that base rules speak of.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub(super) table: String,
    pub(super) pods: Ipv4Net,
    pub(super) cluster: Ipv4Net,
    pub(super) services: Ipv4Net,
    pub(super) dns_address: Ipv4Addr,
    /// The port at which the name server listens, if that is not 53.
    pub(super) dns_port: Option<u16>,
    /// Nodes that know a plain way to our pods: they see pods' own addresses.
    pub(super) neighbours: BTreeSet<Ipv4Addr>,
}

/// Who owns a fragment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Owner {
    /// A service.
    Service(ServiceKey),
    /// A pod with host ports, by uid.
    Pod(String),
}

/// A way that UDP flows or TCP connections may take.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flow {
    /// The service's address; `None` for a port of the node.
    pub(super) address: Option<Ipv4Addr>,
    pub(super) port: u16,
    pub(super) endpoint: SocketAddrV4,
}

/// The endpoints behind each UDP port of an address, or with `None` of the node.
pub(super) type Fronts = BTreeMap<(Option<Ipv4Addr>, u16), BTreeSet<SocketAddrV4>>;

type ElementKey = (&'static str, String);

/// What one owner puts into the table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Fragment {
    chains: BTreeMap<String, Vec<String>>,
    sets: BTreeMap<String, String>,
    elements: BTreeMap<ElementKey, String>,
    hairpin: BTreeSet<Ipv4Addr>,
    flows: BTreeSet<Flow>,
    tcp_flows: BTreeSet<Flow>,
}

/// What some owners should have in the table; `None` takes theirs away.
pub(super) type Wanted = BTreeMap<Owner, Option<Fragment>>;

/// What the kernel holds, by owner.
#[derive(Debug, Default)]
pub(super) struct Book {
    fragments: BTreeMap<Owner, PackedFragment>,
    claims: BTreeMap<ElementKey, Owner>,
    hairpin: BTreeMap<Ipv4Addr, usize>,
    /// The ports whose tracked flows may not fit the rules, without their endpoints.
    doubted: Fronts,
    /// The ways of TCP that have left the rules.
    closed: BTreeSet<Flow>,
}

/// A planned change: the script that makes it, and what to write into the book once the kernel has
/// taken it.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) script: String,
    fragments: Vec<(Owner, Option<PackedFragment>)>,
}

impl Book {
    /// The services whose rules are in force.
    pub(super) fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.fragments.keys().filter_map(|owner| match owner {
            Owner::Service(key) => Some(key),
            Owner::Pod(_) => None,
        })
    }

    /// Everything, as a wish.
    pub(super) fn wanted(&self) -> Wanted {
        self.fragments
            .iter()
            .map(|(owner, fragment)| (owner.clone(), Some(fragment.unpack())))
            .collect()
    }

    /// Plans a change of some owners' fragments.
    pub(super) fn plan(&self, layout: &Layout, wanted: &Wanted) -> Change {
        let mut old = Fragment::default();
        let mut counts = BTreeMap::<Ipv4Addr, isize>::new();
        for owner in wanted.keys() {
            if let Some(fragment) = self.fragments.get(owner) {
                fragment
                    .hairpin
                    .iter()
                    .for_each(|ip| *counts.entry(*ip).or_default() -= 1);
                old.absorb(fragment);
            }
        }
        let mut new = Fragment::default();
        let mut fragments = Vec::with_capacity(wanted.len());
        for (owner, fragment) in wanted {
            let fragment = fragment.clone().map(|mut fragment| {
                self.drop_claimed(owner, &mut fragment, wanted, &new);
                fragment
                    .hairpin
                    .iter()
                    .for_each(|ip| *counts.entry(*ip).or_default() += 1);
                let fragment = PackedFragment::new(fragment);
                new.absorb(&fragment);
                fragment
            });
            fragments.push((owner.clone(), fragment));
        }
        for (ip, change) in counts {
            let before = self.hairpin.get(&ip).copied().unwrap_or(0).cast_signed();
            let key = ("hairpin", format!("{ip} . {ip}"));
            if before > 0 {
                old.elements.insert(key.clone(), String::new());
            }
            if before + change > 0 {
                new.elements.insert(key, String::new());
            }
        }
        Change {
            script: script(&layout.table, &old, &new),
            fragments,
        }
    }

    /// Writes a change down, once the kernel has it.
    pub(super) fn commit(&mut self, change: Change) {
        for (owner, fragment) in change.fragments {
            let old = self.fragments.remove(&owner);
            if old.as_ref().map(|it| &it.flows) != fragment.as_ref().map(|it| &it.flows) {
                let both = old.iter().chain(&fragment);
                self.doubted.extend(both.flat_map(PackedFragment::ports));
            }
            if let Some(old) = old {
                let stays = |flow| {
                    fragment
                        .iter()
                        .any(|it| it.tcp_flows.binary_search(flow).is_ok())
                };
                let closed = old.tcp_flows.iter().filter(|flow| !stays(*flow));
                self.closed.extend(closed.cloned());
                for ip in &old.hairpin {
                    let count = self
                        .hairpin
                        .get_mut(ip)
                        .expect("each fragment's addresses are counted");
                    *count -= 1;
                    if *count == 0 {
                        self.hairpin.remove(ip);
                    }
                }
                old.elements.iter().for_each(|(key, _)| {
                    if self.claims.get(key) == Some(&owner) {
                        self.claims.remove(key);
                    }
                });
            }
            if let Some(fragment) = fragment {
                fragment
                    .hairpin
                    .iter()
                    .for_each(|ip| *self.hairpin.entry(*ip).or_default() += 1);
                for (key, _) in &fragment.elements {
                    self.claims.insert(key.clone(), owner.clone());
                }
                self.fragments.insert(owner, fragment);
            }
        }
    }

    /// Notes that flows may have begun under other rules than the book's.
    pub(super) fn doubt_flows(&mut self) {
        let all = self.fragments.values();
        self.doubted.extend(all.flat_map(PackedFragment::ports));
    }

    /// The ways of TCP that have left the rules since the last call, if any has.
    pub(super) fn take_closed(&mut self) -> Option<BTreeSet<Flow>> {
        Some(std::mem::take(&mut self.closed)).filter(|closed| !closed.is_empty())
    }

    /// All UDP ports and those that have gone, if any has changed since the last call.
    pub(super) fn take_fronts(&mut self) -> Option<Fronts> {
        if self.doubted.is_empty() {
            return None;
        }
        let mut fronts = std::mem::take(&mut self.doubted);
        for flow in self.fragments.values().flat_map(|it| &it.flows) {
            let endpoints = fronts.entry((flow.address, flow.port)).or_default();
            endpoints.insert(flow.endpoint);
        }
        Some(fronts)
    }

    /// The script that takes a table of unknown content to what the book holds, given the names of
    /// the chains and sets in it. Sets that stay keep their elements: clients stay with their
    /// endpoints.
    pub(super) fn resync(&self, layout: &Layout, present: &Present) -> String {
        let mut all = Fragment::default();
        self.fragments
            .values()
            .for_each(|fragment| all.absorb(fragment));
        for ip in self.hairpin.keys() {
            all.elements
                .insert(("hairpin", format!("{ip} . {ip}")), String::new());
        }
        let mut text = base(layout);
        text.push_str(&script(&layout.table, &Fragment::default(), &all));
        let table = &layout.table;
        let stale = |names: &BTreeSet<String>, keep: &dyn Fn(&str) -> bool| -> Vec<String> {
            names.iter().filter(|name| !keep(name)).cloned().collect()
        };
        for chain in stale(&present.chains, &|name| {
            all.chains.contains_key(name) || BASE_CHAINS.contains(&name)
        }) {
            let _ = writeln!(text, "delete chain ip {table} {chain}");
        }
        for set in stale(&present.sets, &|name| {
            all.sets.contains_key(name) || BASE_SETS.contains(&name)
        }) {
            let _ = writeln!(text, "delete set ip {table} {set}");
        }
        text
    }

    /// Removes elements that another owner holds already, in the kernel or earlier in this change.
    fn drop_claimed(
        &self,
        owner: &Owner,
        fragment: &mut Fragment,
        wanted: &Wanted,
        new: &Fragment,
    ) {
        fragment.elements.retain(|key, _| {
            let held = self.claims.get(key).is_some_and(|holder| holder != owner && !wanted.contains_key(holder));
            let free = !held && !new.elements.contains_key(key);
            if !free {
                tracing::warn!(?owner, element = %key.1, "an address and port that another object holds is passed over");
            }
            free
        });
    }
}

/// The names of what a table holds.
#[derive(Debug, Default)]
pub(super) struct Present {
    pub(super) chains: BTreeSet<String>,
    pub(super) sets: BTreeSet<String>,
}

const BASE_CHAINS: [&str; 11] = [
    "dns_in",
    "dns_out",
    // While no agent answers DNS, a resolver must ask again. An ICMP error would end its lookup.
    "hush",
    "guard",
    "forward",
    "prerouting",
    "output",
    "dispatch",
    "postrouting",
    "input",
    "refuse",
];
const BASE_SETS: [&str; 11] = [
    "allports",
    "boundports",
    "localnet",
    "exclusive",
    "gateways",
    "services",
    "nodeports",
    "hostports",
    "hairpin",
    "neighbours",
    RANGES,
];

/// The set of the networks that a table serves: no rule asks it, the next data plane on the machine
/// does.
pub(super) const RANGES: &str = "ranges";

/// The table's fixed part, emptied: maps, hooks and the rules that lead from one to the other.
///
/// Every service address is local to the node (a route of type `local`), so what no rule translates
/// reaches the `input` hook and is refused there at once, whether a pod or the node itself sent it.
///
/// A host port on a loopback address is for the node alone. The pod's link must then route such
/// addresses (`localnet`), and `guard` keeps the pod from sending to them (CVE-2020-8558).
///
/// The mark that asks for masquerading is taken off. A packet of VXLAN would inherit it, and leave
/// with another source than the node's address.
///
/// A pod's link may take larger packets than the way to another node: the largest TCP segment is
/// set by the way (RFC 879).
fn base(layout: &Layout) -> String {
    let Layout {
        table,
        pods,
        cluster,
        services,
        dns_address,
        dns_port,
        neighbours,
    } = layout;
    let dns = dns_script(layout, *dns_port);
    let gateway = pods.broadcast();
    let bound = "dnat ip to ip daddr . meta l4proto . th dport map @boundports";
    let neighbours = neighbours_script(table, neighbours);
    format!(
        "add table ip {table}
flush table ip {table}
add map ip {table} services {{ type ipv4_addr . inet_proto . inet_service : verdict; }}
flush map ip {table} services
add map ip {table} allports {{ type ipv4_addr : verdict; }}
flush map ip {table} allports
add map ip {table} nodeports {{ type inet_proto . inet_service : verdict; }}
flush map ip {table} nodeports
add map ip {table} hostports {{ type inet_proto . inet_service : ipv4_addr . inet_service; }}
flush map ip {table} hostports
add map ip {table} boundports {{ type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service; }}
flush map ip {table} boundports
add set ip {table} localnet {{ type ifname; }}
flush set ip {table} localnet
add set ip {table} exclusive {{ type ipv4_addr; }}
flush set ip {table} exclusive
add set ip {table} gateways {{ type ipv4_addr; }}
flush set ip {table} gateways
add set ip {table} hairpin {{ type ipv4_addr . ipv4_addr; }}
flush set ip {table} hairpin
add set ip {table} neighbours {{ type ipv4_addr; }}
{neighbours}add set ip {table} {RANGES} {{ type ipv4_addr; flags interval; }}
flush set ip {table} {RANGES}
add element ip {table} {RANGES} {{ {pods}, {services} }}
add chain ip {table} dispatch
add chain ip {table} refuse
add chain ip {table} prerouting {{ type nat hook prerouting priority -100; policy accept; }}
add chain ip {table} output {{ type nat hook output priority -100; policy accept; }}
add chain ip {table} postrouting {{ type nat hook postrouting priority 100; policy accept; }}
add chain ip {table} forward {{ type filter hook forward priority -150; policy accept; }}
add chain ip {table} input {{ type filter hook input priority 0; policy accept; }}
add chain ip {table} guard {{ type filter hook prerouting priority -300; policy accept; }}
add rule ip {table} guard ip daddr 127.0.0.0/8 iifname @localnet drop
add rule ip {table} guard ip saddr 127.0.0.0/8 iifname @localnet drop
add rule ip {table} output ip daddr 127.0.0.0/8 {bound}
add chain ip {table} hush {{ type filter hook output priority 0; policy accept; }}
add rule ip {table} hush ip saddr {dns_address} icmp type destination-unreachable drop
add rule ip {table} prerouting jump dispatch
add rule ip {table} output jump dispatch
add rule ip {table} dispatch ip daddr . meta l4proto . th dport vmap @services
add rule ip {table} dispatch ip daddr vmap @allports
add rule ip {table} dispatch ip daddr {services} return
add rule ip {table} dispatch ip daddr 127.0.0.0/8 return
add rule ip {table} dispatch ip daddr @exclusive return
add rule ip {table} dispatch fib daddr type local meta l4proto . th dport vmap @nodeports
add rule ip {table} dispatch ip daddr @gateways return
add rule ip {table} dispatch fib daddr type local {bound}
add rule ip {table} dispatch fib daddr type local dnat ip to meta l4proto . th dport map @hostports
add rule ip {table} postrouting meta mark & {GATEWAY_MARK} != 0 ip daddr {cluster} snat to {gateway}
add rule ip {table} postrouting ip saddr 127.0.0.0/8 oifname @localnet masquerade
add rule ip {table} postrouting ct status dnat ip saddr . ip daddr @hairpin masquerade
add rule ip {table} postrouting meta mark & {MASQUERADE_MARK} != 0 meta mark set meta mark ^ {MASQUERADE_MARK} masquerade
add rule ip {table} postrouting ip saddr {pods} ip daddr @neighbours accept
add rule ip {table} postrouting ip saddr {pods} ip daddr != {cluster} oifname != \"lo\" masquerade
add rule ip {table} forward ip daddr {cluster} tcp flags syn tcp option maxseg size set rt mtu
add rule ip {table} input ip daddr {services} jump refuse
add rule ip {table} input ip daddr @exclusive meta l4proto != icmp ct state new,invalid jump refuse
add rule ip {table} refuse ip daddr {dns_address} meta l4proto {{ tcp, udp }} th dport 53 accept
add rule ip {table} refuse meta l4proto tcp reject with tcp reset
add rule ip {table} refuse reject with icmp type port-unreachable
{dns}"
    )
}

/// Has the name server get its queries at `port`.
///
/// The port is changed after all other chains, and changed back before them. So connection tracking,
/// network policies and firewalls all see port 53.
pub(super) fn dns_script(layout: &Layout, port: Option<u16>) -> String {
    let (table, address) = (&layout.table, layout.dns_address);
    let mut script = String::new();
    for (chain, hook, side, field, ports) in [
        (
            "dns_in",
            "input priority 2147483646",
            "daddr",
            "dport",
            port.map(|port| (53, port)),
        ),
        (
            "dns_out",
            "output priority -450",
            "saddr",
            "sport",
            port.map(|port| (port, 53)),
        ),
    ] {
        let chain = format!("ip {table} {chain}");
        let _ = writeln!(
            script,
            "add chain {chain} {{ type filter hook {hook}; policy accept; }}"
        );
        let _ = writeln!(script, "flush chain {chain}");
        let Some((from, to)) = ports else { continue };
        for protocol in ["udp", "tcp"] {
            let change = format!("{protocol} {field} {from} {protocol} {field} set {to}");
            let _ = writeln!(script, "add rule {chain} ip {side} {address} {change}");
        }
    }
    script
}

/// Makes the set of neighbours these.
pub(super) fn neighbours_script(table: &str, neighbours: &BTreeSet<Ipv4Addr>) -> String {
    let mut script = format!("flush set ip {table} neighbours\n");
    if !neighbours.is_empty() {
        let list: Vec<String> = neighbours.iter().map(Ipv4Addr::to_string).collect();
        let _ = writeln!(
            script,
            "add element ip {table} neighbours {{ {} }}",
            list.join(", ")
        );
    }
    script
}

/// The difference between two states as one transaction, in an order in which nothing is used
/// before it is there or after it is gone.
fn script(table: &str, old: &Fragment, new: &Fragment) -> String {
    let mut text = String::new();
    let mut line = |words: std::fmt::Arguments<'_>| {
        let _ = text.write_fmt(words);
        text.push('\n');
    };
    for (set, declaration) in new
        .sets
        .iter()
        .filter(|(set, _)| !old.sets.contains_key(*set))
    {
        line(format_args!("add set ip {table} {set} {declaration}"));
    }
    for chain in new
        .chains
        .keys()
        .filter(|chain| !old.chains.contains_key(*chain))
    {
        line(format_args!("add chain ip {table} {chain}"));
    }
    for (chain, rules) in &new.chains {
        let before = old.chains.get(chain);
        if before == Some(rules) {
            continue;
        }
        if before.is_some() {
            line(format_args!("flush chain ip {table} {chain}"));
        }
        for rule in rules {
            line(format_args!("add rule ip {table} {chain} {rule}"));
        }
    }
    for ((set, key), _) in old
        .elements
        .iter()
        .filter(|(key, value)| new.elements.get(*key) != Some(*value))
    {
        line(format_args!("delete element ip {table} {set} {{ {key} }}"));
    }
    for ((set, key), value) in new
        .elements
        .iter()
        .filter(|(key, value)| old.elements.get(*key) != Some(*value))
    {
        line(format_args!(
            "add element ip {table} {set} {{ {key}{value} }}"
        ));
    }
    let gone: Vec<_> = old
        .chains
        .keys()
        .filter(|chain| !new.chains.contains_key(*chain))
        .collect();
    for verb in ["flush", "delete"] {
        for chain in &gone {
            line(format_args!("{verb} chain ip {table} {chain}"));
        }
    }
    for set in old.sets.keys().filter(|set| !new.sets.contains_key(*set)) {
        line(format_args!("delete set ip {table} {set}"));
    }
    text
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;

#[cfg(test)]
#[path = "rules_model_tests.rs"]
mod model_tests;
