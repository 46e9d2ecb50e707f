//! Who asks. The TLS acceptor reads the client certificate and puts an [`Identity`] into the request's
//! extensions. A request may have a token instead, and may ask to act as another user (`sender.rs`).

pub(crate) mod bearer;
pub(crate) mod impersonation;
pub mod oidc;
mod sender;

pub use pontoon_identity::Identity;
pub use pontoon_identity::authority::{ADMINISTRATORS, NODE_PREFIX, NODES};
pub use pontoon_identity::users::{ACCOUNT_PREFIX, ACCOUNTS, account, administrator, agent};
use serde_json::{Value, json};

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
