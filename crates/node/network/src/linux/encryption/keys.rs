//! The node's private keys, and when they change. Pure.
//!
//! A new key is announced first, and used once the cluster has it. So a node that reaches no server
//! goes on with the key that the others know.

use crate::limits::KEY_LIFETIME_SECONDS;
use pontoon_policy::encryption::{Member, PublicKey};
use serde::{Deserialize, Serialize};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Keys {
    pub(super) current: PrivateKey,
    next: Option<PrivateKey>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PrivateKey {
    pub(super) secret: [u8; 32],
    pub(super) public: PublicKey,
    /// Seconds since 1970.
    made: i64,
    /// What the node's annotation said when it was made.
    rotation: String,
}

impl std::fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut shown = f.debug_struct("PrivateKey");
        shown.field("public", &self.public).finish_non_exhaustive()
    }
}

impl PrivateKey {
    fn new(secret: [u8; 32], own: Option<&Member>, now: i64) -> Self {
        Self {
            secret,
            public: PublicKey::new(x25519(secret, X25519_BASEPOINT_BYTES)),
            made: now,
            rotation: own.map(|it| it.rotation.clone()).unwrap_or_default(),
        }
    }
}

impl Keys {
    pub(super) fn new(random: [u8; 32], own: Option<&Member>, now: i64) -> Self {
        Self {
            current: PrivateKey::new(random, own, now),
            next: None,
        }
    }

    /// Goes on to the next key if the cluster has it.
    pub(super) fn adopt(&mut self, own: &Member) {
        let known = own.announced.as_ref().map(|it| it.key);
        if let Some(next) = self.next.take_if(|next| Some(next.public) == known) {
            self.current = next;
        }
    }

    /// The same keys with a next one, if that is due.
    pub(super) fn renewed(&self, random: [u8; 32], own: &Member, now: i64) -> Option<Self> {
        let is_due = now.abs_diff(self.current.made) >= KEY_LIFETIME_SECONDS
            || own.rotation != self.current.rotation;
        (is_due && self.next.is_none()).then(|| Self {
            current: self.current.clone(),
            next: Some(PrivateKey::new(random, Some(own), now)),
        })
    }

    /// The key that the cluster is to have.
    pub(super) fn announced(&self) -> PublicKey {
        self.next.as_ref().unwrap_or(&self.current).public
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_policy::encryption::Announcement;

    fn known_by(key: PublicKey) -> Member {
        let mut own = Member::new([10, 0, 0, 1].into(), "10.244.1.0/24".parse().unwrap());
        own.announced = Some(Announcement::new(key));
        own
    }

    #[test]
    fn an_old_key_is_used_until_the_cluster_has_the_next() {
        let first = Keys::new([1; 32], None, 0);
        let (own, end) = (known_by(first.announced()), KEY_LIFETIME_SECONDS as i64);
        assert_eq!(first.renewed([2; 32], &own, end - 1), None);
        let mut keys = first.renewed([2; 32], &own, end).unwrap();
        assert_eq!(keys.renewed([3; 32], &own, end), None);
        keys.adopt(&own);
        assert_eq!(keys.current, first.current);
        assert_ne!(keys.announced(), first.announced());
        keys.adopt(&known_by(keys.announced()));
        assert_eq!(keys, Keys::new([2; 32], None, end));
    }

    #[test]
    fn each_change_of_the_annotation_makes_one_key() {
        let first = Keys::new([1; 32], None, 0);
        let mut own = known_by(first.announced());
        own.rotation = "now".to_owned();
        let mut keys = first.renewed([2; 32], &own, 0).unwrap();
        own.announced = Some(Announcement::new(keys.announced()));
        keys.adopt(&own);
        assert_eq!(keys.renewed([3; 32], &own, 0), None);
        assert!(!format!("{keys:?}").contains("secret"));
    }
}
