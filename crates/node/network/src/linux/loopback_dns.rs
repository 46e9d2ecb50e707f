//! Leads 127.0.0.11, Docker's DNS address, to the node's DNS server.
//!
//! The rules are in the pod's own namespace. So they need no process, end with the pod, and leave
//! port 53 free for its programs. The node sees an ordinary query from the pod's address.

use super::plumbing::{failed, write_sysctl};
use super::programs::Nft;
use crate::dataplane::DataplaneError;
use nix::sched::{CloneFlags, setns};
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::PathBuf;

/// The chain `guard` keeps loopback addresses private in spite of `route_localnet`.
fn script(server: Ipv4Addr) -> String {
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
  }}
  chain guard {{
    type filter hook prerouting priority -300;
    iif != lo ip daddr 127.0.0.0/8 drop
  }}
}}
"
    )
}

pub(super) async fn install(netns: PathBuf, server: Ipv4Addr) -> Result<(), DataplaneError> {
    let (nft, runtime) = (Nft::find()?, tokio::runtime::Handle::current());
    let inside = move || -> Result<(), DataplaneError> {
        let netns = File::open(netns).map_err(|error| failed("open a pod's namespace", error))?;
        setns(&netns, CloneFlags::CLONE_NEWNET)
            .map_err(|errno| failed("enter the pod's namespace", errno.into()))?;
        // A child has the namespace of the thread that starts it.
        runtime.block_on(nft.run(&script(server)))?;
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
