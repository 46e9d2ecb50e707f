//! OpenID Connect's code flow with PKCE (RFC 7636), as a public client. The browser keeps the state
//! and the tokens. The console only relays, so no page asks another host. The API judges the ID token.

use crate::{
    limits,
    problem::Problem,
    sign_in::{digest, secret},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use pontoon_trust::{Trust, offering_http};
use reqwest::{Client, RequestBuilder, Url, redirect::Policy};
use serde::{Deserialize, Deserializer, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

/// The provider at which a team signs in.
#[derive(Debug)]
pub struct Provider {
    issuer: String,
    client_id: String,
    authorities: Option<Vec<u8>>,
    discovered: OnceCell<(Client, Discovery)>,
}

/// The provider's metadata (OpenID Connect Discovery 1.0, section 3).
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Discovery {
    #[serde(deserialize_with = "or_default")]
    issuer: String,
    #[serde(deserialize_with = "or_default")]
    authorization_endpoint: String,
    #[serde(deserialize_with = "or_default")]
    token_endpoint: String,
    #[serde(deserialize_with = "or_default")]
    scopes_supported: Vec<String>,
}

/// The answer of the token endpoint, or its error (RFC 6749, sections 5.1 and 5.2).
#[derive(Default, Deserialize)]
#[serde(default)]
struct Tokens {
    #[serde(deserialize_with = "or_default")]
    id_token: String,
    /// The browser keeps it as it is.
    refresh_token: Value,
    #[serde(deserialize_with = "or_default")]
    error: String,
    #[serde(deserialize_with = "or_default")]
    error_description: String,
}

impl Provider {
    /// Asks the provider nothing yet. `authorities` in PEM replace those of the system.
    #[must_use]
    pub fn new(issuer: String, client_id: String, authorities: Option<Vec<u8>>) -> Self {
        Self {
            issuer,
            client_id,
            authorities,
            discovered: OnceCell::new(),
        }
    }

    pub(crate) async fn authorize(&self, back: &str) -> Result<Value, Problem> {
        let (_, document) = self.discovered.get_or_try_init(|| self.discover()).await?;
        let offered = &document.scopes_supported;
        let mut scopes = vec!["email", "profile", "groups", "offline_access"];
        scopes.retain(|scope| {
            offered.iter().any(|it| it == scope) || (offered.is_empty() && *scope == "email")
        });
        scopes.insert(0, "openid");
        let (state, verifier) = (secret(), secret());
        let mut url = endpoint(&document.authorization_endpoint)?;
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.client_id)
            .append_pair("redirect_uri", back)
            .append_pair("scope", &scopes.join(" "))
            .append_pair("state", &state)
            .append_pair("code_challenge", &digest(&verifier))
            .append_pair("code_challenge_method", "S256");
        Ok(json!({"url": url.as_str(), "state": state, "verifier": verifier}))
    }

    pub(crate) async fn exchange(
        &self,
        code: &str,
        verifier: &str,
        back: &str,
    ) -> Result<Value, Problem> {
        let proof = [
            ("code", code),
            ("code_verifier", verifier),
            ("redirect_uri", back),
        ];
        self.grant("authorization_code", &proof).await
    }

    pub(crate) async fn refresh(&self, token: &str) -> Result<Value, Problem> {
        self.grant("refresh_token", &[("refresh_token", token)])
            .await
    }

    async fn grant(&self, grant: &str, proof: &[(&str, &str)]) -> Result<Value, Problem> {
        let (client, document) = self.discovered.get_or_try_init(|| self.discover()).await?;
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", grant)
            .append_pair("client_id", &self.client_id)
            .extend_pairs(proof)
            .finish();
        let request = client.post(endpoint(&document.token_endpoint)?);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let answer: Tokens = fetch(request.body(form)).await?;
        let Some(end) = expiry(&answer.id_token) else {
            let why = [answer.error, answer.error_description].join(" ");
            return Err(format!("The provider gave no ID token. {why}").into());
        };
        let seconds = end.saturating_sub(jiff::Timestamp::now().as_second());
        Ok(json!({"token": answer.id_token, "refresh": answer.refresh_token, "seconds": seconds}))
    }

    async fn discover(&self) -> Result<(Client, Discovery), Problem> {
        let issuer = self.issuer.trim_end_matches('/');
        let url = endpoint(&format!("{issuer}/.well-known/openid-configuration"))?;
        let trust = match &self.authorities {
            Some(pem) => Trust::from_pem(pem).map_err(|_| "oidc-ca-file has no certificate.")?,
            None => Trust::system(),
        };
        let mut builder = Client::builder()
            .timeout(limits::PROVIDER_TIMEOUT)
            .redirect(Policy::none())
            .tls_backend_preconfigured(offering_http(trust.tls().with_no_client_auth()));
        if is_local(&url) {
            builder = builder.no_proxy();
        }
        let client = builder.build().map_err(unanswered)?;
        let document: Discovery = fetch(client.get(url)).await?;
        if document.issuer != self.issuer {
            return Err("The provider names another issuer than oidc-issuer-url.".into());
        }
        Ok((client, document))
    }
}

fn is_local(url: &Url) -> bool {
    matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"))
}

fn endpoint(text: &str) -> Result<Url, Problem> {
    let is_safe = |url: &Url| url.scheme() == "https" || (url.scheme() == "http" && is_local(url));
    let url = Url::parse(text).ok().filter(is_safe);
    url.ok_or_else(|| format!("The provider's address {text:?} is not an HTTPS URL.").into())
}

fn expiry(token: &str) -> Option<i64> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    claims["exp"].as_f64().map(|seconds| seconds as i64)
}

fn unanswered(error: reqwest::Error) -> Problem {
    format!("The provider does not answer: {error}").into()
}

/// Providers differ, so a member of an unexpected type counts as absent.
fn or_default<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    member: D,
) -> Result<T, D::Error> {
    Ok(T::deserialize(Value::deserialize(member)?).unwrap_or_default())
}

async fn fetch<T: DeserializeOwned + Default>(request: RequestBuilder) -> Result<T, Problem> {
    let mut response = request.send().await.map_err(unanswered)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(unanswered)? {
        body.extend_from_slice(&chunk);
        if body.len() > limits::PROVIDER_BYTES {
            return Err("The provider's answer is too large.".into());
        }
    }
    let answer: Value = serde_json::from_slice(&body)
        .map_err(|_| format!("The provider answered {} without JSON.", response.status()))?;
    Ok(T::deserialize(answer).unwrap_or_default())
}
