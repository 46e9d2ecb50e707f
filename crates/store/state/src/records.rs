//! The cluster's own records: its members, join tokens, revoked certificates, replaced members, and
//! the keys that sign the tokens of service accounts.
//!
//! They are replicated like objects, through transactions with preconditions. No kind has the
//! resource in their keys, so REST and gRPC do not list or watch them. No record holds the secret
//! of a join token.
//!
//! The record of a member is never deleted. Its id must not be used again, and a removed member
//! must be able to learn that it was removed.

use crate::key::Key;
use crate::object::Object;
use crate::{View, encode, encoding::Encoded};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;

/// The resource of members' records, named by their ids.
pub const MEMBERS: &str = "members.pontoon";
/// The resource of join tokens' records, named by their ids.
pub const TOKENS: &str = "tokens.pontoon";
/// The resource of revocations, named by what is revoked.
pub const REVOCATIONS: &str = "revocations.pontoon";
/// The resource of replacements, named by the members that were replaced.
pub const REPLACEMENTS: &str = "replacements.pontoon";
/// The resource of the keys that sign the tokens of service accounts.
pub const TOKEN_KEYS: &str = "tokenkeys.pontoon";
/// The resource of the last upgrade and the last reboot.
#[doc(hidden)]
pub const MAINTENANCE: &str = "maintenance.pontoon";

/// What a member should be. The leader changes Raft's configuration to match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Wish {
    /// Gets the log, catches up, and then votes.
    Voter,
    /// Gets the log and does not vote.
    Learner,
    /// Takes no part any more.
    Removed,
}

/// A member's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// What it should be.
    pub wish: Wish,
    /// Where the other members reach it: `HOST:PORT`.
    pub peer_address: String,
    /// Where clients reach it: `HOST:PORT`.
    pub api_address: String,
    /// The version it runs.
    #[serde(default)]
    pub version: String,
    /// The forms of data that it understands: see [`crate::level`].
    #[serde(default = "first_level")]
    pub level: u32,
    /// When its record was made, RFC 3339.
    #[serde(default)]
    pub since: String,
}

const fn first_level() -> u32 {
    1
}

/// A join token's record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// `server` or `agent`.
    pub role: String,
    /// The SHA-256 of its secret, in hexadecimal.
    pub hash: String,
    /// When it expires, RFC 3339.
    pub expires: String,
    /// The only node name for which it can be used. Empty for any name.
    #[serde(default)]
    pub node_name: String,
    /// Who used it: `member/3` or `node/NAME`; empty while unused.
    #[serde(default)]
    pub used_by: String,
    /// The SHA-256 of the attempt that used it. This attempt may ask again.
    #[serde(default)]
    pub attempt: String,
}

/// A revocation. Its name says whose certificates are refused: `node/NAME`, `user/NAME`,
/// `serial/HEX` or `sha256/HEX`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Revocation {
    /// When it was revoked, RFC 3339. Certificates that a node or user got before this time are
    /// refused.
    pub before: String,
    /// When all these certificates have expired, RFC 3339. Then the record may be deleted.
    #[serde(default)]
    pub until: String,
    /// The user who revoked it.
    #[serde(default)]
    pub by: String,
    /// The reason, for people.
    #[serde(default)]
    pub reason: String,
}

/// A member that was replaced because its log or state was damaged. The record is kept for ever,
/// like that of the member itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// The id of the new member.
    pub by: u64,
    /// The SHA-256 of the attempt. Only this attempt may ask again.
    pub attempt: String,
    /// What was damaged, for people.
    #[serde(default)]
    pub reason: String,
    /// When, RFC 3339.
    #[serde(default)]
    pub since: String,
}

/// The keys that sign the tokens of service accounts. There is one such record. It is written once
/// every server is at the level [`ACCOUNT_TOKENS`](crate::level::ACCOUNT_TOKENS).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TokenKeys {
    /// PKCS #8 in Base64. The last one signs, and all of them verify.
    pub keys: Vec<String>,
}

impl TokenKeys {
    /// The name of the only record.
    pub const NAME: &'static str = "serviceaccounts";
}

