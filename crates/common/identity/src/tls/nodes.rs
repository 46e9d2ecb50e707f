//! TLS between two nodes. Each shows its node certificate, which is a client's and has no address.
//! So the dialled node is verified as a client is, and then by its name.

use super::{Server, TlsError, client_with, provider};
use crate::Identity;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::server::{WebPkiClientVerifier, danger::ClientCertVerifier};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::sync::Arc;

/// The ALPN name of gRPC between nodes. Scrapers of the same port offer `h2`.
pub const NODE_PROTOCOL: &[u8] = b"pontoon-node";

#[derive(Debug)]
struct NamedNode {
    name: String,
    inner: Arc<dyn ClientCertVerifier>,
}

/// For one connection to `node`, with the certificate and the CAs of this node's `own` port.
///
/// # Errors
/// See [`TlsError`].
pub fn node_client(own: &Server, node: &str) -> Result<Arc<ClientConfig>, TlsError> {
    let inner = WebPkiClientVerifier::builder_with_provider(own.roots.store(), provider());
    let verifier = NamedNode {
        name: node.to_owned(),
        inner: inner.build().map_err(TlsError::NoRoots)?,
    };
    let presented = Some(own.presented.clone());
    client_with(Arc::new(verifier), presented, &[NODE_PROTOCOL], &own.world)
}

impl ServerCertVerifier for NamedNode {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.inner
            .verify_client_cert(end_entity, intermediates, now)?;
        match Identity::of_certificate(end_entity)
            .ok()
            .and_then(|it| it.node())
        {
            Some(node) if node.as_str() == self.name => Ok(ServerCertVerified::assertion()),
            _ => Err(CertificateError::NotValidForName.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
