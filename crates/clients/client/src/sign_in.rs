//! What requests show of their sender: a token or a plug-in's certificate, and whom they impersonate.
//!
//! Credentials are fetched when they are first needed, when they expire, and after a server has
//! refused them. Each change starts a new generation. Connections belong to one generation, because
//! they keep their certificate and their streams keep their token.

mod plugin;
#[cfg(test)]
mod tests;

use crate::{
    limits::{CREDENTIAL_BYTES, TOKEN_FILE_PERIOD},
    transport::{ConfigError, Connection},
};
use http::{HeaderMap, HeaderName, HeaderValue, header::AUTHORIZATION};
use parking_lot::RwLock;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use pontoon_identity::{
    Credentials, Presented,
    kubeconfig::{CredentialSource, Impersonation, Profile},
};
use pontoon_trust::Trust;
use pontoon_world::World;
use rustls::{
    ClientConfig, SignatureScheme,
    client::{ResolvesClientCert, Resumption},
    sign::CertifiedKey,
};
use std::{fmt, io, path::Path, sync::Arc, time::SystemTime};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tonic::{
    Request,
    service::{Interceptor, interceptor::InterceptedService},
};

/// A connection whose calls carry the headers of a [`SignIn`].
pub(crate) type Signed = InterceptedService<Connection, Signer>;

/// Adds the headers to each call.
#[derive(Debug, Clone)]
pub(crate) struct Signer(pub Option<Arc<SignIn>>);

/// The credentials of one user.
pub struct SignIn {
    source: Option<CredentialSource>,
    /// The certificate of the kubeconfig itself.
    certificate: Option<Arc<Presented>>,
    impersonation: HeaderMap,
    held: RwLock<Held>,
    /// A plug-in may ask questions, so only one runs at a time.
    fetching: tokio::sync::Mutex<()>,
}

/// Why there are no credentials.
#[derive(Debug, thiserror::Error)]
#[error("cannot sign in: {0}")]
pub struct SignInError(String);

#[derive(Default)]
struct Held {
    issued: Issued,
    presented: Option<Arc<Presented>>,
    /// False before the first fetch, and after a refusal.
    is_usable: bool,
    generation: u64,
}

/// What a source gave.
#[derive(Default)]
struct Issued {
    bearer: Option<HeaderValue>,
    certificate: Option<Credentials>,
    expires: Option<SystemTime>,
}

impl SignIn {
    /// As the user of a profile. Nothing is fetched yet.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn new(profile: &Profile) -> Result<Arc<Self>, ConfigError> {
        let certificate = profile.base.credentials.as_ref();
        Ok(Arc::new(Self {
            certificate: certificate.map(Presented::new).transpose()?,
            impersonation: headers_of(&profile.impersonation)?,
            ..Self::of(profile.source.clone())
        }))
    }

    pub(crate) fn with_token(token: &str) -> Result<Arc<Self>, ConfigError> {
        bearer(token).map_err(SignInError)?;
        let source = CredentialSource::Token(token.to_owned());
        Ok(Arc::new(Self::of(Some(source))))
    }

    fn of(source: Option<CredentialSource>) -> Self {
        Self {
            source,
            certificate: None,
            impersonation: HeaderMap::new(),
            held: RwLock::default(),
            fetching: tokio::sync::Mutex::new(()),
        }
    }

    /// TLS that trusts what the profile trusts, and shows the user's present certificate.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn tls(
        self: &Arc<Self>,
        profile: &Profile,
        protocols: &[&[u8]],
    ) -> Result<Arc<ClientConfig>, ConfigError> {
        let mut config = if profile.skips_verification {
            Trust::unverified().tls().with_no_client_auth()
        } else if profile.base.authorities.is_empty() {
            Trust::system().tls().with_no_client_auth()
        } else {
            Arc::unwrap_or_clone(profile.base.client_config(protocols)?)
        };
        config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
        Ok(self.shown_in(config))
    }

    pub(crate) fn shown_in(self: &Arc<Self>, mut config: ClientConfig) -> Arc<ClientConfig> {
        config.client_auth_cert_resolver = Arc::<Self>::clone(self);
        config.resumption = Resumption::disabled();
        Arc::new(config)
    }

    /// Fetches credentials unless those at hand are good. It has no deadline: a person may be
    /// typing a password.
    ///
    /// # Errors
    /// [`SignInError`].
    pub async fn refresh(&self) -> Result<(), SignInError> {
        let Some(source) = &self.source else {
            return Ok(());
        };
        let _alone = self.fetching.lock().await;
        if self.is_fresh() {
            return Ok(());
        }
        let issued = Box::pin(fetch(source)).await.map_err(SignInError)?;
        let presented = issued.certificate.as_ref().map(Presented::new).transpose();
        let presented = presented.map_err(|error| SignInError(error.to_string()))?;
        let mut held = self.held.write();
        let differs =
            held.issued.bearer != issued.bearer || held.issued.certificate != issued.certificate;
        *held = Held {
            issued,
            presented,
            is_usable: true,
            generation: held.generation + u64::from(differs),
        };
        Ok(())
    }

    /// How often the credentials have changed.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.held.read().generation
    }

    /// Notes that a server refused the credentials of a generation.
    pub fn refused(&self, generation: u64) {
        let mut held = self.held.write();
        if held.generation == generation {
            held.is_usable = false;
        }
    }

    /// Adds the token and the impersonation to a request.
    pub fn sign(&self, headers: &mut HeaderMap) {
        headers.extend(self.impersonation.clone());
        if let Some(bearer) = &self.held.read().issued.bearer {
            headers.insert(AUTHORIZATION, bearer.clone());
        }
    }

    /// The name of the user that requests impersonate.
    #[must_use]
    pub fn impersonated(&self) -> Option<&str> {
        str::from_utf8(self.impersonation.get("impersonate-user")?.as_bytes()).ok()
    }

    /// Whether a fixed certificate is all there is.
    pub(crate) fn is_plain(&self) -> bool {
        self.source.is_none() && self.impersonation.is_empty()
    }

    fn is_fresh(&self) -> bool {
        let held = self.held.read();
        held.is_usable && held.issued.expires.is_none_or(|end| now() < end)
    }
}

