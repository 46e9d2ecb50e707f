//! NBD devices, through generic netlink (`linux/nbd-netlink.h`). Unlike one that is made with
//! ioctls, such a device holds its requests when our end of the socket closes.

use super::{Owner, attribute, devices, read, write};
use crate::limits::{
    LEG_BUFFER_BYTES, LEG_REQUESTS_COUNT, ORPHANED_LEG_SECONDS, REQUEST_BYTES, SECTOR_BYTES,
};
use netlink_packet_core::{
    DecodeError, DefaultNla, Emitable, NLA_F_NESTED, NLM_F_ACK, NLM_F_REQUEST, NetlinkMessage,
    NetlinkPayload, Nla as _, NlasIterator, Parseable as _, ParseableParametrized,
};
use netlink_packet_generic::ctrl::{GenlCtrl, GenlCtrlCmd, nlas::GenlCtrlAttrs};
use netlink_packet_generic::{GenlFamily, GenlHeader, GenlMessage};
use netlink_sys::{Socket, SocketAddr, protocols::NETLINK_GENERIC};
use nix::sys::socket::{setsockopt, sockopt};
use std::fmt::Debug;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;

const CMD_CONNECT: u8 = 1;
const CMD_DISCONNECT: u8 = 2;
const CMD_RECONFIGURE: u8 = 3;

const ATTR_INDEX: u16 = 1;
const ATTR_SIZE_BYTES: u16 = 2;
const ATTR_BLOCK_SIZE_BYTES: u16 = 3;
const ATTR_TIMEOUT: u16 = 4;
const ATTR_SERVER_FLAGS: u16 = 5;
const ATTR_SOCKETS: u16 = 7;
const ATTR_DEAD_CONN_TIMEOUT: u16 = 8;
const ATTR_BACKEND_IDENTIFIER: u16 = 10;
const SOCK_ITEM: u16 = 1;
const SOCK_FD: u16 = 1;

/// `HAS_FLAGS`, `SEND_FLUSH` and `SEND_FUA`.
const SERVER_FLAGS: u64 = 0b1101;

#[derive(Debug)]
struct Message {
    command: u8,
    attributes: Vec<DefaultNla>,
}

/// Makes a device that sends its requests to `socket`, and gives its name.
pub(super) fn connect(owner: &Owner, socket: &UnixStream, bytes: u64) -> io::Result<String> {
    let descriptor = DefaultNla::new(SOCK_FD, socket.as_raw_fd().to_ne_bytes().into());
    let attributes = vec![
        number(ATTR_SIZE_BYTES, bytes),
        number(ATTR_BLOCK_SIZE_BYTES, SECTOR_BYTES),
        // No request times out. A device keeps the value of its last user.
        number(ATTR_TIMEOUT, 0),
        number(ATTR_SERVER_FLAGS, SERVER_FLAGS),
        number(ATTR_DEAD_CONN_TIMEOUT, ORPHANED_LEG_SECONDS),
        nested(ATTR_SOCKETS, &nested(SOCK_ITEM, &descriptor)),
        backend(owner),
    ];
    let answer = call(CMD_CONNECT, attributes)?;
    let found = answer
        .iter()
        .find(|it| it.kind() == ATTR_INDEX && it.value_len() == 4);
    let mut value = [0; 4];
    found
        .ok_or(io::ErrorKind::InvalidData)?
        .emit_value(&mut value);
    let name = format!("nbd{}", u32::from_ne_bytes(value));
    if !attribute(&name, "backend").exists() {
        call(CMD_DISCONNECT, vec![index(&name)?])?;
        return Err(io::Error::other("a replica needs Linux 5.14 or later"));
    }
    write(
        &attribute(&name, "queue/max_sectors_kb"),
        REQUEST_BYTES >> 10,
    )?;
    // Before Linux 6.14, a scheduler gives a request another tag if a signal interrupts its send, and
    // the stream is lost. A change of the scheduler resets the number of requests.
    write(&attribute(&name, "queue/scheduler"), "none")?;
    write(&attribute(&name, "queue/nr_requests"), LEG_REQUESTS_COUNT)?;
    Ok(name)
}

/// If somebody has given the device a scheduler again, no send to its socket may wait. The large buffer
/// is not the default, because the kernel fills it from its reserves when memory is scarce.
pub(super) fn heed_scheduler(name: &str, socket: &UnixStream) -> io::Result<()> {
    let schedulers = read(&attribute(name, "queue/scheduler"))?;
    if schedulers.contains('[') && !schedulers.contains("[none]") {
        // Without CAP_NET_ADMIN, the machine's limit applies.
        setsockopt(socket, sockopt::SndBufForce, &LEG_BUFFER_BYTES)
            .or_else(|_| setsockopt(socket, sockopt::SndBuf, &LEG_BUFFER_BYTES))?;
    }
    Ok(())
}

