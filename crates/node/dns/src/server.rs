//! The sockets: UDP and TCP at one address, served by hickory.

use futures::future::BoxFuture;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use hickory_server::Server;
use socket2::{Socket, Type};
use tokio::net::{TcpListener, UdpSocket};

use crate::handler::{Dns, Handler};
use crate::limits::{BACKLOG_COUNT, SOCKET_RETRY_PAUSE, TCP_ANSWERS_COUNT, TCP_IDLE_TIMEOUT};

/// How often the server tries to find a port that is free for UDP and TCP, when the system chooses
/// the port.
const PORT_TRIES_COUNT: usize = 16;

/// A running name server. Dropping it closes its sockets.
pub struct DnsServer {
    server: Server<Handler>,
    address: SocketAddr,
}

impl std::fmt::Debug for DnsServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DnsServer")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

/// The server could not be started.
#[derive(Debug, thiserror::Error)]
#[error("cannot serve DNS at {address}")]
pub struct ServeError {
    address: SocketAddr,
    #[source]
    source: io::Error,
}

impl DnsServer {
    /// Serves `dns` at `address` over UDP and TCP. Port 0 takes a free one.
    ///
    /// # Errors
    /// [`ServeError`] when the address cannot be bound.
    pub async fn start(dns: Arc<Dns>, address: SocketAddr) -> Result<Self, ServeError> {
        Self::start_boxed(dns, address).await
    }

    /// Boxed, so that the server is compiled in this crate, for speed (ADR 24).
    #[inline(never)]
    fn start_boxed(
        dns: Arc<Dns>,
        address: SocketAddr,
    ) -> BoxFuture<'static, Result<Self, ServeError>> {
        Box::pin(async move { Self::listen(dns, address) })
    }

    fn listen(dns: Arc<Dns>, address: SocketAddr) -> Result<Self, ServeError> {
        let (address, sockets) = bind(address)?;
        let mut server = Server::new(Handler(dns));
        for socket in &sockets {
            register(&mut server, socket).map_err(|source| ServeError { address, source })?;
        }
        Ok(Self { server, address })
    }

    /// Where it serves.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Stops taking queries and waits until the sockets are closed.
    pub async fn shutdown(mut self) {
        if let Err(error) = self.server.shutdown_gracefully().await {
            tracing::warn!(%error, "the name server did not end in order");
        }
    }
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

fn register(server: &mut Server<Handler>, socket: &Socket) -> io::Result<()> {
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
