//! Leads 127.0.0.11, Docker's DNS address, to the node's DNS server.
//!
//! The rules are in the pod's own namespace. So they need no process, end with the pod, and leave
//! port 53 free for its programs. The node sees an ordinary query from the pod's address.
//!
//! The node's queries for the pod's own DNS servers take the reverse way. They leave from the pod's
//! address, so they reach only what the pod may reach.

use super::names::LINK_GATEWAY;
use super::netlink::{Netlink, add_link_route};
use super::plumbing::{POD_LINK, failed, refused, write_sysctl};
use super::programs::Nft;
use crate::dataplane::DataplaneError;
use nix::sched::{CloneFlags, setns};
use pontoon_types::internal::container_dns::RELAY_PORTS;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

/// The chain `guard` keeps loopback addresses private in spite of `route_localnet`.
pub(super) fn script(server: Ipv4Addr, node: Ipv4Addr, own_servers: &[IpAddr]) -> String {
    let relays = own_servers.iter().copied().zip(RELAY_PORTS);
    let relays = relays
        .filter(|(to, _)| to.is_ipv4() && *to != IpAddr::V4(server))
        .map(|(to, port)| {
            format!("ip saddr {node} meta l4proto {{ tcp, udp }} th dport {port} dnat to {to}:53")
        });
    let relays = Vec::from_iter(relays).join("\n");
    format!(
        "add table ip pontoon-dns
delete table ip pontoon-dns
table ip pontoon-dns {{
  chain queries {{
    type nat hook output priority -101;
    ip daddr 127.0.0.11 meta l4proto {{ tcp, udp }} th dport 53 dnat to {server}
  }}
  chain sources {{
    type nat hook postrouting priority 99;
    ip saddr 127.0.0.0/8 ip daddr {server} masquerade
    ip saddr {node} meta l4proto {{ tcp, udp }} th dport 53 masquerade
  }}
  chain relays {{
    type nat hook prerouting priority -101;
    {relays}
  }}
  chain guard {{
    type filter hook prerouting priority -300;
    iif != lo ip daddr 127.0.0.0/8 drop
  }}
}}
"
    )
}

/// A VPN client adds routes by way of the gateway, and opens its firewall by the link's routes.
fn add_link_routes(pod: Ipv4Addr) -> Result<(), DataplaneError> {
    let mut inside = Netlink::open().map_err(|error| failed("open the routing socket", error))?;
    let link = inside
        .link_index(POD_LINK)
        .map_err(|error| failed("find the pod's interface", error))?;
    let routes = vec![
        add_link_route(LINK_GATEWAY, link),
        add_link_route(pod, link),
    ];
    inside.change(routes).map_err(refused)?;
    Ok(())
}

pub(super) async fn install(
    netns: PathBuf,
    pod: Ipv4Addr,
    script: String,
    has_relays: bool,
) -> Result<(), DataplaneError> {
    let (nft, runtime) = (Nft::find()?, tokio::runtime::Handle::current());
    let inside = move || -> Result<(), DataplaneError> {
        let netns = File::open(netns).map_err(|error| failed("open a pod's namespace", error))?;
        setns(&netns, CloneFlags::CLONE_NEWNET)
            .map_err(|errno| failed("enter the pod's namespace", errno.into()))?;
        // A child has the namespace of the thread that starts it.
        runtime.block_on(nft.run(&script))?;
        add_link_routes(pod)?;
        if has_relays {
            write_sysctl("/proc/sys/net/ipv4/ip_forward", "1")?;
        }
        // `all` also covers a link that is made again.
        write_sysctl("/proc/sys/net/ipv4/conf/all/route_localnet", "1")
    };
    let (answer, done) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .spawn(move || drop(answer.send(inside())))
        .map_err(|error| failed("start a thread", error))?;
    done.await
        .map_err(|error| failed("write a pod's DNS rules", std::io::Error::other(error)))?
}
