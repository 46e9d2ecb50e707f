//! What servers and gateways tell each other about Deployments that may sleep (ADR 40).

use serde::{Deserialize, Serialize};

/// The topic of a node's session. It has an [`Order`] for each such Deployment, under the key
/// `NAMESPACE/NAME`. A note is a list of keys with their [`Report`]s.
pub const TOPIC: &str = "sleep";

/// What a gateway does with the requests for one Deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Order {
    /// The Deployment's namespace.
    pub namespace: String,
    /// The Services that select its pods.
    pub services: Vec<String>,
    /// See [`Mode`].
    pub mode: Mode,
}

/// In every mode, a request is held while there is no pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Mode {
    /// Pass requests on.
    Open,
    /// Report whether it is idle. If so, hold requests from then on.
    Asked {
        /// Goes back in [`Report::Idle`].
        round: i64,
        /// How long no request must have been open.
        idle_seconds: u32,
    },
    /// Hold requests, and report them.
    Asleep,
    /// Hold requests.
    Waking,
}

/// What a gateway has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Report {
    /// A request was open so many seconds ago.
    Used(u32),
    /// It is idle in this round, and requests are held.
    Idle(i64),
}

impl Order {
    /// An order for the Services of one namespace.
    #[must_use]
    pub const fn new(namespace: String, services: Vec<String>, mode: Mode) -> Self {
        Self {
            namespace,
            services,
            mode,
        }
    }
}
