//! Whether a container has clients: open TCP connections that it has accepted.
//!
//! A connection that the container has made does not count. Pools keep those open for ever, and a
//! request that needs one has a client of its own. The format of the tables is that of Linux's
//! `Documentation/networking/proc_net_tcp.rst`. All functions block.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::{fs, io};

use crate::cgroup::Group;

/// The states in which an answer may be on its way (`include/net/tcp_states.h`): ESTABLISHED,
/// FIN_WAIT1, CLOSE_WAIT and LAST_ACK.
const OPEN: [u8; 4] = [0x01, 0x04, 0x08, 0x09];

const LISTEN: u8 = 0x0a;

/// Linux's default of `ip_local_port_range`: the local ports of connections that a program makes.
const EPHEMERAL_PORTS: RangeInclusive<u16> = 32768..=60999;

/// An IPv6 socket writes this before an IPv4 address, on a little-endian and a big-endian machine.
const MAPPED: [&str; 2] = ["0000000000000000FFFF0000", "00000000000000000000FFFF"];

/// One line of /proc/PID/net/tcp or tcp6.
struct Socket<'a> {
    local: &'a str,
    remote: &'a str,
    port: u16,
    state: u8,
    /// 0 while no process has it: before it is accepted, and after it is closed.
    inode: u64,
}

impl<'a> Socket<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let unmapped = |address: &'a str| {
            let plain = MAPPED.iter().find_map(|start| address.strip_prefix(start));
            plain.unwrap_or(address)
        };
        let mut fields = line.split_ascii_whitespace();
        let (local, remote) = (unmapped(fields.nth(1)?), unmapped(fields.next()?));
        Some(Self {
            local,
            remote,
            port: u16::from_str_radix(local.split_once(':')?.1, 16).ok()?,
            state: u8::from_str_radix(fields.next()?, 16).ok()?,
            inode: fields.nth(5)?.parse().ok()?,
        })
    }
}

/// `program` has a pid namespace that only its container uses.
pub(super) fn has_clients(program: i32, group: Option<&Group>) -> bool {
    // A kernel without IPv6 has no tcp6, and a program that has ended has neither.
    let read = |name| fs::read_to_string(format!("/proc/{program}/net/{name}"));
    let tables = ["tcp", "tcp6"].map(|name| read(name).unwrap_or_default());
    let tables = tables.concat();
    // The tables are those of the whole pod, or of the node with `hostNetwork`.
    if !any_client(&tables, None) {
        return false;
    }
    let members = group.map(Group::members).filter(|found| !found.is_empty());
    let members = members.unwrap_or_else(|| in_namespace_of(program));
    any_client(&tables, sockets_of(&members).as_ref())
}

/// `held` has the inodes of the container's sockets. Without it, any socket may be the container's.
fn any_client(tables: &str, held: Option<&HashSet<u64>>) -> bool {
    let sockets: Vec<Socket<'_>> = tables.lines().filter_map(Socket::parse).collect();
    let is_held = |socket: &&Socket<'_>| held.is_none_or(|held| held.contains(&socket.inode));
    let own = || sockets.iter().filter(is_held);
    let listeners = own().filter(|socket| socket.state == LISTEN);
    let ports: HashSet<u16> = listeners.map(|socket| socket.port).collect();
    let ends = own().filter(|_| held.is_some());
    let ends: HashSet<_> = ends.map(|socket| (socket.local, socket.remote)).collect();
    sockets.iter().any(|socket| {
        let is_accepted = match socket.inode {
            0 => ports.contains(&socket.port),
            // A program may close its listener and keep the connection.
            _ => {
                is_held(&socket)
                    && (ports.contains(&socket.port) || !EPHEMERAL_PORTS.contains(&socket.port))
            }
        };
        let is_internal = ends.contains(&(socket.remote, socket.local));
        OPEN.contains(&socket.state) && is_accepted && !is_internal
    })
}

fn in_namespace_of(program: i32) -> Vec<i32> {
    let namespace = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/pid")).ok();
    let own = namespace(program);
    let all = fs::read_dir("/proc").into_iter().flatten().flatten();
    all.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid| namespace(*pid) == own)
        .collect()
}

/// The inodes of the sockets of these processes; `None` if the agent may not see them all.
fn sockets_of(processes: &[i32]) -> Option<HashSet<u64>> {
    let mut inodes = HashSet::new();
    for pid in processes {
        let descriptors = match fs::read_dir(format!("/proc/{pid}/fd")) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return None,
            descriptors => descriptors.into_iter().flatten().flatten(),
        };
        inodes.extend(descriptors.filter_map(|descriptor| {
            let target = fs::read_link(descriptor.path()).ok()?;
            let inode = target.to_str()?.strip_prefix("socket:[")?;
            inode.strip_suffix(']')?.parse::<u64>().ok()
        }));
    }
    Some(inodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "0500F40A";
    const PEER: &str = "0100F40A";

    fn line(local: (&str, u16), remote: (&str, u16), state: u8, inode: u64) -> String {
        let [local, remote] = [local, remote].map(|(host, port)| format!("{host}:{port:04X}"));
        format!(
            "   0: {local} {remote} {state:02X} 00000000:00000000 00:00000000 00000000     0        0 \
             {inode} 1 0000000000000000 100 0 0 10 0\n"
        )
    }

    /// The container has the sockets 1 to 3, and listens on the ports 8080 and 40000.
    fn counts(lines: &[String]) -> bool {
        let any = "00000000";
        let listeners = [8080, 40000].map(|port| line((any, port), (any, 0), LISTEN, 1));
        let tables = ["  sl  local_address rem_address   st\n".to_owned()];
        let tables = [&tables[..], &listeners, lines].concat().concat();
        any_client(&tables, Some(&HashSet::from([1, 2, 3])))
    }

    #[test]
    fn only_open_connections_that_the_container_accepted_count() {
        assert!(!counts(&[]));
        for (what, port, state, inode, expected) in [
            ("accepted", 8080, 0x01, 2, true),
            ("accepted on a high port", 40000, 0x01, 2, true),
            ("accepted by a listener that is closed", 9090, 0x01, 2, true),
            ("waits to be accepted", 8080, 0x01, 0, true),
            ("half closed by the client", 8080, 0x08, 2, true),
            ("closed with data to send", 8080, 0x04, 0, true),
            ("closed and acknowledged", 8080, 0x05, 0, false),
            ("in TIME_WAIT", 8080, 0x06, 0, false),
            ("made by the container", 45000, 0x01, 2, false),
            ("accepted by a neighbour", 22, 0x01, 9, false),
            ("waits for a neighbour", 22, 0x01, 0, false),
        ] {
            let socket = line((POD, port), (PEER, 50000), state, inode);
            assert_eq!(counts(&[socket]), expected, "{what}");
        }
    }

    #[test]
    fn a_neighbour_in_the_pod_is_a_client_and_the_container_itself_is_not() {
        let mapped = format!("{}{POD}", MAPPED[0]);
        for host in [POD, &mapped] {
            let accepted = || line((host, 8080), (host, 50000), 0x01, 2);
            let made = |inode| line((POD, 50000), (POD, 8080), 0x01, inode);
            assert!(counts(&[accepted(), made(9)]), "{host}");
            assert!(!counts(&[accepted(), made(3)]), "{host}");
        }
    }

    #[test]
    fn every_accepted_connection_counts_when_its_owner_is_not_known() {
        let table = |port| line((POD, port), (PEER, 5432), 0x01, 9);
        assert!(any_client(&table(8080), None));
        assert!(!any_client(&table(45000), None));
    }
}
