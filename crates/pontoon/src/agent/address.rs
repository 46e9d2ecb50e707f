//! The address of the node, and what happens when the machine gets another one.
//!
//! The address is in the Node, the statuses of pods, the VXLAN interface and every connection. A
//! starting agent sets all of these right and touches no pod. So the agent starts itself again.

use crate::limits::{ADDRESS_LOOK_PERIOD, ADDRESS_WAIT_PERIOD};
use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// The machine's address on the way to a server; `None` when that way leaves it nowhere, as over loopback.
pub(super) async fn own(servers: &[String]) -> Option<Ipv4Addr> {
    for server in servers {
        let uri: http::Uri = server.parse().ok()?;
        let (host, port) = (uri.host()?.trim_matches(['[', ']']), uri.port_u16());
        let Ok(found) = tokio::net::lookup_host((host, port.unwrap_or(6443))).await else {
            continue;
        };
        for address in found {
            // Nothing is sent: the kernel only says which of its addresses it would use.
            let socket = tokio::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
                .await
                .ok()?;
            let own = socket
                .connect(address)
                .await
                .and_then(|()| socket.local_addr());
            if let Ok(IpAddr::V4(own)) = own.map(|own| pontoon_network::floating::fixed(own.ip()))
                && !own.is_loopback()
            {
                return Some(own);
            }
        }
    }
    None
}

/// Returns when the machine has lost the address `known` and has another one that leads to a server.
pub(super) async fn changed(known: Option<Ipv4Addr>, servers: &[String]) {
    loop {
        tokio::time::sleep(known.map_or(ADDRESS_WAIT_PERIOD, |_| ADDRESS_LOOK_PERIOD)).await;
        if !known.is_some_and(is_own)
            && let Some(address) = own(servers).await
            && Some(address) != known
        {
            tracing::info!(%address, "the node has another address; the agent starts again");
            return;
        }
    }
}

/// Nothing is sent. Some machines let a socket bind to any address, but none lets it connect then.
fn is_own(address: Ipv4Addr) -> bool {
    let socket = UdpSocket::bind((address, 0));
    socket
        .and_then(|socket| socket.connect(socket.local_addr()?))
        .is_ok()
}

/// Replaces this process by the same command. Returns only when that fails.
pub(super) fn start_again() -> io::Error {
    // The path keeps the name of the process. The kernel's link works when the file was replaced.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let mut words = std::env::args_os();
    Command::new(program.unwrap_or_else(|| "/proc/self/exe".into()))
        .arg0(words.next().unwrap_or_default())
        .args(words)
        .exec()
}
