//! What the proxy shows and demands at its own end: an authority of its own, kept in a directory,
//! and a kubeconfig made with it.
//!
//! Who has the kubeconfig (its owner alone can read it) gets in; no other user of the machine does.

use crate::ProxyError;
use crate::limits::CERTIFICATES_PERIOD;
use pontoon_identity::authority::ClusterAuthority;
use pontoon_identity::tls::{self, ClientCertificate};
use pontoon_identity::{Authorities, Kubeconfig, Presented, Roots, ServerNames};
use pontoon_world::World;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The user of the kubeconfig. Servers know the proxy's own user; this one is known here only.
const USER: &str = "proxy";

/// The proxy's own authority, the certificate it shows, and the kubeconfig that fits both.
#[derive(Debug)]
pub(crate) struct LocalIdentity {
    authority: ClusterAuthority,
    presented: Arc<Presented>,
    kubeconfig: PathBuf,
    address: SocketAddr,
    world: World,
}

fn names() -> ServerNames {
    ServerNames::of_cluster("cluster.local")
}

impl LocalIdentity {
    /// Reads the authority from `directory`, or makes one, and writes the kubeconfig beside it.
    pub(crate) fn open(
        directory: &Path,
        address: SocketAddr,
        world: World,
    ) -> Result<Self, ProxyError> {
        let authority = Authorities::open(&directory.join("pki"), &world)?.cluster;
        let presented = Presented::new(&authority.server(&names(), world.now())?)?;
        let identity = Self {
            authority,
            presented,
            kubeconfig: directory.join("kubeconfig"),
            address,
            world,
        };
        identity.write()?;
        Ok(identity)
    }

    pub(crate) fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    fn write(&self) -> Result<(), ProxyError> {
        let credentials = self.authority.administrator(self.world.now())?;
        let server = format!("https://{}", self.address);
        let trusted = self.authority.certificate_pem();
        Ok(Kubeconfig::write(
            &self.kubeconfig,
            &server,
            &[],
            trusted,
            USER,
            &credentials,
        )?)
    }

    /// The server's side of TLS: without a certificate of this authority there is no connection.
    pub(crate) fn tls(&self) -> Result<tls::Server, ProxyError> {
        let roots = Roots::new([self.authority.certificate()])?;
        let presented = Arc::clone(&self.presented);
        let demand = ClientCertificate::Required;
        Ok(tls::server(
            presented,
            &roots,
            demand,
            tls::API_PROTOCOLS,
            &self.world,
        )?)
    }

    /// Makes certificates anew before they end, until `stop`.
    pub(crate) async fn renew(&self, stop: &CancellationToken) {
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(CERTIFICATES_PERIOD) => {}
            }
            if !self.presented.validity().needs_rotation(self.world.now()) {
                continue;
            }
            let made = self.authority.server(&names(), self.world.now());
            let replaced = made
                .map_err(ProxyError::from)
                .and_then(|made| Ok(self.presented.replace(&made)?))
                .and_then(|()| self.write());
            if let Err(error) = replaced {
                tracing::error!(%error, "the proxy's certificates cannot be renewed");
            }
        }
    }
}
