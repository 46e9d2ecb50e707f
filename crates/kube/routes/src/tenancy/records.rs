//! What the store keeps about traffic. The API does not serve it, so no user can write it.

use crate::limits::{HOLD_SECONDS, USE_BYTES};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The resource of all these records.
pub const RESOURCE: &str = "traffic.pontoon";

const API_VERSION: &str = "pontoon/v1";
const KIND: &str = "Traffic";

/// One record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Record {
    /// The rules are in force. All excuses of the upgrade were stored before it.
    Enforced,
    /// A namespace has got a host name.
    Claim(Claim),
    /// An object may do what the rules forbid.
    Excuse(Excuse),
}

/// A namespace has got a host name, as its owner or from its owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub(super) name: String,
    pub(super) namespace: String,
    /// The lower one came first.
    pub(super) rank: u64,
    /// Whether it lasts only while the owner of a wildcard above it, or an administrator, agrees.
    pub(super) lent: bool,
    /// Since when the namespace does not use it, in seconds of Unix time.
    pub(super) released: Option<i64>,
}

/// What one object may do against the rules. It ends with the object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Excuse {
    /// The object's resource.
    pub resource: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// What it is about, such as a host and a port.
    pub subject: String,
    /// What the object does with the subject, such as its paths.
    pub uses: BTreeSet<String>,
}

#[derive(Deserialize)]
pub(super) struct Stored {
    pub(super) record: Record,
}

impl Record {
    /// Its name in the store.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Enforced => "enforced".to_owned(),
            Self::Claim(claim) => Claim::prefix(&claim.name) + &claim.namespace,
            Self::Excuse(excuse) => Excuse::record_name(&excuse.uid, &excuse.subject),
        }
    }

    /// The object that is stored.
    #[must_use]
    pub fn object(&self) -> Value {
        json!({"apiVersion": API_VERSION, "kind": KIND, "metadata": {"name": self.name()}, "record": self})
    }

    /// Whether a value is the [`Record::object`] of a record.
    #[must_use]
    pub fn is_object(value: &Value) -> bool {
        value["apiVersion"] == API_VERSION && value["kind"] == KIND
    }

    pub(super) const fn claim(&self) -> Option<&Claim> {
        match self {
            Self::Claim(claim) => Some(claim),
            _ => None,
        }
    }

    pub(super) const fn excuse(&self) -> Option<&Excuse> {
        match self {
            Self::Excuse(excuse) => Some(excuse),
            _ => None,
        }
    }
}

impl Claim {
    /// The names of all records for one host name are this text and a namespace.
    pub(super) fn prefix(name: &str) -> String {
        format!("claim/{name}/")
    }

    pub(super) fn end(&self) -> Option<i64> {
        Some(self.released?.saturating_add(HOLD_SECONDS))
    }
}

impl Excuse {
    /// An excuse for the object with this resource, namespace, name and uid.
    #[must_use]
    pub fn new(
        [resource, namespace, name, uid]: [&str; 4],
        subject: &str,
        uses: BTreeSet<String>,
    ) -> Self {
        Self {
            resource: resource.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
            subject: subject.to_owned(),
            uses,
        }
    }

    /// The name of its record.
    #[must_use]
    pub fn record_name(uid: &str, subject: &str) -> String {
        format!("excuse/{uid}/{subject}")
    }

    /// Reads a stored record, if it is an excuse.
    #[must_use]
    pub fn read(json: &[u8]) -> Option<Self> {
        let stored: Stored = serde_json::from_slice(json).ok()?;
        stored.record.excuse().cloned()
    }

    /// A use as it is stored.
    pub(super) fn cut(text: &str) -> &str {
        &text[..text.floor_char_boundary(USE_BYTES)]
    }
}
