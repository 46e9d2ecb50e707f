//! A name server inside the caller's process. Nodes use [`crate::process`].

use crate::handler::{Dns, Handler};
use crate::server::{ServeError, bind, register};
use futures::future::BoxFuture;
use hickory_server::Server;
use std::net::SocketAddr;
use std::sync::Arc;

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
