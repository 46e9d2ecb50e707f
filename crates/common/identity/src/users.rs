//! The identities of administrators, nodes and service accounts.

use crate::Identity;
use crate::authority::{ADMINISTRATORS, NODE_PREFIX, NODES};
use crate::peer::AUTHENTICATED;
use std::collections::BTreeMap;

/// What the user name of a service account begins with, as in Kubernetes.
pub const ACCOUNT_PREFIX: &str = "system:serviceaccount:";
/// The group of all service accounts, as in Kubernetes.
pub const ACCOUNTS: &str = "system:serviceaccounts";

/// A user that has signed in, in these groups.
#[must_use]
pub fn user(name: String, groups: &[&str]) -> Identity {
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
