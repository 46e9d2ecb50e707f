//! The sockets: UDP and TCP at one address, served by hickory.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use hickory_server::Server;
use socket2::{Socket, Type};
use tokio::net::{TcpListener, UdpSocket};

pub use crate::compat::server::DnsServer;
use crate::handler::{Dns, Handler};
use crate::limits::{BACKLOG_COUNT, SOCKET_RETRY_PAUSE, TCP_ANSWERS_COUNT, TCP_IDLE_TIMEOUT};

/// How often the server tries to find a port that is free for UDP and TCP, when the system chooses
/// the port.
const PORT_TRIES_COUNT: usize = 16;

/// The server could not be started.
#[derive(Debug, thiserror::Error)]
#[error("cannot serve DNS at {address}")]
pub struct ServeError {
    pub(crate) address: SocketAddr,
    #[source]
    pub(crate) source: io::Error,
}

/// Answers at one socket until it is dropped.
pub(crate) async fn serve(dns: Arc<Dns>, socket: Socket) {
    // Hickory gives a socket up after some errors, such as the one that `ss -K` leaves.
    loop {
        let mut server = Server::new(Handler(Arc::clone(&dns)));
        if register(&mut server, &socket).is_ok() {
            let _ = server.block_until_done().await;
        }
        tokio::time::sleep(SOCKET_RETRY_PAUSE).await;
    }
}

pub(crate) fn register(server: &mut Server<Handler>, socket: &Socket) -> io::Result<()> {
    let copy = socket.try_clone()?;
    copy.set_nonblocking(true)?;
    if copy.r#type()? == Type::DGRAM {
        server.register_socket(UdpSocket::from_std(copy.into())?);
    } else {
        let listener = TcpListener::from_std(copy.into())?;
        server.register_listener(listener, TCP_IDLE_TIMEOUT, TCP_ANSWERS_COUNT);
    }
    Ok(())
}

/// A socket for UDP and one for TCP, and the address that both have.
pub(crate) fn bind(address: SocketAddr) -> Result<(SocketAddr, [Socket; 2]), ServeError> {
    let both = || {
        let udp = std::net::UdpSocket::bind(address)?;
        let bound = udp.local_addr()?;
        let tcp = Socket::from(std::net::TcpListener::bind(bound)?);
        tcp.listen(BACKLOG_COUNT)?;
        io::Result::Ok((bound, [udp.into(), tcp]))
    };
    let mut result = both();
    for _ in 1..PORT_TRIES_COUNT {
        match &result {
            Err(error) if address.port() == 0 && error.kind() == io::ErrorKind::AddrInUse => {
                result = both();
            }
            _ => break,
        }
    }
    result.map_err(|source| ServeError { address, source })
}
