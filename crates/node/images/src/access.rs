//! How a registry is told who asks: its challenge, a login, and the token that it gives for it
//! (distribution's documents `auth/token.md` and `auth/oauth.md`).
//!
//! Logins are tried one after another, as kubelet does. A token that worked and is refused later
//! has expired, so its login is tried again.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::{HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use reqwest::{Client, Url};
use serde::Deserialize;

use crate::logins::Login;
use crate::registry::{RegistryError, limited};

/// What is known of the right to ask one registry for one repository.
#[derive(Debug)]
pub struct Access {
    /// `None` asks as nobody. It is tried only where there is no login.
    candidates: Vec<Option<Login>>,
    next: usize,
    pass: Option<HeaderValue>,
    worked: bool,
    challenge: Option<Challenge>,
}

/// What a registry wants to see.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Challenge {
    Basic,
    Token {
        realm: String,
        service: Option<String>,
        scope: Option<String>,
    },
}

impl Access {
    pub fn new(logins: Vec<Login>) -> Self {
        let candidates: Vec<Option<Login>> = match logins.is_empty() {
            true => vec![None],
            false => logins.into_iter().map(Some).collect(),
        };
        Self {
            candidates,
            next: 0,
            pass: None,
            worked: false,
            challenge: None,
        }
    }

    /// What to send, after the registry has asked for it once.
    pub fn pass(&self) -> Option<HeaderValue> {
        self.pass.clone()
    }

    /// The registry accepted what was sent.
    pub fn accepted(&mut self) {
        self.worked = true;
    }

    /// The login that the registry wanted to see; `None` if everybody may have the image.
    pub fn login(&self) -> Option<&Login> {
        self.pass.as_ref()?;
        self.candidates.get(self.next.checked_sub(1)?)?.as_ref()
    }

    /// Finds something else to send, because the registry refused `sent`.
    pub async fn renew(
        &mut self,
        client: &Client,
        sent: Option<&HeaderValue>,
        headers: &HeaderMap,
        (scope, plain): (&str, bool),
    ) -> Result<(), RegistryError> {
        if self.pass.as_ref() != sent {
            return Ok(()); // another request was first
        }
        if let Some(challenge) = Challenge::read(headers) {
            self.challenge = Some(challenge);
        }
        let Some(challenge) = &self.challenge else {
            return Err(RegistryError::Denied);
        };
        if self.worked && self.pass.is_some() {
            self.next -= 1;
        }
        self.worked = false;
        while let Some(candidate) = self.candidates.get(self.next) {
            self.next += 1;
            match challenge
                .answer(client, candidate.as_ref(), scope, plain)
                .await
            {
                Ok(pass) => {
                    self.pass = Some(pass);
                    return Ok(());
                }
                Err(RegistryError::Denied) => {}
                Err(error) => return Err(error),
            }
        }
        Err(RegistryError::Denied)
    }
}

