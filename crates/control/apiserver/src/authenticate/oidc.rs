//! Sign-in through OpenID Connect: fetches the provider's keys and keeps them.
//!
//! Invariants:
//! - the server starts without the provider, and known keys count while the provider is down;
//! - no number of bad tokens makes the server ask the provider more than once per pause.

use super::Identity;
use crate::error::VerbError;
use crate::limits::{OIDC_DOCUMENT_BYTES, OIDC_KEYS_AGE, OIDC_PAUSE, OIDC_TIMEOUT};
use jiff::Timestamp;
use parking_lot::RwLock;
use pontoon_administration::accounts::Unrecognized;
use pontoon_identity::id_token::{BadIdToken, IdToken, Provider};
use pontoon_trust::{Trust, offering_http};
use reqwest::{Client, Url};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The settings of a provider cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum OidcError {
    /// The URL is not one, or not safe.
    #[error("the issuer {0:?} must be an https:// URL (http:// works for a loopback address)")]
    Issuer(String),
    /// The authorities are not certificates.
    #[error("the provider's certificate authority is not a PEM certificate")]
    Authority,
    /// TLS cannot be set up.
    #[error("no client for the provider can be made")]
    Client(#[from] reqwest::Error),
}

/// A provider whose ID tokens count.
#[derive(Debug)]
pub struct Oidc {
    pub(super) provider: Provider,
    client: Client,
    keys: RwLock<Vec<Value>>,
    /// When the provider was last asked. It is locked while the provider is being asked.
    asked: Arc<Mutex<Option<Instant>>>,
}

impl Oidc {
    /// Asks the provider nothing yet. `authorities` in PEM replace those of the system.
    ///
    /// # Errors
    /// See [`OidcError`].
    pub fn new(provider: Provider, authorities: Option<&[u8]>) -> Result<Self, OidcError> {
        let wrong = || OidcError::Issuer(provider.issuer.clone());
        let url = Url::parse(&provider.issuer).map_err(|_| wrong())?;
        let local = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        // The library takes its cryptography from the process.
        let _ = pontoon_trust::internal::provider().install_default();
        let builder = Client::builder().timeout(OIDC_TIMEOUT);
        let mut builder = match url.scheme() {
            "https" => builder.https_only(true),
            "http" if local => builder.no_proxy().tls_certs_only([]),
            _ => return Err(wrong()),
        };
        if let Some(pem) = authorities {
            let trust = Trust::from_pem(pem).map_err(|_| OidcError::Authority)?;
            let tls = offering_http(trust.tls().with_no_client_auth());
            builder = builder.tls_backend_preconfigured(tls);
        }
        Ok(Self {
            provider,
            client: builder.build()?,
            keys: RwLock::default(),
            asked: Arc::default(),
        })
    }

    pub(super) async fn user(
        self: &Arc<Self>,
        token: &IdToken<'_>,
        now: Timestamp,
    ) -> Result<Identity, Unrecognized> {
        let judge = || self.provider.user(token, &self.keys.read(), now);
        let mut found = judge();
        if found == Err(BadIdToken::Signature) {
            if let Some(fetching) = self.refresh(self.asked.clone().lock_owned().await, OIDC_PAUSE)
            {
                let _ = fetching.await;
            }
            found = judge();
        } else if let Ok(asked) = self.asked.clone().try_lock_owned() {
            self.refresh(asked, OIDC_KEYS_AGE);
        }
        if self.keys.read().is_empty() {
            let why = "the keys of the OpenID Connect provider cannot be fetched: the server's log says why";
            return Err(VerbError::Unavailable(why.into()).into());
        }
        found.map_err(|bad| Unrecognized::Refused(bad.to_string()))
    }

    /// Fetches the keys unless that was tried within `age`. A client that leaves does not stop it.
    fn refresh(
        self: &Arc<Self>,
        mut asked: OwnedMutexGuard<Option<Instant>>,
        age: Duration,
    ) -> Option<JoinHandle<()>> {
        if asked.is_some_and(|asked| asked.elapsed() < age) {
            return None;
        }
        let this = self.clone();
        Some(tokio::spawn(async move {
            match this.fetch().await {
                Ok(keys) => *this.keys.write() = keys,
                Err(why) => tracing::warn!(
                    why,
                    "the keys of the OpenID Connect provider cannot be fetched"
                ),
            }
            *asked = Some(Instant::now());
        }))
    }

    /// OpenID Connect Discovery 1.0, section 4.
    async fn fetch(&self) -> Result<Vec<Value>, String> {
        let issuer = &self.provider.issuer;
        let url = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        let found = self.document(&url).await?;
        if found["issuer"] != *issuer {
            return Err(format!(
                "{url} names the issuer {}, not {issuer:?}",
                found["issuer"]
            ));
        }
        let url = found["jwks_uri"]
            .as_str()
            .ok_or_else(|| format!("{url} has no jwks_uri"))?;
        let set = self.document(url).await?;
        set["keys"]
            .as_array()
            .cloned()
            .ok_or_else(|| format!("{url} has no keys"))
    }

    async fn document(&self, url: &str) -> Result<Value, String> {
        let failed = |error: reqwest::Error| format!("{url}: {error:?}");
        let sent = self.client.get(url).send().await;
        let mut answer = sent
            .and_then(reqwest::Response::error_for_status)
            .map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > OIDC_DOCUMENT_BYTES {
                return Err(format!("{url} has more than {OIDC_DOCUMENT_BYTES} bytes"));
            }
        }
        serde_json::from_slice(&body).map_err(|error| format!("{url}: {error}"))
    }
}
