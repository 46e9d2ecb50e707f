//! TLS to a program in a pod whose certificate nobody vouches for: kubelet does not verify it either, since a probe asks
//! whether the program answers, not who it is.

use super::ProbeError;
use rustls::pki_types::ServerName;
use std::net::IpAddr;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(super) async fn connect(
    stream: TcpStream,
    ip: IpAddr,
) -> Result<TlsStream<TcpStream>, ProbeError> {
    TlsConnector::from(pontoon_identity::unverified::client())
        .connect(ServerName::from(ip), stream)
        .await
        .map_err(ProbeError::Tls)
}
