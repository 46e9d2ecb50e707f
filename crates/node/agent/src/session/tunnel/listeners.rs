//! The sockets on which a pod listens, read from the kernel when somebody asks.

use crate::limits::LISTENERS_COUNT;
use crate::pods::view::PodView;
use pontoon_runtime::{ContainerState, RuntimeError};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::net::IpAddr;
use std::path::Path;

/// The tables of `/proc/net`, with the state of a socket that waits for any peer: `TCP_LISTEN`, and
/// `TCP_CLOSE` for a datagram socket that is not connected.
const TABLES: [(&str, &str, &str); 4] = [
    ("tcp", "TCP", "0A"),
    ("tcp6", "TCP", "0A"),
    ("udp", "UDP", "07"),
    ("udp6", "UDP", "07"),
];

/// Why the ports on which a pod listens are unknown.
#[derive(Debug, thiserror::Error)]
pub(super) enum ListenersError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error("the pod has no network of its own")]
    NoNetwork,
    #[error("the pod's sockets cannot be read: {error}")]
    Sockets { error: io::Error },
    #[error("the pod has no process")]
    NoProcess,
    #[error("the pod is not on its node")]
    NoPod,
}

/// A protocol, a port and an address.
type Listener = (&'static str, u16, IpAddr);

/// A pod's listeners as JSON, or why they are not known.
pub(super) async fn of(view: &PodView) -> Result<Value, ListenersError> {
    if view.place.read().netns.is_none() {
        // The node's own sockets are not for everybody who may read the pod.
        return Err(ListenersError::NoNetwork);
    }
    for attempt in view.attempts().into_values().filter(|it| it.running) {
        let state = view.runtime.container_status(&attempt.id).await?.state;
        let ContainerState::Running { pid: Some(pid), .. } = state else {
            continue;
        };
        let tables = format!("/proc/{pid}/net");
        let read = tokio::task::spawn_blocking(move || read(Path::new(&tables))).await;
        let all = read.unwrap_or_else(|error| Err(io::Error::other(error)));
        let all = all.map_err(|error| ListenersError::Sockets { error })?;
        let item = |(protocol, port, address): Listener| json!({"protocol": protocol, "address": address, "port": port});
        return Ok(json!({"items": Vec::from_iter(all.into_iter().map(item))}));
    }
    Err(ListenersError::NoProcess)
}

fn read(tables: &Path) -> io::Result<BTreeSet<Listener>> {
    let mut all = BTreeSet::new();
    for (name, protocol, waiting) in TABLES {
        let table = match File::open(tables.join(name)) {
            // A kernel may lack IPv6.
            Err(error) if error.kind() == io::ErrorKind::NotFound && name.ends_with('6') => {
                continue;
            }
            table => BufReader::new(table?),
        };
        for line in table.lines() {
            let line = line?;
            let mut columns = line.split_whitespace();
            let (local, state) = (columns.nth(1), columns.nth(1));
            if let Some((address, port)) = local.filter(|_| state == Some(waiting)).and_then(socket)
            {
                all.insert((protocol, port, address));
            }
            // A part of the list would make the other ports look closed.
            if all.len() > LISTENERS_COUNT {
                return Err(io::Error::other(format!(
                    "they are more than {LISTENERS_COUNT}"
                )));
            }
        }
    }
    Ok(all)
}

/// Reads `0100007F:1F90`. The address is in words of 32 bits, each in the machine's byte order.
fn socket(text: &str) -> Option<(IpAddr, u16)> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for at in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::net::{TcpListener, TcpStream, UdpSocket};

    #[test]
    fn sockets_that_wait_are_listed_with_their_addresses_and_connections_are_not() {
        let four = TcpListener::bind("127.0.0.1:0").unwrap();
        let six = TcpListener::bind("[::1]:0").unwrap();
        let datagrams = UdpSocket::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(four.local_addr().unwrap()).unwrap();
        let all = read(Path::new("/proc/self/net")).unwrap();
        for (protocol, socket, is_listed) in [
            ("TCP", four.local_addr(), true),
            ("TCP", six.local_addr(), true),
            ("UDP", datagrams.local_addr(), true),
            ("TCP", client.local_addr(), false),
        ] {
            let socket = socket.unwrap();
            let listener = (protocol, socket.port(), socket.ip());
            assert_eq!(all.contains(&listener), is_listed, "{listener:?}");
        }
    }
}
