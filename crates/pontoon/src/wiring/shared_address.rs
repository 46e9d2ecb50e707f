//! The address that the servers share. One server that is ready and reaches a majority has it.

use super::{ControlPlane, health};
use crate::limits::{SHARED_CHECK_PERIOD, SHARED_GRACE, SHARED_RANKS, WAIT_PAUSE};
use anyhow::{Context as _, anyhow};
use nix::sys::socket::{setsockopt, sockopt};
use pontoon_network::floating::{Announcer, Claims, Tenure};
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::Replica as _;
use pontoon_telemetry::health::Probe;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Instant;
use tokio::net::TcpSocket;
use tokio_util::sync::CancellationToken;

/// An address that this machine can hold.
pub(crate) struct SharedAddress {
    address: SocketAddr,
    announcer: Arc<Announcer>,
    /// `None` when the API's own listener has every address.
    listener: Option<TcpListener>,
    leave: CancellationToken,
}

impl SharedAddress {
    /// Checks the address and listens on it, at the port of `api`.
    pub(crate) fn open(ip: IpAddr, api: &TcpListener) -> anyhow::Result<Self> {
        let announcer = Arc::new(Announcer::new(Tenure::Process, None));
        announcer.check(ip).map_err(|error| match error.kind() {
            io::ErrorKind::Other => anyhow!("--shared-address {ip}: {error}; choose an unused address of the servers' network"),
            _ => anyhow!("--shared-address {ip}: {error}; the server needs CAP_NET_ADMIN and CAP_NET_RAW (docs/concepts/servers.md)"),
        })?;
        let own = api.local_addr()?;
        let address = SocketAddr::new(ip, own.port());
        let has_family = own.is_ipv4() == ip.is_ipv4()
            || nix::sys::socket::getsockopt(api, sockopt::Ipv6V6Only) == Ok(false);
        let listener = (!own.ip().is_unspecified() || !has_family)
            .then(|| listen(address))
            .transpose();
        let listener = listener
            .with_context(|| format!("--shared-address: {address} cannot be listened on"))?;
        Ok(Self {
            address,
            announcer,
            listener,
            leave: CancellationToken::new(),
        })
    }

    /// The URL for clients. Waits a moment for a server to take the address.
    pub(super) async fn url(&self) -> String {
        let began = Instant::now();
        while !self.announcer.is_served(self.address.ip()) && began.elapsed() < SHARED_GRACE {
            tokio::time::sleep(WAIT_PAUSE).await;
        }
        format!("https://{}", self.address)
    }
}

impl Drop for SharedAddress {
    fn drop(&mut self) {
        self.leave.cancel();
    }
}

impl ControlPlane {
    /// Serves the API at the shared address, and claims the address while this server is healthy.
    pub(crate) fn share(&mut self, mut shared: SharedAddress) -> anyhow::Result<()> {
        if let Some(listener) = shared.listener.take() {
            self.serve(listener)?;
        }
        let (announcer, ip, leave) = (
            shared.announcer.clone(),
            shared.address.ip(),
            shared.leave.clone(),
        );
        let (consensus, health) = (
            self.consensus.clone(),
            health(&self.consensus, self.member()),
        );
        let rank = u32::try_from(self.member() % SHARED_RANKS)?;
        let store = consensus.clone();
        let claim = move |rank| {
            // The address is the original's. A rank follows a read, so a new server knows this by then.
            if is_trial(&store.view()) {
                return true;
            }
            let claimed = announcer.claim(Claims::from([(ip, rank)]));
            claimed
                .inspect_err(
                    |error| tracing::warn!(%error, "the shared address cannot be announced"),
                )
                .is_ok()
        };
        self.tasks.spawn(async move {
            let follow = async {
                let (mut healthy, mut claimed) = (None, None);
                loop {
                    let read = tokio::time::timeout(SHARED_GRACE / 2, consensus.read()).await;
                    if read.is_ok_and(|view| view.is_ok())
                        && health.report(Probe::Ready, &[], false).healthy
                    {
                        healthy = Some(Instant::now());
                    }
                    let wanted = healthy.is_some_and(|at| at.elapsed() < SHARED_GRACE);
                    if claimed != Some(wanted) {
                        claimed = claim(wanted.then_some(rank)).then_some(wanted);
                    }
                    tokio::time::sleep(SHARED_CHECK_PERIOD).await;
                }
            };
            let _: Option<()> = leave.run_until_cancelled(follow).await;
            claim(None);
        });
        self.shared = Some(shared);
        Ok(())
    }
}

/// Listens on an address that the machine does not have yet.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    setsockopt(&socket, sockopt::IpFreebind, &true)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket
        .listen(nix::libc::SOMAXCONN.cast_unsigned())?
        .into_std()
}
