//! Tries whether packets for other nodes' pods arrive over the nodes' own network, before that way
//! is used: many clouds drop packets whose addresses they did not give out.
//!
//! What is sent is an ICMP echo request (RFC 792) from this node's pod network to the other's. The
//! kernel there answers it.

use crate::limits::{TRIAL_PATIENCE, TRIAL_REQUESTS_COUNT};
use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::BTreeSet;
use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::time::Instant;

const ECHO_REQUEST: u8 = 8;
const ECHO_REPLY: u8 = 0;

/// The headers of IPv4 and ICMP.
const HEADERS_BYTES: u16 = 28;

/// One echo request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Probe {
    pub(super) to: Ipv4Addr,
    /// The size of the whole IP packet.
    pub(super) bytes: u16,
}

/// Which of `targets` answer to `source`. Blocks for as long as the limits say, or until all have
/// answered.
///
/// # Errors
/// When no request can be sent at all: without the right to open a raw socket, say.
pub(super) fn answering(
    source: Ipv4Addr,
    targets: &BTreeSet<Ipv4Addr>,
) -> io::Result<BTreeSet<Ipv4Addr>> {
    let bytes = HEADERS_BYTES;
    let probes = targets.iter().map(|&to| Probe { to, bytes }).collect();
    Ok(echoed(source, &probes)?
        .iter()
        .map(|probe| probe.to)
        .collect())
}

/// Which probes are answered. Each is sent in one piece. Blocks like [`answering`].
///
/// # Errors
/// As [`answering`].
pub(super) fn echoed(source: Ipv4Addr, probes: &BTreeSet<Probe>) -> io::Result<BTreeSet<Probe>> {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4))?;
    socket.bind(&SocketAddrV4::new(source, 0).into())?;
    socket.set_nonblocking(true)?;
    forbid_fragments(&socket)?;
    let id = (std::process::id() & 0xffff) as u16;
    let mut waiting = probes.clone();
    for sequence in 0..TRIAL_REQUESTS_COUNT {
        for probe in waiting.clone() {
            // Zeros do not change the checksum.
            let mut message = request(id, sequence).to_vec();
            message.resize(
                message.len() + usize::from(probe.bytes.saturating_sub(HEADERS_BYTES)),
                0,
            );
            // One that cannot be sent (the link is down) is one that nobody answers.
            let _ = socket.send_to(&message, &SocketAddrV4::new(probe.to, 0).into());
            // An answer that overflows the socket's buffer would count as lost.
            take_answers(&socket, id, &mut waiting)?;
        }
        let until = Instant::now() + TRIAL_PATIENCE / u32::from(TRIAL_REQUESTS_COUNT);
        while !waiting.is_empty()
            && let Some(left) = until.checked_duration_since(Instant::now())
        {
            let millis = u16::try_from(left.as_millis() + 1).unwrap_or(u16::MAX);
            // After a signal, the loop waits again.
            let _ = poll(
                &mut [PollFd::new(socket.as_fd(), PollFlags::POLLIN)],
                millis,
            );
            take_answers(&socket, id, &mut waiting)?;
        }
    }
    Ok(probes - &waiting)
}

/// Reads what has arrived, and removes the probes that it answers.
fn take_answers(mut socket: &Socket, id: u16, waiting: &mut BTreeSet<Probe>) -> io::Result<()> {
    let mut packet = [0; 128];
    // Other ICMP packets arrive here too, and may never end.
    for _ in 0..waiting.len() {
        let length = match socket.read(&mut packet) {
            Ok(length) => length,
            Err(error) if is_nothing(&error) => break,
            Err(error) => return Err(error),
        };
        if let Some(to) = answer(&packet[..length], id) {
            let bytes = u16::from_be_bytes([packet[2], packet[3]]);
            waiting.remove(&Probe { to, bytes });
        }
    }
    Ok(())
}

/// Sets the flag "do not fragment", and ignores the MTU of the route (ip(7)).
#[allow(unsafe_code, reason = "neither nix nor socket2 has this option")]
fn forbid_fragments(socket: &Socket) -> io::Result<()> {
    let mode = libc::IP_PMTUDISC_PROBE;
    // SAFETY: the socket is open, and the pointer and the length are those of `mode`.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_IP,
            libc::IP_MTU_DISCOVER,
            (&raw const mode).cast(),
            size_of_val(&mode) as libc::socklen_t,
        )
    };
    nix::errno::Errno::result(result)?;
    Ok(())
}

/// Nothing came in time, or a router said that a target is out of reach.
fn is_nothing(error: &io::Error) -> bool {
    use io::ErrorKind::{HostUnreachable, Interrupted, NetworkUnreachable, TimedOut, WouldBlock};
    matches!(
        error.kind(),
        WouldBlock | TimedOut | Interrupted | HostUnreachable | NetworkUnreachable
    )
}

pub(super) fn request(id: u16, sequence: u16) -> [u8; 8] {
    let [a, b] = id.to_be_bytes();
    let [c, d] = sequence.to_be_bytes();
    let sum = u32::from(ECHO_REQUEST) << 8;
    let sum = sum + u32::from(id) + u32::from(sequence);
    // The Internet checksum (RFC 1071): the complement of the sum of all words, with what overflows
    // added.
    let folded = (sum & 0xffff) + (sum >> 16);
    let [e, f] = (!(folded as u16)).to_be_bytes();
    [ECHO_REQUEST, 0, e, f, a, b, c, d]
}

/// Who answers in a packet, which begins with its IP header; `None` where it is no answer to us.
pub(super) fn answer(packet: &[u8], id: u16) -> Option<Ipv4Addr> {
    let header = usize::from(packet.first()? & 0x0f) * 4;
    let message = packet.get(header..header + 8)?;
    let from: [u8; 4] = packet.get(12..16)?.try_into().ok()?;
    (message[0] == ECHO_REPLY && message[4..6] == id.to_be_bytes()).then(|| from.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_request_has_the_internet_checksum() {
        let bytes = request(0x1234, 0xfffe);
        let words = bytes
            .chunks(2)
            .map(|word| u32::from(word[0]) << 8 | u32::from(word[1]));
        let sum: u32 = words.sum();
        assert_eq!((sum & 0xffff) + (sum >> 16), 0xffff);
    }

    #[test]
    fn only_an_answer_to_our_request_counts() {
        let mut packet = vec![0x45; 1];
        packet.resize(12, 0);
        packet.extend([10, 244, 1, 0, 10, 244, 0, 0]);
        packet.extend([ECHO_REPLY, 0, 0, 0, 0x12, 0x34, 0, 0]);
        assert_eq!(answer(&packet, 0x1234), Some(Ipv4Addr::new(10, 244, 1, 0)));
        assert_eq!(answer(&packet, 0x1235), None);
        packet[20] = ECHO_REQUEST;
        assert_eq!(answer(&packet, 0x1234), None);
        assert_eq!(answer(&packet[..22], 0x1234), None);
    }
}
