//! The tokens in Secrets of the type `kubernetes.io/service-account-token`.
//!
//! Such a token is valid while its Secret holds a token with its id. When the cluster's authorities are
//! replaced, the token is signed again and keeps its id. So both work until the old key is removed.

use super::Accounts;
use super::check::Fault;
use super::request::{self, SECONDS_MAX, Wanted};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use pontoon_identity::TokenKeys;
use pontoon_identity::account_token::Claims;
use pontoon_state::{Key, View};
use std::sync::Arc;

const TYPE: &str = "kubernetes.io/service-account-token";

impl Accounts {
    /// The token of a Secret of the type `kubernetes.io/service-account-token`.
    ///
    /// # Errors
    /// Why there is none.
    pub fn token_of_secret(
        &self,
        view: &View,
        account: &str,
        secret: &Key,
        now: Timestamp,
    ) -> Result<String, String> {
        let keys = self.known(view).map_err(|error| error.to_string())?;
        let keys = keys.ok_or("the cluster has no key for tokens yet")?;
        let id = read(view, &secret.namespace, &secret.name)
            .and_then(|stored| self.id_in(&keys, &stored))
            .unwrap_or_else(|| self.world.entropy().uuid().to_string());
        let (whose, wanted) = (
            (&*secret.namespace, account),
            Wanted::of_secret(&secret.name),
        );
        let claims = request::claims(view, whose, &wanted, &self.issuer, (now, id));
        let claims = claims.map_err(|error| error.to_string())?;
        keys.sign(&claims).map_err(|error| error.to_string())
    }

    /// Refuses a token that was issued into a Secret, and has been replaced or removed there.
    pub(super) fn check_current(
        &self,
        view: &View,
        keys: &Arc<TokenKeys>,
        claims: &Claims,
    ) -> Result<(), Fault> {
        let bound = &claims.kubernetes;
        // A TokenRequest can bind a token to a Secret too. That one expires, and is never in the Secret.
        let lasts = claims.exp - claims.iat == SECONDS_MAX;
        let Some(named) = bound.secret.as_ref().filter(|_| lasts) else {
            return Ok(());
        };
        let is_current = read(view, &bound.namespace, &named.name).is_some_and(|secret| {
            secret.type_.as_deref() != Some(TYPE)
                || self.id_in(keys, &secret).as_ref() == Some(&claims.jti)
        });
        if is_current {
            return Ok(());
        }
        Err(Fault::Missing(format!(
            "Secret {}/{} no longer holds this token",
            bound.namespace, named.name
        )))
    }

    fn id_in(&self, keys: &Arc<TokenKeys>, secret: &Secret) -> Option<String> {
        let token = std::str::from_utf8(&secret.data.as_ref()?.get("token")?.0).ok()?;
        Some(self.verified.claims(keys, token).ok()?.jti.clone())
    }
}

fn read(view: &View, namespace: &str, name: &str) -> Option<Secret> {
    view.of::<Secret>().find(namespace, name)?.content().ok()
}
