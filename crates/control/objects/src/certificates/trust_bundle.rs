//! What clients trust once the cluster's authorities have been replaced (ADR 31). Before the first
//! replacement there is no such record.

use pontoon_state::View;
use pontoon_state::records::Record;
use serde::{Deserialize, Serialize};

/// The record. It holds no private key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TrustBundle {
    /// The certificates to trust, as PEM: the old and the new one, or only the new one.
    pub certificates: String,
    /// What [`Self::certificates`] was earlier in the last replacement, the oldest first.
    pub earlier: Vec<String>,
    /// The ids of the keys for tokens that the last replacement retires.
    pub old_token_keys: Vec<String>,
}

impl Record for TrustBundle {
    const RESOURCE: &'static str = "trustbundles.pontoon";
    const KIND: &'static str = "TrustBundle";
}

impl TrustBundle {
    /// The name of the only record.
    pub const NAME: &'static str = "cluster";

    /// The record, if there is one.
    #[must_use]
    pub fn of(view: &View) -> Option<Self> {
        Some(Self::find(view, Self::NAME)?.0)
    }

    /// The record, or else a bundle of the certificate with which the cluster was made.
    #[must_use]
    pub fn or_first(view: &View, first: &str) -> Self {
        Self::of(view).unwrap_or_else(|| Self {
            certificates: first.to_owned(),
            ..Self::default()
        })
    }

    /// Makes these the certificates to trust.
    pub fn succeed(&mut self, certificates: String) {
        let before = std::mem::replace(&mut self.certificates, certificates);
        self.earlier.push(before);
    }
}
