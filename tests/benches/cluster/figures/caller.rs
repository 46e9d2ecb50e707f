//! Who sends a scenario's requests, and to which servers.

use super::objects::{self, NAMESPACE};
use crate::rest::Rest;
use anyhow::{Context as _, Result};
use http::HeaderValue;
use pontoon_identity::Kubeconfig;
use serde_json::{Value, json};
use std::time::Duration;

/// Of the ServiceAccount, its Role and its RoleBinding.
const NAME: &str = "bench";

/// Pontoon's flow control holds seats back for so long after another user's request (`CONTENTION`
/// in the API server's limits). The administrator's set-up must not count as a competing user.
const CONTENTION: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy)]
pub enum Identity {
    /// With a client certificate.
    Administrator,
    /// A service account with a token and a Role.
    Account,
}

#[derive(Debug, Clone)]
pub struct Caller {
    /// The leader is first.
    pub servers: Vec<Kubeconfig>,
    authorization: Option<HeaderValue>,
}

impl Identity {
    pub const fn title(self) -> &'static str {
        match self {
            Self::Administrator => "administrator",
            Self::Account => "service account",
        }
    }
}

impl Caller {
    pub const fn administrator(servers: Vec<Kubeconfig>) -> Self {
        Self {
            servers,
            authorization: None,
        }
    }

    /// A connection of its own to the leader.
    pub async fn rest(&self) -> Result<Rest> {
        let mut rest = Rest::connect(&self.servers[0]).await?;
        rest.authorization.clone_from(&self.authorization);
        Ok(rest)
    }

    /// Has this administrator set up `identity`, which works once for a cluster.
    pub async fn switch_to(&self, identity: Identity) -> Result<Self> {
        let mut caller = self.clone();
        if matches!(identity, Identity::Account) {
            let token = create_account(&mut self.rest().await?).await;
            let token = token.context("the server gives no service account a Role and a token")?;
            caller.authorization = Some(format!("Bearer {token}").parse()?);
            for server in &mut caller.servers {
                server.credentials = None;
            }
            tokio::time::sleep(CONTENTION).await;
        }
        Ok(caller)
    }
}

/// Returns its token.
async fn create_account(rest: &mut Rest) -> Result<String> {
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": NAME}});
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": NAME},
        "rules": [{
            "apiGroups": [""], "resources": ["configmaps", "pods"],
            "verbs": ["create", "get", "list", "watch"],
        }],
    });
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": NAME},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": NAME},
        "subjects": [{"kind": "ServiceAccount", "name": NAME, "namespace": NAMESPACE}],
    });
    let request = json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
        "spec": {"expirationSeconds": 3600},
    });
    let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{NAMESPACE}");
    for (path, object) in [
        (objects::path("serviceaccounts"), account),
        (format!("{rbac}/roles"), role),
        (format!("{rbac}/rolebindings"), binding),
    ] {
        rest.create(&path, &object).await?;
    }
    let path = objects::path(&format!("serviceaccounts/{NAME}/token"));
    let answer = rest.create(&path, &request).await?;
    let answer: Value = serde_json::from_slice(&answer)?;
    let token = answer["status"]["token"].as_str();
    Ok(token.context("an answer without a token")?.to_owned())
}
