//! Certificates, and the start of a TLS connection.

use crate::limits::BUFFER_BYTES;
use pontoon_routes::Certificate;
use ring::digest::{SHA256, digest};
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{Ticketer, sign::any_supported_type};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _};
use rustls::server::{Accepted, Acceptor, ClientHello, ParsedCertificate};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ServerConfig};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The protocol of TLS-ALPN-01 (RFC 8737).
pub(crate) const ACME: &[u8] = b"acme-tls/1";

pub(crate) struct Configs {
    /// It has the self-signed certificate.
    server: Arc<ServerConfig>,
    /// For HTTP/1.1 and for HTTP/2.
    to_pods: [TlsConnector; 2],
}

impl Configs {
    pub(crate) fn new(to_pods: &ClientConfig) -> io::Result<Self> {
        let fallback = self_signed("pontoon-gateway.invalid", None).map_err(io::Error::other)?;
        let mut server = ServerConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(fallback)));
        server.alpn_protocols = ["h2", "http/1.1", "http/1.0"].map(Vec::from).into();
        server.ticketer = Ticketer::new().map_err(io::Error::other)?;
        let to_pods = ["http/1.1", "h2"].map(|protocol| {
            let mut config = to_pods.clone();
            config.alpn_protocols = vec![protocol.into()];
            TlsConnector::from(Arc::new(config))
        });
        Ok(Self {
            server: Arc::new(server),
            to_pods,
        })
    }

    pub(crate) fn to_pods(&self, http2: bool) -> &TlsConnector {
        &self.to_pods[usize::from(http2)]
    }

    pub(crate) fn serving(&self, certificate: Option<&Arc<CertifiedKey>>) -> Arc<ServerConfig> {
        let mut config = Arc::clone(&self.server);
        if let Some(certificate) = certificate {
            Arc::make_mut(&mut config).cert_resolver =
                Arc::new(SingleCertAndKey::from(Arc::clone(certificate)));
        }
        config
    }

    pub(crate) fn proving(&self, certificate: &Arc<CertifiedKey>) -> Arc<ServerConfig> {
        let mut config = self.serving(Some(certificate));
        Arc::make_mut(&mut config).alpn_protocols = vec![ACME.into()];
        config
    }
}

pub(crate) fn read(certificate: &Certificate) -> Result<Arc<CertifiedKey>, String> {
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(certificate.chain.as_bytes()).collect();
    let chain = chain
        .ok()
        .filter(|chain| !chain.is_empty())
        .ok_or("the certificate is not PEM")?;
    let key = PrivateKeyDer::from_pem_slice(certificate.key.as_bytes())
        .map_err(|_| "the key is not unencrypted PEM")?;
    match CertifiedKey::from_der(chain, key, &provider()) {
        Ok(certified) => Ok(Arc::new(certified)),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err("the certificate does not fit its key".to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// With a key authorization, it is the certificate of TLS-ALPN-01.
pub(crate) fn self_signed(
    host: &str,
    authorization: Option<&str>,
) -> Result<Arc<CertifiedKey>, String> {
    let make = || -> Result<_, Box<dyn std::error::Error>> {
        let mut params = rcgen::CertificateParams::new([host.to_owned()])?;
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, "Pontoon gateway, self-signed");
        params.custom_extensions.extend(authorization.map(|text| {
            rcgen::CustomExtension::new_acme_identifier(digest(&SHA256, text.as_bytes()).as_ref())
        }));
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let chain = vec![params.self_signed(&key)?.der().clone()];
        let key = any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;
        Ok(Arc::new(CertifiedKey::new(chain, key)))
    };
    make().map_err(|error| error.to_string())
}

/// The first certificate that the client can use and that has its name, or else the nearest.
pub(crate) fn choose<'a>(
    certificates: impl Iterator<Item = &'a Arc<CertifiedKey>>,
    hello: &ClientHello<'_>,
) -> Option<&'a Arc<CertifiedKey>> {
    let name = hello
        .server_name()
        .and_then(|name| ServerName::try_from(name).ok());
    let has_name = |certificate: &CertifiedKey| {
        let leaf = ParsedCertificate::try_from(certificate.cert.first()?).ok()?;
        rustls::client::verify_server_name(&leaf, name.as_ref()?).ok()
    };
    certificates.min_by_key(|certificate| {
        let scheme = certificate.key.choose_scheme(hello.signature_schemes());
        (scheme.is_none(), has_name(certificate).is_none())
    })
}

/// Reads the ClientHello. Also returns all bytes that were read, for a pod that does TLS itself.
pub(crate) async fn hello(stream: &mut TcpStream) -> io::Result<(Accepted, Vec<u8>)> {
    let (mut acceptor, mut read) = (Acceptor::default(), Vec::with_capacity(2048));
    while read.len() < BUFFER_BYTES {
        let known = read.len();
        // The acceptor takes at least this much between two calls of `accept`.
        if (&mut *stream).take(2048).read_buf(&mut read).await? == 0 {
            break;
        }
        let mut fresh = &read[known..];
        while !fresh.is_empty() && acceptor.read_tls(&mut fresh)? > 0 {}
        match acceptor.accept() {
            Ok(Some(accepted)) => return Ok((accepted, read)),
            Ok(None) => {}
            Err((_, mut alert)) => {
                let mut bytes = Vec::new();
                alert.write_all(&mut bytes)?;
                stream.write_all(&bytes).await?;
                break;
            }
        }
    }
    Err(io::ErrorKind::InvalidData.into())
}

#[expect(deprecated, reason = "ring has no post-quantum key exchange")]
pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
