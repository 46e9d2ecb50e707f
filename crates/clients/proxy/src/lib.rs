//! A local endpoint of the cluster that continues to work when a server fails.
//!
//! kubectl knows one server, sends a request once, and ends a watch with its connection. The proxy
//! knows every server. It asks another one when a server fails or hangs. It gives each write an id,
//! so that the cluster does it once. It continues watches at another server where they stopped.
//!
//! The proxy does not interpret objects and does not decide who may do what. For the cluster, it is
//! the user of the kubeconfig with which it was started. It keeps no state except health and
//! connections.
//!
//! Invariants:
//! - it listens on the loopback interface, and accepts only certificates of its own authority;
//! - a write is repeated only under its first id;
//! - a watch delivers every event once and in order, or ends.

mod body;
mod compat;
mod forward;
mod limits;
mod listen;
mod local_identity;
mod request;
mod resume;
mod servers;
mod watch;

use forward::Forwarder;
use local_identity::LocalIdentity;
use pontoon_client::{Client, Transport};
use pontoon_identity::authority::{IssueError, OpenError};
use pontoon_identity::tls::TlsError;
use pontoon_identity::{FileError, kubeconfig::Profile};
use pontoon_world::World;
use servers::Servers;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// Why a proxy cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProxyError {
    /// The address is not this machine's own.
    #[error(
        "{0} is not a loopback address: the proxy serves this machine alone, use 127.0.0.1:PORT"
    )]
    NotLoopback(SocketAddr),
    /// The address cannot be had.
    #[error("cannot listen on {address}")]
    Listen {
        /// Where.
        address: SocketAddr,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
    /// The kubeconfig names no server that can be dialled.
    #[error("{0:?} is not a server: use https://HOST:PORT")]
    NoServer(String),
    /// The kubeconfig is the one that this proxy wrote.
    #[error(
        "{0} is this proxy's own address: start it with the cluster's kubeconfig, not with its own"
    )]
    Itself(SocketAddr),
    /// Its own authority cannot be opened.
    #[error(transparent)]
    Authority(#[from] OpenError),
    /// Its own certificates cannot be made.
    #[error(transparent)]
    Issue(#[from] IssueError),
    /// Certificates do not fit.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The kubeconfig cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The cluster cannot be asked who its servers are.
    #[error(transparent)]
    Client(#[from] pontoon_client::transport::ConfigError),
}

/// A proxy that listens.
#[derive(Debug)]
pub struct Proxy {
    listener: TcpListener,
    address: SocketAddr,
    identity: LocalIdentity,
    forwarder: Arc<Forwarder>,
    upstream: Profile,
    agent: String,
    stop: CancellationToken,
}

impl Proxy {
    /// Listens at `address` for the cluster of `upstream`, and writes `directory/kubeconfig`.
    /// Nobody is asked yet.
    ///
    /// # Errors
    /// See [`ProxyError`].
    pub async fn bind(
        upstream: &Profile,
        address: SocketAddr,
        directory: &Path,
        agent: &str,
    ) -> Result<Self, ProxyError> {
        if !address.ip().is_loopback() {
            return Err(ProxyError::NotLoopback(address));
        }
        let world = World::real();
        let servers = Servers::new(upstream)?;
        if servers.authorities().contains(&address.to_string()) {
            return Err(ProxyError::Itself(address));
        }
        let failed = |source| ProxyError::Listen { address, source };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let identity = LocalIdentity::open(directory, address, world.clone())?;
        let stop = CancellationToken::new();
        let forwarder = Forwarder::new(servers, world, stop.clone());
        Ok(Self {
            listener,
            address,
            identity,
            forwarder: Arc::new(forwarder),
            upstream: upstream.clone(),
            agent: agent.to_owned(),
            stop,
        })
    }

    /// Where it listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// What kubectl is to use.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.identity.kubeconfig().to_owned()
    }

    /// The servers it knows, as `HOST:PORT`.
    #[must_use]
    pub fn servers(&self) -> Vec<String> {
        self.forwarder.servers.authorities()
    }

    /// Serves until `asked` is done, then lets requests that run finish. `read` gives the cluster's
    /// kubeconfig as it is now, now and then: its certificate is renewed before it expires.
    ///
    /// # Errors
    /// [`ProxyError`] when its certificates do not fit.
    pub async fn run(
        self,
        read: impl Fn() -> Option<Profile>,
        asked: impl Future<Output = ()>,
    ) -> Result<(), ProxyError> {
        let tls = self.identity.tls()?;
        let client = asking(&self.upstream, &self.agent, &self.forwarder.servers)?;
        let known = (self.upstream, client);
        let stop = self.stop.clone();
        let forwarder = &self.forwarder;
        tokio::join!(
            async {
                asked.await;
                stop.cancel();
            },
            listen::serve(self.listener, tls, Arc::clone(forwarder), &stop),
            forwarder.servers.watch_health(&stop),
            learn(known, read, &self.agent, &forwarder.servers, &stop),
            self.identity.renew(&stop),
        );
        Ok(())
    }
}

/// A client that asks the cluster about itself.
fn asking(upstream: &Profile, agent: &str, servers: &Servers) -> Result<Client, ProxyError> {
    let transport = Transport::from_profile(upstream, servers.sign_in(), agent)?;
    Ok(Client::new(&transport).with_deadline(limits::LEARN_PERIOD))
}

/// Takes another kubeconfig of the same cluster.
async fn renewed(now: &Profile, agent: &str, servers: &Servers) -> Result<Client, ProxyError> {
    servers.renew(now).await?;
    asking(now, agent, servers)
}

/// Asks the cluster who its servers are, now and then, and looks whether its kubeconfig has
/// changed.
async fn learn(
    (mut upstream, mut client): (Profile, Client),
    read: impl Fn() -> Option<Profile>,
    agent: &str,
    servers: &Servers,
    stop: &CancellationToken,
) {
    loop {
        if let Some(now) = read().filter(|now| *now != upstream) {
            match renewed(&now, agent, servers).await {
                Ok(another) => {
                    tracing::info!(
                        "the kubeconfig has changed: its certificate is used from now on"
                    );
                    client = another;
                }
                Err(error) => {
                    tracing::warn!(%error, "the kubeconfig has changed and cannot be used")
                }
            }
            upstream = now;
        }
        let asked = tokio::select! {
            () = stop.cancelled() => return,
            asked = client.status() => asked,
        };
        match asked {
            Ok(status) => {
                let urls: Vec<String> = status
                    .members
                    .into_iter()
                    .map(|member| member.api)
                    .collect();
                servers.learn(&urls);
            }
            Err(error) => tracing::debug!(%error, "the cluster does not say who its servers are"),
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(limits::LEARN_PERIOD) => {}
        }
    }
}