impl fmt::Debug for SignIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignIn").finish_non_exhaustive()
    }
}

impl ResolvesClientCert for SignIn {
    fn resolve(&self, hints: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let held = self.held.read();
        let presented = self.certificate.as_ref().or(held.presented.as_ref())?;
        presented.resolve(hints, schemes)
    }

    fn has_certs(&self) -> bool {
        self.resolve(&[], &[]).is_some()
    }
}

impl Interceptor for Signer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, tonic::Status> {
        if let Some(sign_in) = &self.0 {
            sign_in.sign(request.metadata_mut().as_mut());
        }
        Ok(request)
    }
}

/// The wall clock: credentials also expire while a laptop sleeps.
fn now() -> SystemTime {
    World::real().now().into()
}

async fn fetch(source: &CredentialSource) -> Result<Issued, String> {
    let (token, expires) = match source {
        CredentialSource::Token(token) => (token.clone(), None),
        CredentialSource::TokenFile(path, spare) => {
            let token = match (read_token(path).await, spare) {
                (Ok(token), _) => token,
                (Err(_), Some(spare)) => spare.clone(),
                (Err(error), None) => return Err(format!("{}: {error}", path.display())),
            };
            (token, Some(now() + TOKEN_FILE_PERIOD))
        }
        CredentialSource::Plugin(found) => {
            let issued = plugin::run(found).await;
            return issued.map_err(|why| format!("the plug-in {} {why}", found.command.display()));
        }
        _ => return Err("this kind of credentials is not supported".to_owned()),
    };
    Ok(Issued {
        bearer: Some(bearer(&token)?),
        certificate: None,
        expires,
    })
}

async fn read_token(path: &Path) -> io::Result<String> {
    read_text(tokio::fs::File::open(path).await?).await
}

async fn read_text(from: impl AsyncRead + Unpin) -> io::Result<String> {
    let mut bytes = Vec::new();
    let mut limited = from.take(CREDENTIAL_BYTES);
    limited.read_to_end(&mut bytes).await?;
    if limited.limit() == 0 {
        let why = format!("it has {CREDENTIAL_BYTES} bytes or more");
        return Err(io::Error::other(why));
    }
    match pontoon_types::text::read(&bytes) {
        Ok(text) => Ok(text.into_owned()),
        Err(error) => Err(io::Error::other(error.to_string())),
    }
}

fn bearer(token: &str) -> Result<HeaderValue, String> {
    let token = token.trim();
    let header = HeaderValue::try_from(format!("Bearer {token}")).ok();
    let mut header = header
        .filter(|_| !token.is_empty())
        .ok_or("the token is not one line of text")?;
    header.set_sensitive(true);
    Ok(header)
}

fn headers_of(wanted: &Impersonation) -> Result<HeaderMap, SignInError> {
    if wanted.user.is_none() && *wanted != Impersonation::default() {
        let why = "to impersonate groups, a uid or extras, name a user too (as, or --as)";
        return Err(SignInError(why.to_owned()));
    }
    let mut fields = vec![
        ("user".to_owned(), wanted.user.as_slice()),
        ("uid".to_owned(), wanted.uid.as_slice()),
        ("group".to_owned(), wanted.groups.as_slice()),
    ];
    for (key, values) in &wanted.extra {
        let name = format!("extra-{}", utf8_percent_encode(key, NON_ALPHANUMERIC));
        fields.push((name, values.as_slice()));
    }
    let mut headers = HeaderMap::new();
    for (name, values) in fields {
        for value in values {
            let wrong = || SignInError(format!("{value:?} cannot be sent as Impersonate-{name}"));
            let key = HeaderName::try_from(format!("impersonate-{name}")).map_err(|_| wrong())?;
            let text = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| wrong())?;
            headers.try_append(key, text).map_err(|_| wrong())?;
        }
    }
    Ok(headers)
}
