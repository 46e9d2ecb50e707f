//! A Secret of type `kubernetes.io/service-account-token` gets a token that lasts as long as the
//! Secret. It waits for its account, and once it is filled it is deleted with that account. It
//! follows a replacement of the cluster's authorities.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::summaries::{May as _, SecretType, may};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use pontoon_api::Resource as _;
use pontoon_objects::access::Issuer;
use pontoon_objects::access::trust_bundle::TrustBundle;
use pontoon_state::records::{Member, Record as _, TokenKeys};
use pontoon_state::{Change, Key, View, level};
use std::sync::Arc;

const TYPE: &str = "kubernetes.io/service-account-token";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";

pub(super) struct TokenSecrets {
    pub(super) issuer: Arc<dyn Issuer>,
    pub(super) root_certificate: String,
}

fn is_for_token(kind: &SecretType) -> bool {
    kind.name.as_deref() == Some(TYPE)
}

fn candidates(view: &View, namespace: Option<&str>) -> Vec<Key> {
    let found = view
        .of::<Secret>()
        .list(namespace)
        .filter(|secret| secret.may(is_for_token));
    found.map(|secret| secret.key().clone()).collect()
}

impl Controller for TokenSecrets {
    fn name(&self) -> &'static str {
        "serviceaccount-token-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match &*key.resource {
            Secret::RESOURCE if may(view, change.object(), is_for_token) => wake(key.clone()),
            ServiceAccount::RESOURCE => candidates(view, Some(&key.namespace))
                .into_iter()
                .for_each(wake),
            TokenKeys::RESOURCE | Member::RESOURCE | TrustBundle::RESOURCE => {
                self.keys(view).into_iter().for_each(wake)
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        candidates(view, None)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(base) = view.get(key).filter(|base| !base.meta.deleting) else {
            return Ok(Plan::default());
        };
        let secret: Secret = base.content()?;
        if secret.type_.as_deref() != Some(TYPE)
            || secret.immutable == Some(true)
            || level::of(view) < level::ANY_KIND
        {
            return Ok(Plan::default());
        }
        let annotations = secret.metadata.annotations.unwrap_or_default();
        let annotation = |name: &str| annotations.get(name).map_or("", String::as_str);
        let data = secret.data.unwrap_or_default();
        let trusts = |pem: &str| data.get("ca.crt").is_some_and(|it| it.0 == pem.as_bytes());
        let (name, uid) = (annotation(ACCOUNT_NAME), annotation(ACCOUNT_UID));
        let bundle = TrustBundle::or_first(view, &self.root_certificate);
        let age = bundle.earlier.iter().position(|old| trusts(old));
        let account = view.of::<ServiceAccount>().find(&key.namespace, name);
        let Some(account) = account.filter(|account| uid.is_empty() || *account.meta().uid == *uid)
        else {
            // A Secret that was copied from another cluster is its user's data.
            let is_ours = !uid.is_empty() && (trusts(&bundle.certificates) || age.is_some());
            return Ok(if is_ours {
                Plan::of([Intent::delete(base)])
            } else {
                Plan::default()
            });
        };
        let has_token = data.get("token").is_some_and(|token| !token.0.is_empty());
        if has_token && age.is_none() {
            return Ok(Plan::default());
        }
        let mut object = base.value()?;
        // A Secret that has only the old authority has a token of an old key.
        if !has_token || age == Some(0) {
            let token = self.issuer.token(view, name, key, context.now);
            object["data"]["token"] = BASE64_STANDARD
                .encode(token.map_err(PlanError::Impossible)?)
                .into();
        }
        object["metadata"]["annotations"][ACCOUNT_UID] = (*account.meta().uid).into();
        object["data"]["ca.crt"] = BASE64_STANDARD.encode(&bundle.certificates).into();
        object["data"]["namespace"] = BASE64_STANDARD.encode(&*key.namespace).into();
        Ok(Plan::of([Intent::update(base, object)]))
    }
}
