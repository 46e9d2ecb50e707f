//! Protections that a pod can ask for and that not every runtime or node enforces.
//!
//! A caller asks [`Capabilities::enforces`](crate::Capabilities::enforces) before it relies on one.
//! A runtime that does not know a protection then does not get the pod.

use serde::{Deserialize, Serialize};

use super::spec::SandboxSpec;

/// One such protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Protection {
    /// `hostUsers: false`: see [`SandboxSpec::set_own_users`].
    UserNamespace,
    /// An [`AppArmor`] profile.
    AppArmor,
    /// `recursiveReadOnly`: the mounts below a read-only volume are read-only too.
    RecursiveReadOnly,
    /// [`DeviceEdits`](crate::DeviceEdits) are carried out, or the start is refused.
    DeviceEdits,
}

/// The AppArmor profile of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AppArmor {
    /// The runtime's own profile where the node has AppArmor, and none elsewhere.
    #[default]
    Unspecified,
    /// The runtime's own profile.
    RuntimeDefault,
    /// A profile that is loaded on the node.
    Profile(String),
    /// None.
    Unconfined,
}

impl AppArmor {
    /// Whether the container must not run without a profile.
    #[must_use]
    pub fn is_required(&self) -> bool {
        matches!(self, Self::RuntimeDefault | Self::Profile(_))
    }
}

/// The label behind [`SandboxSpec::has_own_users`]. Kubernetes permits no colon in the name of a
/// label, so a pod cannot have it.
const OWN_USERS: &str = "pontoon:own-users";

impl SandboxSpec {
    /// Asks for a user namespace in which no user is one of the node. The runtime then makes the
    /// pod's network namespace too: see [`Runtime::own_network`](crate::Runtime::own_network).
    pub fn set_own_users(&mut self) {
        self.labels.insert(OWN_USERS.to_owned(), String::new());
    }

    /// Whether [`SandboxSpec::set_own_users`] was called.
    #[must_use]
    pub fn has_own_users(&self) -> bool {
        self.labels.contains_key(OWN_USERS)
    }
}
