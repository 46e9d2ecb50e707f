//! The keys and peers of a WireGuard interface, through generic netlink (`linux/wireguard.h`).

use crate::limits::{KEEPALIVE_SECONDS, PEER_CHANGES_COUNT};
use ipnet::Ipv4Net;
use netlink_packet_generic::ctrl::nlas::GenlCtrlAttrs;
use netlink_packet_generic::ctrl::{GenlCtrl, GenlCtrlCmd};
use netlink_packet_generic::{GenlFamily, GenlMessage};
use netlink_packet_wireguard::{
    WireguardAddressFamily, WireguardAllowedIp, WireguardAllowedIpAttr as Allowed,
    WireguardAttribute as OfDevice, WireguardCmd, WireguardMessage, WireguardPeer,
    WireguardPeerAttribute as OfPeer, WireguardPeerFlags,
};
use pontoon_policy::encryption::{PORT, PublicKey};
use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkMessage, NetlinkPayload,
    NetlinkSerializable,
};
use rtnetlink::sys::Socket;
use rtnetlink::sys::protocols::NETLINK_GENERIC;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};

/// One interface.
pub(super) struct WireGuard {
    socket: Socket,
    family: u16,
    index: u32,
}

/// What the kernel has for it.
#[derive(Debug, Default)]
pub(super) struct Device {
    pub(super) key: Option<PublicKey>,
    pub(super) port: u16,
    /// The mark of its encrypted packets.
    pub(super) mark: u32,
    pub(super) peers: BTreeMap<PublicKey, Peer>,
}

#[derive(Debug, Default)]
pub(super) struct Peer {
    /// What is sent to it, and what it may send from.
    pub(super) allowed: BTreeSet<Ipv4Net>,
    pub(super) endpoint: Option<SocketAddr>,
    pub(super) keepalive: u16,
    /// Bytes that have come from it, handshakes included.
    pub(super) received: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum PeerChange {
    Remove(PublicKey),
    /// Without an endpoint, the peer keeps the one that it has.
    Put {
        key: PublicKey,
        allowed: BTreeSet<Ipv4Net>,
        endpoint: Option<SocketAddr>,
    },
    Move(PublicKey, SocketAddr),
}

impl WireGuard {
    /// For the interface with this index in the calling thread's namespace.
    pub(super) fn open(index: u32) -> io::Result<Self> {
        let mut socket = Socket::new(NETLINK_GENERIC)?;
        socket.bind_auto()?;
        socket.connect(&rtnetlink::sys::SocketAddr::new(0, 0))?;
        let name = GenlCtrlAttrs::FamilyName(WireguardMessage::family_name().to_owned());
        let mut question = GenlMessage::from_payload(GenlCtrl {
            cmd: GenlCtrlCmd::GetFamily,
            nlas: vec![name],
        });
        question.finalize();
        let answers = ask(&socket, question, NLM_F_ACK)?;
        let mut attributes = answers.into_iter().flat_map(|it| it.payload.nlas);
        let family = attributes.find_map(|attribute| match attribute {
            GenlCtrlAttrs::FamilyId(id) => Some(id),
            _ => None,
        });
        let family = family.ok_or(io::ErrorKind::InvalidData)?;
        Ok(Self {
            socket,
            family,
            index,
        })
    }

    pub(super) fn read(&self) -> io::Result<Device> {
        let mut device = Device::default();
        for attribute in self.ask(WireguardCmd::GetDevice, Vec::new(), NLM_F_DUMP)? {
            match attribute {
                OfDevice::PublicKey(key) => device.key = Some(PublicKey::new(key)),
                OfDevice::ListenPort(port) => device.port = port,
                OfDevice::Fwmark(mark) => device.mark = mark,
                OfDevice::Peers(peers) => peers.iter().for_each(|peer| device.note(peer)),
                _ => {}
            }
        }
        Ok(device)
    }

    /// Sets the private key and the port, and no mark.
    pub(super) fn set_key(&self, secret: [u8; 32]) -> io::Result<()> {
        let attributes = vec![
            OfDevice::PrivateKey(secret),
            OfDevice::ListenPort(PORT),
            OfDevice::Fwmark(0),
        ];
        self.ask(WireguardCmd::SetDevice, attributes, NLM_F_ACK)
            .map(drop)
    }

