//! TLS to pods: for a rule that names a server, checks a certificate or shows one, and how it ends.

use crate::{Stream, tls};
use pontoon_routes::steps;
use ring::digest::{SHA256, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, ReadBuf};
use tokio_rustls::TlsConnector;

pub(crate) struct PodTls {
    /// Equal settings have the same one, and share connections.
    pub(crate) id: u128,
    pub(crate) name: Option<ServerName<'static>>,
    sends_name: bool,
    verifier: Option<Arc<Verifier>>,
    certificate: Option<Arc<CertifiedKey>>,
}

/// The usual check. If there are `alt_names`, they take the place of the server's name.
#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    alt_names: Vec<ServerName<'static>>,
}

struct Abrupt<R>(R);

impl PodTls {
    pub(crate) fn new(given: &steps::PodTls) -> Result<Self, String> {
        let json = serde_json::to_vec(given).map_err(|error| error.to_string())?;
        let hash = digest(&SHA256, &json);
        let name = given.name.clone().map(ServerName::try_from);
        Ok(Self {
            id: (hash.as_ref().first_chunk().copied()).map_or(0, u128::from_be_bytes),
            name: name.transpose().map_err(|error| error.to_string())?,
            sends_name: given.sends_name,
            verifier: given
                .roots
                .as_deref()
                .map(|pem| verifier(pem, &given.alt_names))
                .transpose()?,
            certificate: given.certificate.as_ref().map(tls::read).transpose()?,
        })
    }

    /// Names the server, and checks nothing.
    pub(crate) fn naming(host: &str) -> Option<Self> {
        let mut given = steps::PodTls::default();
        (given.name, given.sends_name) = (Some(host.to_owned()), true);
        Self::new(&given).ok()
    }

    pub(crate) fn connector(&self, usual: &TlsConnector) -> TlsConnector {
        let mut config = ClientConfig::clone(usual.config());
        // A resumed session would skip the certificates of both sides.
        config.resumption = Resumption::disabled();
        config.enable_sni = self.sends_name;
        if let Some(verifier) = self.verifier.clone() {
            config.dangerous().set_certificate_verifier(verifier);
        }
        if let Some(certificate) = self.certificate.clone() {
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certificate));
        }
        TlsConnector::from(Arc::new(config))
    }
}

/// Many servers close without `close_notify`. That counts as the end, as it does without TLS.
pub(crate) fn with_abrupt_end(stream: impl Stream) -> impl Stream {
    let (reader, writer) = tokio::io::split(stream);
    tokio::io::join(Abrupt(reader), writer)
}

impl<R: AsyncRead + Unpin> AsyncRead for Abrupt<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.0).poll_read(cx, buffer) {
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Poll::Ready(Ok(()))
            }
            other => other,
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verify =
            |name: &ServerName<'_>| self.usual.verify_server_cert(leaf, chain, name, ocsp, now);
        match self.alt_names.split_first() {
            None => verify(name),
            Some((first, rest)) => verify(first)
                .or_else(|error| rest.iter().find_map(|name| verify(name).ok()).ok_or(error)),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

/// Whether a handshake failed at the check of the pod's certificate.
pub(crate) fn is_untrusted(error: &io::Error) -> bool {
    let cause = error
        .get_ref()
        .and_then(|it| it.downcast_ref::<rustls::Error>());
    matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
}

fn verifier(pem: &str, alt_names: &[String]) -> Result<Arc<Verifier>, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok),
    );
    let usual = WebPkiServerVerifier::builder_with_provider(roots.into(), tls::provider().into())
        .build()
        .map_err(|error| error.to_string())?;
    let alt_names: Result<Vec<_>, _> = alt_names
        .iter()
        .cloned()
        .map(ServerName::try_from)
        .collect();
    let alt_names = alt_names.map_err(|error| error.to_string())?;
    Ok(Arc::new(Verifier { usual, alt_names }))
}
