//! Forms that released programs call.

use crate::{Proxy, ProxyError};
use pontoon_identity::{Kubeconfig, kubeconfig::Profile, tls::TlsError};
use std::{net::SocketAddr, path::Path};

impl Proxy {
    /// [`Proxy::bind`] for a [`Kubeconfig`].
    ///
    /// # Errors
    /// See [`ProxyError`].
    #[deprecated(note = "use `Proxy::bind`")]
    pub async fn start(
        upstream: &Kubeconfig,
        address: SocketAddr,
        directory: &Path,
        agent: &str,
    ) -> Result<Self, ProxyError> {
        let none = || TlsError::Root(rustls::Error::General("there is none".to_owned()));
        let upstream = profile(upstream.clone()).ok_or_else(none)?;
        Self::bind(&upstream, address, directory, agent).await
    }

    /// [`Proxy::run`] for a [`Kubeconfig`].
    ///
    /// # Errors
    /// See [`ProxyError`].
    #[deprecated(note = "use `Proxy::run`")]
    pub async fn serve(
        self,
        read: impl Fn() -> Option<Kubeconfig>,
        asked: impl Future<Output = ()>,
    ) -> Result<(), ProxyError> {
        Box::pin(self.run(move || read().and_then(profile), asked)).await
    }
}

/// Without authorities a `Kubeconfig` trusts nobody, but a profile would trust the system's.
fn profile(kubeconfig: Kubeconfig) -> Option<Profile> {
    (!kubeconfig.authorities.is_empty()).then(|| kubeconfig.into())
}
