//! A socket for all addresses that answers from the one that the client sent to. By itself the kernel
//! would choose the source by its routes, and the client would drop the answer. See `IP_PKTINFO` in ip(7).

use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use socket2::{Domain, Socket, Type};
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;
use tokio::net::UdpSocket;

/// The ends of a flow, in the family of the socket.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Ends {
    client: SocketAddr,
    pub(super) dialled: IpAddr,
}

/// It has no `SO_REUSEADDR`, with which it could take the datagrams of another program.
pub(crate) fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = unbound(address)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
        setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
    } else {
        setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
    }
    socket.bind(&address.into())?;
    Ok(socket)
}

pub(super) fn unbound(family_of: SocketAddr) -> io::Result<Socket> {
    Socket::new(
        Domain::for_address(family_of),
        Type::DGRAM.nonblocking(),
        None,
    )
}

/// One datagram and its length. It does not wait.
pub(super) fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(Ends, usize)> {
    let mut space = nix::cmsg_space!(in6_pktinfo);
    let mut parts = [IoSliceMut::new(buffer)];
    let message = recvmsg::<SockaddrStorage>(
        socket.as_raw_fd(),
        &mut parts,
        Some(&mut space),
        MsgFlags::empty(),
    )?;
    let dialled = message.cmsgs()?.find_map(|attached| match attached {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            Some(IpAddr::from(info.ipi_addr.s_addr.to_ne_bytes()))
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => Some(IpAddr::from(info.ipi6_addr.s6_addr)),
        _ => None,
    });
    let client = message.address.and_then(|address| {
        let v4 = address.as_sockaddr_in().map(|it| SocketAddr::from(*it));
        v4.or(address.as_sockaddr_in6().map(|it| SocketAddr::from(*it)))
    });
    let (client, dialled) = client.zip(dialled).ok_or(io::ErrorKind::InvalidData)?;
    Ok((Ends { client, dialled }, message.bytes))
}

/// It does not wait.
pub(super) fn answer(socket: &UdpSocket, ends: Ends, datagram: &[u8]) -> nix::Result<usize> {
    let (parts, client) = ([IoSlice::new(datagram)], SockaddrStorage::from(ends.client));
    let send = |source: ControlMessage<'_>| {
        sendmsg(
            socket.as_raw_fd(),
            &parts,
            &[source],
            MsgFlags::empty(),
            Some(&client),
        )
    };
    match ends.dialled {
        IpAddr::V4(address) => send(ControlMessage::Ipv4PacketInfo(&in_pktinfo {
            ipi_ifindex: 0,
            ipi_spec_dst: in_addr {
                s_addr: u32::from_ne_bytes(address.octets()),
            },
            ipi_addr: in_addr { s_addr: 0 },
        })),
        IpAddr::V6(address) => send(ControlMessage::Ipv6PacketInfo(&in6_pktinfo {
            ipi6_ifindex: 0,
            ipi6_addr: in6_addr {
                s6_addr: address.octets(),
            },
        })),
    }
}