    pub(super) fn change(&self, changes: &[PeerChange]) -> io::Result<()> {
        for part in changes.chunks(PEER_CHANGES_COUNT) {
            let peers = OfDevice::Peers(part.iter().map(PeerChange::message).collect());
            self.ask(WireguardCmd::SetDevice, vec![peers], NLM_F_ACK)?;
        }
        Ok(())
    }

    fn ask(
        &self,
        cmd: WireguardCmd,
        mut attributes: Vec<OfDevice>,
        flags: u16,
    ) -> io::Result<Vec<OfDevice>> {
        attributes.insert(0, OfDevice::IfIndex(self.index));
        let mut message = GenlMessage::from_payload(WireguardMessage { cmd, attributes });
        message.set_resolved_family_id(self.family);
        message.finalize();
        let answers = ask(&self.socket, message, flags)?.into_iter();
        Ok(answers.flat_map(|it| it.payload.attributes).collect())
    }
}

impl Device {
    /// A peer can be continued in the next message.
    fn note(&mut self, attributes: &WireguardPeer) {
        let Some(OfPeer::PublicKey(key)) = attributes.first() else {
            return;
        };
        let peer = self.peers.entry(PublicKey::new(*key)).or_default();
        for attribute in attributes.iter() {
            match attribute {
                OfPeer::Endpoint(endpoint) => peer.endpoint = Some(*endpoint),
                OfPeer::PersistentKeepalive(seconds) => peer.keepalive = *seconds,
                OfPeer::RxBytes(bytes) => peer.received = *bytes,
                OfPeer::AllowedIps(all) => peer.allowed.extend(all.iter().filter_map(network)),
                _ => {}
            }
        }
    }
}

impl PeerChange {
    fn message(&self) -> WireguardPeer {
        let (Self::Remove(key) | Self::Put { key, .. } | Self::Move(key, _)) = self;
        let mut attributes = vec![OfPeer::PublicKey(key.bytes())];
        match self {
            Self::Remove(_) => attributes.push(OfPeer::Flags(WireguardPeerFlags::RemoveMe)),
            Self::Move(_, endpoint) => attributes.push(OfPeer::Endpoint(*endpoint)),
            Self::Put {
                allowed, endpoint, ..
            } => {
                attributes.extend(endpoint.map(OfPeer::Endpoint));
                attributes.extend([
                    OfPeer::Flags(WireguardPeerFlags::ReplaceAllowedIps),
                    OfPeer::PersistentKeepalive(KEEPALIVE_SECONDS),
                    OfPeer::AllowedIps(allowed.iter().map(allowed_ip).collect()),
                ]);
            }
        }
        WireguardPeer(attributes)
    }
}

fn allowed_ip(network: &Ipv4Net) -> WireguardAllowedIp {
    WireguardAllowedIp(vec![
        Allowed::Family(WireguardAddressFamily::Ipv4),
        Allowed::IpAddr(network.network().into()),
        Allowed::Cidr(network.prefix_len()),
    ])
}

fn network(attributes: &WireguardAllowedIp) -> Option<Ipv4Net> {
    let (mut address, mut length) = (None, None);
    for attribute in attributes.iter() {
        match attribute {
            Allowed::IpAddr(IpAddr::V4(found)) => address = Some(*found),
            Allowed::Cidr(found) => length = Some(*found),
            _ => {}
        }
    }
    Ipv4Net::new(address?, length?).ok()
}

/// Sends one message, and reads up to its acknowledgement or the end of its dump.
fn ask<M>(socket: &Socket, message: M, flags: u16) -> io::Result<Vec<M>>
where
    M: NetlinkSerializable + NetlinkDeserializable + Into<NetlinkPayload<M>>,
{
    let mut message = NetlinkMessage::from(message);
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    socket.send(&bytes, 0)?;
    let mut answers = Vec::new();
    loop {
        for message in super::netlink::receive(socket)? {
            match message.payload {
                NetlinkPayload::InnerMessage(answer) => answers.push(answer),
                NetlinkPayload::Error(error) if error.code.is_some() => return Err(error.to_io()),
                NetlinkPayload::Error(_) | NetlinkPayload::Done(_) => return Ok(answers),
                _ => {}
            }
        }
    }
}