pub(super) fn resize(owner: &Owner, name: &str, bytes: u64) -> io::Result<()> {
    let attributes = vec![index(name)?, backend(owner), number(ATTR_SIZE_BYTES, bytes)];
    call(CMD_RECONFIGURE, attributes).map(drop)
}

/// Fails all requests of the owner's devices. Each is free when md has closed it.
pub(super) fn disconnect_all(owner: &Owner) -> io::Result<()> {
    for device in devices("nbd")? {
        if read(&device.join("backend")).is_ok_and(|it| it == owner.tag) {
            let name = device.file_name().unwrap_or_default().to_string_lossy();
            call(CMD_DISCONNECT, vec![index(&name)?])?;
        }
    }
    Ok(())
}

fn index(name: &str) -> io::Result<DefaultNla> {
    let index: u32 = name
        .trim_start_matches("nbd")
        .parse()
        .map_err(io::Error::other)?;
    Ok(DefaultNla::new(ATTR_INDEX, index.to_ne_bytes().into()))
}

fn backend(owner: &Owner) -> DefaultNla {
    DefaultNla::new(ATTR_BACKEND_IDENTIFIER, format!("{}\0", owner.tag).into())
}

fn number(kind: u16, value: u64) -> DefaultNla {
    DefaultNla::new(kind, value.to_ne_bytes().into())
}

fn nested(kind: u16, inner: &DefaultNla) -> DefaultNla {
    let mut value = vec![0; inner.buffer_len()];
    inner.emit(&mut value);
    DefaultNla::new(kind | NLA_F_NESTED, value)
}

fn call(command: u8, attributes: Vec<DefaultNla>) -> io::Result<Vec<DefaultNla>> {
    let nlas = vec![GenlCtrlAttrs::FamilyName(Message::family_name().to_owned())];
    let family = ask(GenlMessage::from_payload(GenlCtrl {
        cmd: GenlCtrlCmd::GetFamily,
        nlas,
    }))?;
    let family = family
        .into_iter()
        .flat_map(|it| it.nlas)
        .find_map(|it| match it {
            GenlCtrlAttrs::FamilyId(id) => Some(id),
            _ => None,
        });
    let mut message = GenlMessage::from_payload(Message {
        command,
        attributes,
    });
    message.set_resolved_family_id(family.ok_or(io::ErrorKind::InvalidData)?);
    Ok(ask(message)?.map(|it| it.attributes).unwrap_or_default())
}

fn ask<F>(message: GenlMessage<F>) -> io::Result<Option<F>>
where
    F: GenlFamily + Emitable + ParseableParametrized<[u8], GenlHeader> + Debug,
{
    let mut message = NetlinkMessage::from(message);
    message.header.flags = NLM_F_REQUEST | NLM_F_ACK;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    let socket = Socket::new(NETLINK_GENERIC)?;
    socket.send_to(&bytes, &SocketAddr::new(0, 0), 0)?;
    // An answer with data comes before the acknowledgement, and only on success.
    let answer = NetlinkMessage::<GenlMessage<F>>::deserialize(&socket.recv_from_full()?.0);
    match answer.map_err(io::Error::other)?.payload {
        NetlinkPayload::InnerMessage(answer) => Ok(Some(answer.payload)),
        NetlinkPayload::Error(error) if error.code.is_some() => Err(io::Error::other(format!(
            "the NBD driver refuses: {}",
            error.to_io()
        ))),
        _ => Ok(None),
    }
}

impl GenlFamily for Message {
    fn family_name() -> &'static str {
        "nbd"
    }

    fn command(&self) -> u8 {
        self.command
    }

    fn version(&self) -> u8 {
        1
    }
}

impl Emitable for Message {
    fn buffer_len(&self) -> usize {
        self.attributes.as_slice().buffer_len()
    }

    fn emit(&self, buffer: &mut [u8]) {
        self.attributes.as_slice().emit(buffer);
    }
}

impl ParseableParametrized<[u8], GenlHeader> for Message {
    fn parse_with_param(buffer: &[u8], header: GenlHeader) -> Result<Self, DecodeError> {
        let attributes = NlasIterator::new(buffer).map(|it| DefaultNla::parse(&it?));
        Ok(Self {
            command: header.cmd,
            attributes: attributes.collect::<Result<_, _>>()?,
        })
    }
}
