//! TLS configurations: 1.3 only, ring, and certificates that can be replaced while
//! connections live.

use crate::roots::Guard;
use crate::{CertificateSummary, Credentials, Pin, Port, Refusal, Revocations, Validity};
use arc_swap::ArcSwap;
use pontoon_world::World;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore,
    ServerConfig, SignatureScheme,
    client::{
        ResolvesClientCert, Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{CryptoProvider, ring},
    server::{
        ClientHello, NoServerSessionStorage, ParsedCertificate, ResolvesServerCert,
        WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::CertifiedKey,
    time_provider::TimeProvider,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::{
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

pub use crate::roots::Roots;

pub(crate) mod nodes;

/// What an API server speaks: gRPC and REST over HTTP/2, REST over HTTP/1.1.
pub const API_PROTOCOLS: &[&[u8]] = &[b"h2", b"http/1.1"];

/// What only gRPC speaks.
pub const GRPC_PROTOCOLS: &[&[u8]] = &[b"h2"];

/// Why a configuration could not be made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A certificate to trust is not an authority's.
    #[error("a certificate to trust is not usable as one")]
    Root(#[source] rustls::Error),
    /// The key is of a kind that ring does not know, or not the certificate's.
    #[error("the private key does not belong to the certificate")]
    Key(#[source] rustls::Error),
    /// There is nothing to trust.
    #[error("there is no certificate to trust")]
    NoRoots(#[source] rustls::server::VerifierBuilderError),
    /// rustls refuses the combination.
    #[error("cannot configure TLS")]
    Configuration(#[source] rustls::Error),
}

/// Whether a server insists on a client's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientCertificate {
    /// One that is shown must be good; who shows none is told 401 in HTTP.
    Optional,
    /// Without a good one there is no connection.
    Required,
}

/// The certificate that one side shows. Replacing it touches no connection: those that are
/// begin after that show the other one.
#[derive(Debug)]
pub struct Presented {
    current: ArcSwap<(Arc<CertifiedKey>, Validity)>,
}

impl Presented {
    /// Shows `credentials`, until they are replaced.
    ///
    /// # Errors
    /// [`TlsError::Key`].
    pub fn new(credentials: &Credentials) -> Result<Arc<Self>, TlsError> {
        Ok(Arc::new(Self {
            current: ArcSwap::from_pointee(certified(credentials)?),
        }))
    }

    /// Shows `credentials` on connections that begin from here on. After an error the old ones
    /// stay.
    ///
    /// # Errors
    /// [`TlsError::Key`].
    pub fn replace(&self, credentials: &Credentials) -> Result<(), TlsError> {
        self.current.store(Arc::new(certified(credentials)?));
        Ok(())
    }

    /// When the shown certificate is valid: ask it whether to replace it.
    #[must_use]
    pub fn validity(&self) -> Validity {
        self.current.load().1
    }

    /// What the shown certificate says.
    #[must_use]
    pub fn summary(&self) -> Option<CertificateSummary> {
        CertificateSummary::of(self.certified_key().cert.first()?).ok()
    }

    fn certified_key(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.current.load().0)
    }
}

impl ResolvesServerCert for Presented {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.certified_key())
    }
}

impl ResolvesClientCert for Presented {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.certified_key())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// The server's side: shows `presented`, and trusts clients whose certificate comes from `roots`
/// and is not among what was revoked.
///
/// # Errors
/// See [`TlsError`].
pub fn server(
    presented: Arc<Presented>,
    roots: &Roots,
    demand: ClientCertificate,
    protocols: &[&[u8]],
    world: &World,
) -> Result<Server, TlsError> {
    let server = Server {
        presented,
        roots: roots.clone(),
        demand,
        protocols: protocols.iter().map(|name| name.to_vec()).collect(),
        revocations: Revocations::default(),
        world: world.clone(),
    };
    // What cannot be configured is told here and not at the first connection.
    server.configured(Arc::default())?;
    Ok(server)
}

/// The server's side of TLS. A clone shares everything.
#[derive(Debug, Clone)]
pub struct Server {
    presented: Arc<Presented>,
    roots: Roots,
    demand: ClientCertificate,
    protocols: Vec<Vec<u8>>,
    revocations: Revocations,
    world: World,
}

impl Server {
    /// Refuses what is revoked there, at each handshake.
    #[must_use]
    pub fn refusing(mut self, revocations: Revocations) -> Self {
        self.revocations = revocations;
        self
    }

    /// For a connection that this side dials and verifies by the same authorities.
    #[must_use]
    pub fn guard(&self) -> Guard {
        self.roots.guard(&self.world)
    }

    /// For one connection.
    #[must_use]
    pub fn handshake(&self) -> Handshake {
        let (guard, shown) = (self.guard(), Arc::default());
        let config = self
            .configured(Arc::clone(&shown))
            .expect("the same was configured when this was made");
        Handshake {
            config,
            guard,
            shown,
            world: self.world.clone(),
        }
    }

    fn configured(
        &self,
        shown: Arc<OnceLock<CertificateSummary>>,
    ) -> Result<Arc<ServerConfig>, TlsError> {
        let inner = WebPkiClientVerifier::builder_with_provider(self.roots.store(), provider());
        let inner = match self.demand {
            ClientCertificate::Optional => inner.allow_unauthenticated(),
            ClientCertificate::Required => inner,
        };
        let verifier = Verifier {
            inner: inner.build().map_err(TlsError::NoRoots)?,
            revocations: self.revocations.clone(),
            shown,
        };
        let mut config = ServerConfig::builder_with_details(provider(), time(&self.world))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(TlsError::Configuration)?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(Arc::clone(&self.presented) as Arc<dyn ResolvesServerCert>);
        config.alpn_protocols.clone_from(&self.protocols);
        // A resumed session would carry an identity on past its certificate's end.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }
}

/// The server's side of one handshake.
#[derive(Debug)]
pub struct Handshake {
    /// What to accept it with; good for this one.
    pub config: Arc<ServerConfig>,
    /// Ends the connection when its authority is withdrawn.
    pub guard: Guard,
    shown: Arc<OnceLock<CertificateSummary>>,
    world: World,
}

impl Handshake {
    /// What the other side's certificate says, whether or not it was good.
    #[must_use]
    pub fn shown(&self) -> Option<&CertificateSummary> {
        self.shown.get()
    }

    /// Why it came to nothing.
    #[must_use]
    pub fn refusal(&self, error: &io::Error, port: Port) -> Refusal {
        Refusal::answering(error, self.shown(), port, self.world.now())
    }
}

/// Verifies a client's certificate, remembers what it says also when it is refused, and refuses
/// what was revoked.
#[derive(Debug)]
struct Verifier {
    inner: Arc<dyn ClientCertVerifier>,
    revocations: Revocations,
    shown: Arc<OnceLock<CertificateSummary>>,
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.inner.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    /// None are named: a client whose certificate is of another authority would show none, and be
    /// told less.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let summary =
            CertificateSummary::of(end_entity).map_err(|_| CertificateError::BadEncoding)?;
        let summary = self.shown.get_or_init(|| summary);
        let verified = self
            .inner
            .verify_client_cert(end_entity, intermediates, now);
        // A machine may be replaced while it is off for longer than its certificate lasts.
        let has_expired = matches!(
            verified,
            Err(rustls::Error::InvalidCertificate(
                CertificateError::Expired | CertificateError::ExpiredContext { .. }
            ))
        );
        // A join that a wrong clock has dated is no reason to end pods.
        let latest = now.as_secs() + crate::lifetime::BACKDATE.as_secs();
        if (verified.is_ok() || has_expired)
            && self.revocations.is_replaced(summary)
            && !self.revocations.is_dated_after(summary, latest)
        {
            // Its alert is `access_denied`, by which the machine learns that its pods must end.
            return Err(CertificateError::ApplicationVerificationFailure.into());
        }
        let verified = verified?;
        if self.revocations.has(summary) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// The client's side: trusts servers whose certificate comes from `roots` and has the dialled
/// name, and shows `presented`, if any.
///
/// # Errors
/// See [`TlsError`].
pub fn client(
    roots: &Roots,
    presented: Option<Arc<Presented>>,
    protocols: &[&[u8]],
    world: &World,
) -> Result<Arc<ClientConfig>, TlsError> {
    let verifier = Arc::new(Anchor::Roots(roots.clone()));
    client_with(verifier, presented, protocols, world)
}

fn client_with(
    verifier: Arc<dyn ServerCertVerifier>,
    presented: Option<Arc<Presented>>,
    protocols: &[&[u8]],
    world: &World,
) -> Result<Arc<ClientConfig>, TlsError> {
    let config = ClientConfig::builder_with_details(provider(), time(world))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(TlsError::Configuration)?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match presented {
        Some(presented) => config.with_client_cert_resolver(presented),
        None => config.with_no_client_auth(),
    };
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// What a client's certificate says, if it has one.
#[must_use]
pub fn own(config: &ClientConfig) -> Option<CertificateSummary> {
    let shown = config.client_auth_cert_resolver.resolve(&[], &[])?;
    CertificateSummary::of(shown.cert.first()?).ok()
}

/// The side of who joins: it knows nothing of the cluster but `pin`, the hash of its authority,
/// which the server must show behind its own certificate.
///
/// # Errors
/// See [`TlsError`].
pub fn pinned_client(
    pin: Pin,
    protocols: &[&[u8]],
    world: &World,
) -> Result<Arc<ClientConfig>, TlsError> {
    client_with(Arc::new(Anchor::Pinned(pin)), None, protocols, world)
}

/// Finds the authorities at each handshake, and then everything is as usual.
#[derive(Debug)]
enum Anchor {
    Roots(Roots),
    /// The one authority of the server's chain that hashes to the pin.
    Pinned(Pin),
}

impl Anchor {
    fn store(&self, shown: &[CertificateDer<'_>]) -> Result<Arc<RootCertStore>, rustls::Error> {
        let pin = match self {
            Self::Roots(roots) => return Ok(roots.store()),
            Self::Pinned(pin) => *pin,
        };
        let authority = shown
            .iter()
            .find(|shown| Pin::of(shown) == pin)
            .ok_or_else(|| {
                rustls::Error::General(
                "the server is not of the cluster that made the token: its CA is not the pinned one"
                    .into(),
            )
            })?;
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone().into_owned())?;
        Ok(Arc::new(roots))
    }
}

impl ServerCertVerifier for Anchor {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let (roots, shown) = (
            self.store(intermediates)?,
            ParsedCertificate::try_from(end_entity)?,
        );
        let algorithms = provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&shown, &roots, intermediates, now, algorithms)?;
        verify_server_name(&shown, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("TLS 1.3 or nothing".into()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}

fn certified(credentials: &Credentials) -> Result<(Arc<CertifiedKey>, Validity), TlsError> {
    let key = CertifiedKey::from_der(
        credentials.chain().to_vec(),
        credentials.key().clone_key(),
        &provider(),
    )
    .map_err(TlsError::Key)?;
    Ok((Arc::new(key), credentials.validity()))
}

#[expect(deprecated, reason = "ring has no post-quantum key exchange")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn time(world: &World) -> Arc<dyn TimeProvider> {
    Arc::new(WorldTime(world.clone()))
}

/// Certificates are judged by the world's clock, which is the only one there is.
#[derive(Debug)]
struct WorldTime(World);

impl TimeProvider for WorldTime {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = u64::try_from(self.0.now().as_second()).ok()?;
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

#[cfg(test)]
mod tests;