impl Challenge {
    /// The first challenge that can be answered.
    fn read(headers: &HeaderMap) -> Option<Self> {
        let lines = headers.get_all(WWW_AUTHENTICATE).iter();
        let texts = lines.filter_map(|value| value.to_str().ok());
        let challenges = texts.filter_map(|text| http_auth::parse_challenges(text).ok());
        let known = |challenge: http_auth::ChallengeRef<'_>| {
            let value = |wanted: &str| {
                let mut params = challenge.params.iter();
                let found = params.find(|(name, _)| name.eq_ignore_ascii_case(wanted));
                found.map(|(_, value)| value.to_unescaped())
            };
            if challenge.scheme.eq_ignore_ascii_case("basic") {
                return Some(Self::Basic);
            }
            let bearer = challenge.scheme.eq_ignore_ascii_case("bearer");
            bearer.then_some(())?;
            Some(Self::Token {
                realm: value("realm")?,
                service: value("service"),
                scope: value("scope"),
            })
        };
        challenges.flatten().find_map(known)
    }

    async fn answer(
        &self,
        client: &Client,
        login: Option<&Login>,
        usual_scope: &str,
        plain: bool,
    ) -> Result<HeaderValue, RegistryError> {
        let (realm, service, scope) = match (self, login) {
            (Self::Basic, None) => return Err(RegistryError::Denied),
            (Self::Basic, Some(login)) => return basic(login),
            (
                Self::Token {
                    realm,
                    service,
                    scope,
                },
                _,
            ) => (realm, service, scope),
        };
        let bad = |message: String| RegistryError::Answer(message);
        let mut url: Url = realm
            .parse()
            .map_err(|_| bad(format!("it names {realm:?} as the address for tokens")))?;
        if url.scheme() != "https" && !plain {
            let message = format!("it wants logins sent to {realm:?}, which is not encrypted");
            return Err(bad(message));
        }
        let scope: &str = scope.as_deref().unwrap_or(usual_scope);
        let mut pairs: Vec<(&str, &str)> = vec![("scope", scope)];
        pairs.extend(service.as_deref().map(|service| ("service", service)));
        let request = match login.and_then(|login| login.identity_token.as_deref()) {
            Some(token) => {
                pairs.extend([
                    ("grant_type", "refresh_token"),
                    ("refresh_token", token),
                    ("client_id", "pontoon"),
                ]);
                let mut form: Url = url.clone();
                form.query_pairs_mut().clear().extend_pairs(pairs);
                let kind = "application/x-www-form-urlencoded";
                let body: String = form.query().unwrap_or_default().to_owned();
                client.post(url).header("content-type", kind).body(body)
            }
            None => {
                url.query_pairs_mut().extend_pairs(pairs);
                let request = client.get(url);
                match login {
                    Some(login) => request.header("authorization", basic(login)?),
                    None => request,
                }
            }
        };
        token(request).await
    }
}

fn basic(login: &Login) -> Result<HeaderValue, RegistryError> {
    let text = STANDARD.encode(format!("{}:{}", login.user, login.password));
    secret(format!("Basic {text}"))
}

/// A value that no log shows.
fn secret(text: String) -> Result<HeaderValue, RegistryError> {
    let mut value = HeaderValue::try_from(text).map_err(|_| {
        RegistryError::Answer("its token has characters that cannot be sent".into())
    })?;
    value.set_sensitive(true);
    Ok(value)
}

#[derive(Deserialize)]
struct Token {
    token: Option<String>,
    access_token: Option<String>,
}

async fn token(request: reqwest::RequestBuilder) -> Result<HeaderValue, RegistryError> {
    let response = request.send().await.map_err(RegistryError::network)?;
    let status = response.status();
    if matches!(status.as_u16(), 400 | 401 | 403) {
        return Err(RegistryError::Denied);
    }
    if !status.is_success() {
        let message = format!("its server for tokens answered {status}");
        return Err(RegistryError::Answer(message));
    }
    let body = limited(response).await?;
    let token: Option<Token> = serde_json::from_slice(&body).ok();
    let token = token.and_then(|token| token.token.or(token.access_token));
    let Some(token) = token.filter(|token| !token.is_empty()) else {
        let message = "its server for tokens sent none".to_owned();
        return Err(RegistryError::Answer(message));
    };
    secret(format!("Bearer {token}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn challenges_are_read_with_their_parameters() {
        let mut headers = HeaderMap::new();
        let mut read = |text: &'static str| {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static(text));
            Challenge::read(&headers)
        };
        assert_eq!(read("Negotiate"), None);
        assert_eq!(read("Basic realm=\"x\""), Some(Challenge::Basic));
        let token = r#"Bearer realm="https://a/t",service="s",scope="repository:a/b:pull,push""#;
        assert_eq!(
            read(token),
            Some(Challenge::Token {
                realm: "https://a/t".into(),
                service: Some("s".into()),
                scope: Some("repository:a/b:pull,push".into()),
            })
        );
    }
}
