//! Service accounts: their tokens are issued here, and whoever shows one is recognized here.
//!
//! The keys are a record of the store, so every server has the same ones. A cluster without the
//! record gets it when a key is first needed. What a token may be asked for is in [`request`], and
//! whether a token still counts in [`check`]: both are pure.
//!
//! Invariants:
//! - a token ends with its account, and with the object that it is bound to;
//! - the token of a Secret ends when the Secret no longer holds it;
//! - a token is refused only after the newest objects were looked at: this server may be behind the
//!   one that issued it;
//! - no token is issued while a server of the cluster would not accept it.

mod check;
mod issuer;
mod request;
mod rotation;
mod secret_tokens;
mod verified;

use crate::limits::CONFLICT_RETRIES;
use check::Fault;
use k8s_openapi::api::core::v1::ServiceAccount;
use parking_lot::Mutex;
use pontoon_api::Revision;
use pontoon_identity::account_token::{ALGORITHM, BadToken, Claims};
use pontoon_identity::{Identity, TokenKeys};
use pontoon_objects::VerbError;
use pontoon_state::records::{self, Record as _};
use pontoon_state::{Key, Object, Precondition, Replica, Transaction, View, level};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;

pub use issuer::subject_of;
pub use request::{Granted, OfPod, Wanted};

/// Issues and recognizes tokens.
#[non_exhaustive]
pub struct Accounts {
    replica: Arc<dyn Replica>,
    world: World,
    issuer: String,
    /// The keys with the revision of their record.
    keys: Mutex<Option<(Revision, Arc<TokenKeys>)>>,
    verified: verified::Verified,
}

/// Who showed a token.
#[derive(Debug)]
#[non_exhaustive]
pub struct Bearer {
    /// The account as a user.
    pub identity: Identity,
    /// Which of the audiences asked for it is for.
    pub audiences: Vec<String>,
}

impl Bearer {
    /// Somebody whom another kind of token names, for the audiences that were asked for.
    #[must_use]
    pub const fn new(identity: Identity, audiences: Vec<String>) -> Self {
        Self {
            identity,
            audiences,
        }
    }
}

/// Nobody is recognized by a token.
#[derive(Debug, thiserror::Error)]
pub enum Unrecognized {
    /// The token does not count, and why.
    #[error("{0}")]
    Refused(String),
    /// The store could not be asked.
    #[error(transparent)]
    Store(#[from] VerbError),
}

impl Accounts {
    /// For the cluster of this store.
    pub fn new(replica: Arc<dyn Replica>, world: World, cluster_domain: &str) -> Self {
        Self {
            replica,
            world,
            // Pods reach the API under this name, so that a verifier in a pod finds the keys there.
            issuer: format!("https://kubernetes.default.svc.{cluster_domain}"),
            keys: Mutex::new(None),
            verified: verified::Verified::default(),
        }
    }

    /// The keys as a view has them.
    fn known(&self, view: &View) -> Result<Option<Arc<TokenKeys>>, VerbError> {
        let key = records::TokenKeys::key(records::TokenKeys::NAME);
        let Some(object) = view.get(&key) else {
            return Ok(None);
        };
        let mut kept = self.keys.lock();
        if let Some((revision, keys)) = &*kept
            && *revision == object.revision
        {
            return Ok(Some(keys.clone()));
        }
        let keys = read(object)?;
        *kept = Some((object.revision, keys.clone()));
        Ok(Some(keys))
    }

    /// The cluster's keys. They are made if there are none.
    ///
    /// # Errors
    /// 503 when the store takes no writes, or while an older server would not accept tokens.
    pub async fn keys(&self) -> Result<Arc<TokenKeys>, VerbError> {
        if let Some(keys) = self.known(&self.replica.view())? {
            return Ok(keys);
        }
        for _ in 0..CONFLICT_RETRIES {
            let view = self.replica.read().await?;
            if let Some(keys) = self.known(&view)? {
                return Ok(keys);
            }
            if level::of(&view) < level::ACCOUNT_TOKENS {
                return Err(VerbError::Unavailable(
                    "service accounts get tokens as soon as every server of the cluster is upgraded"
                        .into(),
                ));
            }
            let made = TokenKeys::generate().map_err(internal)?;
            let record = records::TokenKeys { keys: vec![made] };
            let name = records::TokenKeys::NAME;
            let key = records::TokenKeys::key(name);
            let put = Transaction::default()
                .require(Precondition::Absent(key.clone()))
                .put(key, record.encoded(name));
            // Another server may have been faster: then its keys are the cluster's.
            let _ = self.replica.propose(put).await?;
        }
        Err(VerbError::Unavailable(
            "the keys of the cluster cannot be read back: try again".into(),
        ))
    }

