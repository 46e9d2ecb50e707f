//! Basic authentication (RFC 7617).
//!
//! Anyone can make the gateway hash a password. So that is done beside the threads that serve, on
//! half of the cores at most, and for one request of an Ingress at a time.

use crate::answer::Content;
use crate::exchange::Exchange;
use crate::limits::{AUTH_TIMEOUT, PASSWORD_BYTES, PASSWORDS_COUNT};
use crate::refusal::Refusal;
use crate::settings::{contains, ranges};
use crate::usage::Usage;
use crate::{filter, headers, password};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, HeaderValue, Response, request::Parts};
use ipnet::IpNet;
use pontoon_routes::steps::{self, Password};
use ring::digest::SHA256;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::timeout;

pub(crate) struct BasicAuth {
    challenge: HeaderValue,
    users: BTreeMap<String, Password>,
    user_header: Option<HeaderName>,
    exempt: Vec<IpNet>,
}

impl BasicAuth {
    pub(crate) fn new(given: steps::BasicAuth) -> Result<Self, String> {
        let realm = given.realm.replace('\\', "\\\\").replace('"', "\\\"");
        Ok(Self {
            challenge: filter::value("WWW-Authenticate", &format!("Basic realm=\"{realm}\""))?,
            users: given.users,
            user_header: given.user_header.as_deref().map(filter::name).transpose()?,
            exempt: ranges(&given.exempt)?,
        })
    }

    /// `None` lets the request pass.
    pub(crate) async fn check(
        &self,
        usage: &Usage,
        head: &mut Parts,
        exchange: &mut Exchange,
    ) -> Result<Option<Response<Content>>, Refusal> {
        headers::reserve(&mut head.headers, self.user_header.as_slice());
        if contains(&self.exempt, exchange.source) {
            return Ok(None);
        }
        if let Some((user, password)) = credentials(&head.headers)
            && let Some(stored) = self.users.get(&user)
            && fits(stored, password, usage, &exchange.client.shared.hashing).await?
        {
            if let Some(name) = &self.user_header {
                let user = user.parse().map_err(|_| Refusal::BAD_ROUTE)?;
                head.headers.insert(name, user);
            }
            return Ok(None);
        }
        let mut answer = exchange.refuse(Refusal::UNAUTHORIZED);
        (answer.headers_mut()).insert(WWW_AUTHENTICATE, self.challenge.clone());
        Ok(Some(answer))
    }
}

/// With two such headers, the pod might read the one that was not checked.
fn credentials(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let only = values.next().filter(|_| values.next().is_none())?;
    let (scheme, encoded) = only.to_str().ok()?.split_once(' ')?;
    let decoded = BASE64_STANDARD.decode(encoded.trim()).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let (user, password) = (
        str::from_utf8(&decoded[..colon]).ok()?,
        &decoded[colon + 1..],
    );
    (scheme.eq_ignore_ascii_case("basic") && password.len() <= PASSWORD_BYTES)
        .then(|| (user.to_owned(), password.to_vec()))
}

async fn fits(
    stored: &Password,
    given: Vec<u8>,
    usage: &Usage,
    cores: &Arc<Semaphore>,
) -> Result<bool, Refusal> {
    let json = serde_json::to_vec(stored).map_err(|_| Refusal::BAD_ROUTE)?;
    let pair = password::digest(&SHA256, &[&json, &given]);
    let is_known = || usage.accepted.lock().contains(&pair);
    if is_known() {
        return Ok(true);
    }
    let turn = async {
        let own = Arc::clone(&usage.hashing).lock_owned().await;
        (own, Arc::clone(cores).acquire_owned().await)
    };
    let turn = timeout(AUTH_TIMEOUT, turn).await;
    let turn = turn.map_err(|_| Refusal::MANY_PASSWORDS)?;
    if is_known() {
        return Ok(true);
    }
    let stored = stored.clone();
    // The turn lasts as long as the work, also if the client leaves.
    let work = tokio::task::spawn_blocking(move || (password::fits(&stored, &given), turn));
    let (fits, _turn) = work.await.map_err(|_| Refusal::BAD_ROUTE)?;
    if fits {
        let mut accepted = usage.accepted.lock();
        if accepted.len() == PASSWORDS_COUNT {
            accepted.pop_first();
        }
        accepted.insert(pair);
    }
    Ok(fits)
}
