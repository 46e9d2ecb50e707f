//! Who gets in. On loopback, a link's code buys a key. On a team's port, the API judges a token, so
//! any server can take over a tab.

use crate::{
    Provider, limits, pages,
    problem::Problem,
    team::Team,
    user::{self, User},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use pontoon_cli::embed::Cluster;
use pontoon_client::{Client, Transport, transport};
use pontoon_identity::internal::FlowControl;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde_json::{Value, json};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::{cell::RefCell, collections::HashMap, io::Write as _, net::SocketAddr, time::Instant};

pub enum Door {
    Own {
        keys: Keys,
        connect: Box<dyn Fn() -> Result<Cluster, String>>,
    },
    Team {
        tls: tokio_rustls::TlsAcceptor,
        origin: Option<String>,
        api: transport::Config,
        provider: Option<Box<Provider>>,
        flow: Option<Arc<dyn FlowControl>>,
    },
}

pub struct Gate {
    pub door: Door,
    /// By the digest of their token. Tabs keep them alive.
    users: RefCell<HashMap<String, Weak<User>>>,
    team: Rc<Team>,
}

/// Digests with the times at which they end. Comparing digests tells nothing about the secrets.
pub struct Keys {
    address: SocketAddr,
    code: RefCell<Option<(String, Instant)>>,
    issued: RefCell<HashMap<String, Instant>>,
}

#[derive(serde::Deserialize)]
#[serde(tag = "step", rename_all = "lowercase")]
enum Step {
    Form,
    Code { code: String },
    Link,
    Authorize,
    Exchange { code: String, verifier: String },
    Refresh { refresh: String },
    Leave { token: String },
}

/// 256 random bits.
pub fn secret() -> String {
    let mut bytes = [0; 32];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the system has random numbers");
    URL_SAFE_NO_PAD.encode(bytes)
}

/// SHA-256 in base64url, which is also the challenge `S256` of RFC 7636.
pub fn digest(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(ring::digest::digest(&ring::digest::SHA256, text.as_bytes()))
}

impl Keys {
    /// With the first link.
    pub fn new(address: SocketAddr) -> (Self, String) {
        let keys = Self {
            address,
            code: RefCell::default(),
            issued: RefCell::default(),
        };
        let link = keys.link(Instant::now()).unwrap_or_default();
        (keys, link)
    }

    /// None while the last one works. So a stranger can neither spoil it nor flood the terminal.
    fn link(&self, now: Instant) -> Option<String> {
        let mut last = self.code.borrow_mut();
        if last.as_ref().is_some_and(|(_, end)| now < *end) {
            return None;
        }
        let code = secret();
        *last = Some((digest(&code), now + limits::CODE_LIFE));
        Some(format!("http://{}/#code={code}", self.address))
    }

    fn redeem(&self, code: &str, now: Instant) -> Option<String> {
        self.code
            .borrow_mut()
            .take_if(|(known, end)| *known == digest(code) && now < *end)?;
        let key = secret();
        self.issued
            .borrow_mut()
            .insert(digest(&key), now + limits::KEY_LIFE);
        Some(key)
    }

    /// Says whether the key counts.
    fn prolong(&self, key: &str, now: Instant) -> bool {
        let mut issued = self.issued.borrow_mut();
        issued.retain(|_, end| now < *end);
        let Some(end) = issued.get_mut(&digest(key)) else {
            return false;
        };
        *end = now + limits::KEY_LIFE;
        true
    }
}

impl Gate {
    pub fn new(door: Door, team: Team) -> Self {
        Self {
            door,
            users: RefCell::default(),
            team: Rc::new(team),
        }
    }

    /// The user of a token. The cluster is asked each time, because tokens end and are revoked.
    pub async fn user(&self, token: &str) -> Result<Rc<User>, Problem> {
        let id = match &self.door {
            Door::Own { keys, .. } if keys.prolong(token, Instant::now()) => String::new(),
            Door::Team { .. } if !token.is_empty() => digest(token),
            _ => return Err("You are signed out.".into()),
        };
        let known = || self.users.borrow().get(&id).and_then(Weak::upgrade);
        let cluster = match (known(), &self.door) {
            (Some(user), _) => user.cluster.clone(),
            (None, Door::Own { connect, .. }) => connect()?,
            (None, Door::Team { api, .. }) => {
                let transport = Transport::with_token(api.clone(), token);
                Cluster::new(Client::new(&transport.map_err(|error| error.to_string())?))
            }
        };
        let identity = Box::pin(user::identity(cluster.client())).await?;
        if let Some(user) = known() {
            return Ok(user);
        }
        let is_local = matches!(self.door, Door::Own { .. });
        let user = Rc::new(User::new(cluster, identity, is_local, self.team.clone()));
        let mut users = self.users.borrow_mut();
        users.retain(|_, user| user.strong_count() > 0);
        users.insert(id, Rc::downgrade(&user));
        Ok(user)
    }

    /// Answers `POST /sign-in`.
    pub async fn step(&self, body: &[u8], origin: &str) -> Result<Value, Problem> {
        let (keys, provider) = match &self.door {
            Door::Own { keys, .. } => (Some(keys), None),
            Door::Team { provider, .. } => (None, provider.as_deref()),
        };
        let keys = keys.ok_or("This console takes no links.");
        let provider = provider.ok_or("This console has no OpenID Connect provider.");
        let back = format!("{origin}/callback");
        match serde_json::from_slice(body)? {
            Step::Form => return Ok(json!({"html": pages::frame::sign_in(&self.door).0})),
            Step::Code { code } => {
                let key = keys?.redeem(&code, Instant::now());
                let key = key.ok_or("This link was used already, or is older than a minute.")?;
                return Ok(json!({"token": key}));
            }
            Step::Authorize => return provider?.authorize(&back).await,
            Step::Exchange { code, verifier } => {
                return provider?.exchange(&code, &verifier, &back).await;
            }
            Step::Refresh { refresh } => return provider?.refresh(&refresh).await,
            Step::Link => {
                let link = keys?
                    .link(Instant::now())
                    .ok_or("The last link in the terminal still works.")?;
                writeln!(std::io::stdout(), "Console: {link}")
                    .map_err(|error| error.to_string())?;
            }
            Step::Leave { token } => {
                if let Ok(keys) = keys {
                    keys.issued.borrow_mut().remove(&digest(&token));
                }
            }
        }
        Ok(json!({}))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_works_once_within_a_minute_and_its_key_ends_when_idle() {
        let (keys, link) = Keys::new(SocketAddr::from(([127, 0, 0, 1], 81)));
        let (now, code) = (Instant::now(), link.split_once("#code=").expect("a code").1);
        assert_eq!(keys.link(now), None);
        assert_eq!(keys.redeem("other", now), None);
        assert_eq!(keys.redeem(code, now + limits::CODE_LIFE), None);
        let key = keys.redeem(code, now).expect("a key");
        assert_eq!(keys.redeem(code, now), None);
        assert!(keys.prolong(&key, now) && !keys.prolong(code, now));
        assert!(!keys.prolong(&key, now + limits::KEY_LIFE));
        assert!(keys.link(now).is_some());
    }

    #[test]
    fn the_challenge_is_that_of_rfc_7636_appendix_b() {
        let challenge = digest("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk");
        assert_eq!(challenge, "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
