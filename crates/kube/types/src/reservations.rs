//! What a node and a server say to each other about ResourceClaims. The server reads claims and
//! deletes slices for the node, so an agent needs no right to either.

use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The topic of the notes. An agent that prepares claims also names it when its session begins.
pub const TOPIC: &str = "resourceclaims";

/// From a node.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Note {
    /// Asks for all [`Reservation`]s of one of its pods. It is refused while one is missing.
    Use {
        /// The pod's namespace.
        namespace: String,
        /// Its name.
        name: String,
        /// Its uid.
        uid: String,
    },
    /// The driver of this name has left the node, so its slices there must go.
    Gone(String),
}

/// A claim that is allocated, and reserved for a pod.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reservation {
    /// The claim's name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// By driver: `POOL/DEVICE`, followed by `/SHARE` where other claims can have the device too.
    pub devices: BTreeMap<String, BTreeSet<String>>,
    /// Containers, each with a request whose devices it gets. An empty request stands for all.
    pub uses: Vec<(String, String)>,
}

/// Whether a pod names a claim, or a scheduler has made one for its extended resources.
#[must_use]
pub fn has_claims(pod: &Pod) -> bool {
    let mut named = pod.spec.iter().flat_map(|it| &it.resource_claims).flatten();
    named.next().is_some()
        || pod
            .status
            .iter()
            .any(|it| it.extended_resource_claim_status.is_some())
}