impl std::fmt::Debug for TokenKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenKeys").finish_non_exhaustive()
    }
}

/// The form of a record.
pub trait Record: Serialize + DeserializeOwned {
    /// The resource of its key.
    const RESOURCE: &'static str;
    /// Its `kind`.
    const KIND: &'static str;

    /// The key of the record with this name.
    #[must_use]
    fn key(name: &str) -> Key {
        Key::new(Self::RESOURCE, "", name)
    }

    /// Encodes it for the store.
    #[must_use]
    fn encoded(&self, name: &str) -> Encoded {
        let object = json!({
            "apiVersion": "pontoon/v1",
            "kind": Self::KIND,
            "metadata": {"name": name},
            "record": serde_json::to_value(self).expect("a struct of text always encodes"),
        });
        encode(&object).expect("the metadata has a name")
    }

    /// Decodes a stored record. `None` when a newer version wrote it in a form that this one cannot
    /// read.
    #[must_use]
    fn read(object: &Object) -> Option<Self> {
        #[derive(Deserialize)]
        struct Stored<R> {
            record: R,
        }
        serde_json::from_slice::<Stored<Self>>(&object.json)
            .ok()
            .map(|stored| stored.record)
    }

    /// The record with this name, and the stored object.
    #[must_use]
    fn find(view: &View, name: &str) -> Option<(Self, Arc<Object>)> {
        let object = view.get(&Self::key(name))?;
        Some((Self::read(object)?, object.clone()))
    }

    /// All records, in the order of their names.
    fn all(view: &View) -> impl Iterator<Item = (String, Self)> {
        view.list(Self::RESOURCE, None)
            .filter_map(|object| Some((object.key.name.to_string(), Self::read(object)?)))
    }
}

impl Record for Member {
    const RESOURCE: &'static str = MEMBERS;
    const KIND: &'static str = "Member";
}

impl Record for Token {
    const RESOURCE: &'static str = TOKENS;
    const KIND: &'static str = "JoinToken";
}

impl Record for TokenKeys {
    const RESOURCE: &'static str = TOKEN_KEYS;
    const KIND: &'static str = "TokenKeys";
}

impl Record for Replacement {
    const RESOURCE: &'static str = REPLACEMENTS;
    const KIND: &'static str = "Replacement";
}

impl Record for Revocation {
    const RESOURCE: &'static str = REVOCATIONS;
    const KIND: &'static str = "Revocation";
}

/// Every member that ever existed, in the order of ids.
#[must_use]
pub fn members(view: &View) -> Vec<(u64, Member)> {
    let mut members: Vec<(u64, Member)> = Member::all(view)
        .filter_map(|(name, member)| Some((name.parse().ok()?, member)))
        .collect();
    members.sort_by_key(|(id, _)| *id);
    members
}

/// Whether a member was removed.
#[must_use]
pub fn is_removed(view: &View, id: u64) -> bool {
    Member::find(view, &id.to_string()).is_some_and(|(member, _)| member.wish == Wish::Removed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Replica as _, Solo, Transaction};

    fn member(wish: Wish) -> Member {
        Member {
            wish,
            peer_address: "10.0.0.1:6444".into(),
            api_address: "10.0.0.1:6443".into(),
            version: "1".into(),
            level: 1,
            since: String::new(),
        }
    }

    #[test]
    fn records_come_back_as_they_were_written_in_the_order_of_ids() {
        let replica = Solo::new();
        for (id, wish) in [(10, Wish::Voter), (9, Wish::Removed)] {
            let name = u64::to_string(&id);
            let put = Transaction::default().put(Member::key(&name), member(wish).encoded(&name));
            let done = futures::executor::block_on(replica.propose(put)).unwrap();
            done.committed().unwrap();
        }
        let view = replica.view();
        assert_eq!(
            members(&view),
            [(9, member(Wish::Removed)), (10, member(Wish::Voter))]
        );
        assert!(is_removed(&view, 9) && !is_removed(&view, 10) && !is_removed(&view, 11));
    }
}
