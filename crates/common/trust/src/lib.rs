//! Which certificates of outside services are trusted: registries, identity providers, ACME
//! authorities and webhooks. The cluster's own certificates are a matter of `pontoon-identity`.
//!
//! Certificates are verified as on the web, with one addition that Go and OpenSSL make too: a
//! server may present one of the trusted certificates itself. Many have a single one from
//! `openssl req -x509`, which is marked as an authority. Its names and its validity still count.

#[doc(hidden)]
pub mod internal;
mod provider;

use provider::provider;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    WantsClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};
use std::sync::Arc;

/// The certificates that vouch for servers.
#[derive(Clone, Debug)]
pub struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    accepts_all: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

// The algorithms are constants, so a panic leaves nothing half written.
impl std::panic::UnwindSafe for Trust {}
impl std::panic::RefUnwindSafe for Trust {}

/// A text that should hold certificates has none that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it has no certificate in PEM")]
#[non_exhaustive]
pub struct NoCertificate;

impl Trust {
    /// The authorities that this machine has at this moment. Each call reads their files.
    #[must_use]
    pub fn system() -> Self {
        Self::of(rustls_native_certs::load_native_certs().certs)
    }

    /// Only the certificates of a bundle in PEM. Like Go, it skips the parts that it cannot read.
    ///
    /// # Errors
    /// [`NoCertificate`].
    pub fn from_pem(pem: &[u8]) -> Result<Self, NoCertificate> {
        let trust = Self::of(CertificateDer::pem_slice_iter(pem).flatten().collect());
        if trust.roots.is_empty() {
            return Err(NoCertificate);
        }
        Ok(trust)
    }

    /// Accepts every certificate. It is for settings that switch verification off.
    #[must_use]
    pub fn unverified() -> Self {
        Self {
            accepts_all: true,
            ..Self::of(Vec::new())
        }
    }

    /// Accepts what either of the two accepts.
    #[must_use]
    pub fn or(mut self, other: Self) -> Self {
        self.certificates.extend(other.certificates);
        self.roots.extend(other.roots.roots);
        self.accepts_all |= other.accepts_all;
        self
    }

    /// TLS 1.2 and 1.3 with this trust. The caller adds its own certificate, or none.
    #[must_use]
    pub fn tls(self) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .expect("ring has cipher suites for the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self))
    }

    fn of(certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        Self {
            certificates,
            roots,
            accepts_all: false,
            algorithms: provider().signature_verification_algorithms,
        }
    }
}

/// Offers HTTP/2 and HTTP/1.1. An HTTP client adds no protocols to a configuration that it is given.
#[must_use]
pub fn offering_http(mut config: ClientConfig) -> ClientConfig {
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_all {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(own)?;
        let all = self.algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, chain, now, all) {
            // The time of validity is checked first, and has errors of its own.
            Err(Error::InvalidCertificate(
                CertificateError::Other(_) | CertificateError::UnknownIssuer,
            )) if self.certificates.iter().any(|known| known == own) => {}
            // The library has only this name for it. The cure is the one for an unknown issuer.
            Err(Error::InvalidCertificate(CertificateError::Other(error)))
                if format!("{error:?}").contains("CaUsedAsEndEntity") =>
            {
                return Err(CertificateError::UnknownIssuer.into());
            }
            verdict => verdict?,
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests;
