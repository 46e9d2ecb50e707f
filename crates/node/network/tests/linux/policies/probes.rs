//! Many attempts to connect at once, none of which blocks.

use crate::isolation::inside;
use pontoon_network::dataplane::Attached;
use pontoon_policy::Protocol;
use socket2::{Domain, Socket, Type};
use std::collections::BTreeSet;
use std::io::Read as _;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

pub const PORTS: [u16; 2] = [53, 81];

/// Not every kernel has SCTP sockets. So a probe is a bare header, known by its verification tag.
static SCTP_TAGS: AtomicU32 = AtomicU32::new(0);
static SCTP_ARRIVED: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

pub enum Probe {
    Tcp(Socket),
    Udp(UdpSocket),
    Sctp(u32),
}

fn socket(protocol: Protocol) -> Socket {
    let (kind, number) = match protocol {
        Protocol::Tcp => (Type::STREAM, 6),
        Protocol::Udp => (Type::DGRAM, 17),
        Protocol::Sctp => (Type::RAW, 132),
    };
    Socket::new(Domain::IPV4, kind, Some(number.into())).unwrap()
}

/// Takes probes on [`PORTS`].
pub fn serve(place: &Attached) {
    inside(place, || {
        for port in PORTS {
            let tcp = TcpListener::bind((place.ip, port)).unwrap();
            std::thread::spawn(move || tcp.incoming().for_each(drop));
            let udp = UdpSocket::bind((place.ip, port)).unwrap();
            std::thread::spawn(move || {
                while let Ok((_, peer)) = udp.recv_from(&mut [0]) {
                    let _ = udp.send_to(b"!", peer);
                }
            });
        }
        let mut sctp = socket(Protocol::Sctp);
        std::thread::spawn(move || {
            let mut packet = [0; 32];
            while sctp.read_exact(&mut packet).is_ok() {
                SCTP_ARRIVED
                    .lock()
                    .unwrap()
                    .insert(u32::from_be_bytes(packet[24..28].try_into().unwrap()));
            }
        });
    });
}

impl Probe {
    /// Sends from the network of the calling thread. A packet that the node drops can be an error at once.
    pub fn send(to: SocketAddr, protocol: Protocol, mark: u32) -> Self {
        let socket = socket(protocol);
        socket.set_nonblocking(true).unwrap();
        socket.set_mark(mark).unwrap();
        let _ = socket.connect(&to.into());
        match protocol {
            Protocol::Tcp => Self::Tcp(socket),
            Protocol::Udp => {
                let _ = socket.send(b"?");
                Self::Udp(socket.into())
            }
            Protocol::Sctp => {
                let tag = SCTP_TAGS.fetch_add(1, Ordering::Relaxed);
                let header = [9_999 << 16 | u32::from(to.port()), tag, 0].map(u32::to_be_bytes);
                let _ = socket.send(header.as_flattened());
                Self::Sctp(tag)
            }
        }
    }

    pub fn has_passed(&self) -> bool {
        match self {
            Self::Tcp(socket) => socket.peer_addr().is_ok(),
            Self::Udp(socket) => socket.peek(&mut [0]).is_ok(),
            Self::Sctp(tag) => SCTP_ARRIVED.lock().unwrap().contains(tag),
        }
    }
}