    /// Whose token it is, if it is for one of the audiences. Without any it must be for the API itself.
    ///
    /// # Errors
    /// See [`Unrecognized`].
    pub async fn recognize(
        &self,
        token: &str,
        audiences: &[String],
    ) -> Result<Bearer, Unrecognized> {
        let first = self.look(&self.replica.view(), token, audiences)?;
        let found = match first {
            Err(Fault::Missing(_)) => {
                let newest = self.replica.read().await.map_err(VerbError::from)?;
                self.look(&newest, token, audiences)?
            }
            found => found,
        };
        found.map_err(|fault| Unrecognized::Refused(fault.into_text()))
    }

    fn look(
        &self,
        view: &View,
        token: &str,
        audiences: &[String],
    ) -> Result<Result<Bearer, Fault>, VerbError> {
        let Some(keys) = self.known(view)? else {
            return Ok(Err(Fault::Missing(BadToken::UnknownKey.to_string())));
        };
        let claims = match self.verified.claims(&keys, token) {
            Ok(claims) => claims,
            // Another server may have just made the key.
            Err(bad @ BadToken::UnknownKey) => return Ok(Err(Fault::Missing(bad.to_string()))),
            Err(bad) => return Ok(Err(Fault::Invalid(bad.to_string()))),
        };
        let wanted = if audiences.is_empty() {
            std::slice::from_ref(&self.issuer)
        } else {
            audiences
        };
        Ok(self.judge(view, &claims, wanted).and_then(|bearer| {
            self.check_current(view, &keys, &claims)?;
            Ok(bearer)
        }))
    }

    fn judge(&self, view: &View, claims: &Claims, wanted: &[String]) -> Result<Bearer, Fault> {
        if claims.iss != self.issuer {
            return Err(Fault::Invalid("the token is another cluster's".into()));
        }
        let fits = |audience: &&String| wanted.contains(audience);
        let audiences: Vec<String> = claims.aud.iter().filter(fits).cloned().collect();
        if audiences.is_empty() {
            return Err(Fault::Invalid(format!(
                "token audiences {:?} is invalid for the target audiences {wanted:?}",
                claims.aud
            )));
        }
        let identity = check::identity(view, claims, self.world.now())?;
        Ok(Bearer {
            identity,
            audiences,
        })
    }

    /// Issues a token for an account.
    ///
    /// # Errors
    /// 404 without the account or the object to bind to, 400, 409 and 422 as Kubernetes, 503.
    pub async fn issue(
        &self,
        namespace: &str,
        name: &str,
        wanted: &Wanted,
    ) -> Result<Granted, VerbError> {
        let keys = self.keys().await?;
        let view = self.replica.read().await?;
        let (issuer, now) = (&self.issuer, self.world.now());
        let id = self.world.entropy().uuid().to_string();
        let claims = request::claims(&view, (namespace, name), wanted, issuer, (now, id))?;
        let token = keys.sign(&claims).map_err(internal)?;
        Ok(Granted { token, claims })
    }

    /// Issues a token that a pod's volume asks for, to the node that has the pod.
    ///
    /// # Errors
    /// 404 when the node has no such pod, 403 when the pod asks for no such token, and see
    /// [`Accounts::issue`].
    pub async fn issue_to_node(&self, node: &str, asked: &OfPod) -> Result<Granted, VerbError> {
        let mut found = asked.account(&self.replica.view(), node);
        if found.is_err() {
            found = asked.account(&*self.replica.read().await?, node);
        }
        let account = found?;
        self.issue(&asked.namespace, &account, &asked.wanted())
            .await
    }

    /// Whether a `TokenRequest` is for a token that the node's session would give it too.
    pub async fn is_for_node(
        &self,
        node: &str,
        namespace: &str,
        wanted: &Wanted,
    ) -> Result<bool, VerbError> {
        let view = self.replica.read().await?;
        let asked = wanted.of_pod(namespace);
        Ok(asked.is_some_and(|asked| asked.account(&view, node).is_ok()))
    }

    /// The document of OpenID Connect Discovery (section 3) with which others find the keys.
    pub fn configuration(&self) -> Value {
        json!({
            "issuer": self.issuer,
            "jwks_uri": format!("{}/openid/v1/jwks", self.issuer),
            "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": [ALGORITHM],
        })
    }

    /// The public keys. 404 in a cluster that has none yet.
    pub fn public_keys(&self) -> Result<Value, VerbError> {
        let keys = self.known(&self.replica.view())?;
        keys.map(|keys| keys.public())
            .ok_or(VerbError::NoSuchResource)
    }
}

fn read(object: &Object) -> Result<Arc<TokenKeys>, VerbError> {
    let record = records::TokenKeys::read(object)
        .ok_or_else(|| internal("a newer version wrote the keys for tokens"))?;
    let keys = TokenKeys::read(record.keys.iter().map(String::as_str)).map_err(internal)?;
    Ok(Arc::new(keys))
}

fn internal(error: impl std::fmt::Display) -> VerbError {
    VerbError::Internal(error.to_string())
}

fn account_key(namespace: &str, name: &str) -> Key {
    Key::of::<ServiceAccount>(namespace, name)
}

#[cfg(test)]
mod tests;
