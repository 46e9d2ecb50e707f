//! Who asks. The TLS acceptor reads the client certificate and puts an [`Identity`] into the request's
//! extensions. A request may have a token instead, and may ask to act as another user (`sender.rs`).

pub(crate) mod bearer;
pub(crate) mod impersonation;
pub mod oidc;
mod sender;

pub use pontoon_identity::Identity;
pub use pontoon_identity::authority::{ADMINISTRATORS, NODE_PREFIX, NODES};
use pontoon_identity::peer::AUTHENTICATED;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// What the user name of a service account begins with, as in Kubernetes.
pub const ACCOUNT_PREFIX: &str = "system:serviceaccount:";
/// The group of all service accounts, as in Kubernetes.
pub const ACCOUNTS: &str = "system:serviceaccounts";

fn user(name: String, groups: &[&str]) -> Identity {
    let groups = groups.iter().chain(&[AUTHENTICATED]);
    Identity {
        user: name,
        groups: groups.map(|group| (*group).to_owned()).collect(),
        uid: String::new(),
        extra: BTreeMap::new(),
    }
}

/// A member of `system:masters`: what tests and the server's own parts act as.
#[must_use]
pub fn administrator(name: &str) -> Identity {
    user(name.to_owned(), &[ADMINISTRATORS])
}

/// The agent of a node.
#[must_use]
pub fn agent(node: &str) -> Identity {
    user(format!("{NODE_PREFIX}{node}"), &[NODES])
}

/// A service account.
#[must_use]
pub fn account(namespace: &str, name: &str) -> Identity {
    let of_namespace = format!("{ACCOUNTS}:{namespace}");
    let name = format!("{ACCOUNT_PREFIX}{namespace}:{name}");
    user(name, &[ACCOUNTS, &of_namespace])
}

/// The user as reviews and the audit log tell it.
pub(crate) fn user_info(identity: &Identity) -> Value {
    let mut user = json!({"username": identity.user, "groups": identity.groups});
    if !identity.uid.is_empty() {
        user["uid"] = json!(identity.uid);
    }
    if !identity.extra.is_empty() {
        user["extra"] = json!(identity.extra);
    }
    user
}
