//! The keys that what a cluster's servers store is sealed with.
//!
//! A keyring gains keys by rotation and from other servers, and encrypts with its newest key. Keys
//! are ordered by generation. Two servers that rotate at the same moment make two keys of one
//! generation. The random half of their ids then gives the same order on all servers. So servers
//! need no agreement: all that know the same keys encrypt with the same one.
//!
//! The stored form is JSON, with the keys in ascending order: `{"format":1,"keys":[{"id":"…16
//! digits…","secret":"…base64…","check":"…"}]}`. Each key has a fingerprint, so a damaged secret is
//! noticed. A joining server gets this form, and so does the receiver of a snapshot. On disk it may
//! be wrapped ([`crate::vault`]).

use crate::limits::{KEYRING_KEYS, KEYRING_KEYS_MERGED};
use crate::seal::Secret;
use crate::token::{NoRandomness, hex, unhex};
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The form that is written and read.
const FORMAT: u32 = 1;

/// Names a key for ever: its generation, and what tells it from others of that generation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(u64);

impl KeyId {
    /// Of its form as a number.
    #[must_use]
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// As a number, which sorts as keys follow each other.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Behind every key of a generation.
    #[must_use]
    pub const fn last_of(generation: u32) -> Self {
        Self(((generation as u64) << 32) | u32::MAX as u64)
    }

    /// How many keys came before, and one: what people see of it.
    #[must_use]
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the upper half alone is left"
    )]
    pub const fn generation(self) -> u32 {
        (self.0 >> 32) as u32
    }

    fn generate(generation: u32) -> Result<Self, NoRandomness> {
        let mut random = [0; 4];
        SystemRandom::new()
            .fill(&mut random)
            .map_err(|_| NoRandomness)?;
        Ok(Self(
            (u64::from(generation) << 32) | u64::from(u32::from_le_bytes(random)),
        ))
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({:08x})", self.generation(), self.0 & 0xffff_ffff)
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyId({self})")
    }
}

/// Keys by id. There is always one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyring {
    keys: BTreeMap<KeyId, Secret>,
}

/// A keyring cannot be read or changed. It is as before.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// Something else, or damaged.
    #[error("this version cannot read the keyring: {0}")]
    Unreadable(String),
    /// Two different keys have one id.
    #[error(
        "two different keys are named {0}: one of the keyrings is damaged or another cluster's"
    )]
    Conflict(KeyId),
    /// Too many keys are in use at once.
    #[error(
        "{0} keys are in use at once: wait until old data is encrypted again; `pontoon cluster keys` shows the progress"
    )]
    Full(usize),
    /// No key can be made.
    #[error(transparent)]
    NoRandomness(#[from] NoRandomness),
}

#[derive(Serialize, Deserialize)]
struct Form {
    format: u32,
    keys: Vec<KeyForm>,
}

#[derive(Serialize, Deserialize)]
struct KeyForm {
    id: String,
    secret: String,
    check: String,
}

impl Keyring {
    /// A new cluster's, with one key that nobody knows.
    ///
    /// # Errors
    /// [`NoRandomness`].
    pub fn generate() -> Result<Self, NoRandomness> {
        Ok(Self {
            keys: BTreeMap::from([(KeyId::generate(1)?, Secret::generate()?)]),
        })
    }

    /// With one given key.
    #[must_use]
    pub fn single(id: KeyId, secret: Secret) -> Self {
        Self {
            keys: BTreeMap::from([(id, secret)]),
        }
    }

    /// The key to seal with.
    #[must_use]
    pub fn newest(&self) -> KeyId {
        *self.keys.last_key_value().expect("a keyring has a key").0
    }

    /// Every key, oldest first.
    pub fn keys(&self) -> impl Iterator<Item = (KeyId, &Secret)> {
        self.keys.iter().map(|(id, secret)| (*id, secret))
    }

    /// Adds a key newer than all.
    ///
    /// # Errors
    /// [`KeyringError`].
    pub fn rotate(&mut self) -> Result<KeyId, KeyringError> {
        if self.keys.len() >= KEYRING_KEYS {
            return Err(KeyringError::Full(self.keys.len()));
        }
        let id = KeyId::generate(self.newest().generation().saturating_add(1))?;
        self.keys.insert(id, Secret::generate()?);
        Ok(id)
    }

    /// Adds every missing key of `other`, to read what another server has encrypted. Returns
    /// whether it added one.
    ///
    /// # Errors
    /// [`KeyringError`]; nothing is taken.
    pub fn merge(&mut self, other: &Self) -> Result<bool, KeyringError> {
        self.take(other, |_| true)
    }

    /// Adds the keys of `other` that are newer than all own keys, to encrypt with the same key as
    /// other servers. Returns whether it added one.
    ///
    /// # Errors
    /// [`KeyringError`]; nothing is taken.
    pub fn follow(&mut self, other: &Self) -> Result<bool, KeyringError> {
        let newest = self.newest();
        self.take(other, |id| id > newest)
    }

    fn take(&mut self, other: &Self, wanted: impl Fn(KeyId) -> bool) -> Result<bool, KeyringError> {
        let mut keys = self.keys.clone();
        for (id, secret) in &other.keys {
            match keys.get(id) {
                Some(present) if present != secret => return Err(KeyringError::Conflict(*id)),
                None if wanted(*id) => drop(keys.insert(*id, secret.clone())),
                _ => {}
            }
        }
        if keys.len() > KEYRING_KEYS_MERGED {
            return Err(KeyringError::Full(keys.len()));
        }
        let more = keys.len() > self.keys.len();
        self.keys = keys;
        Ok(more)
    }

    /// Forgets the keys before `oldest`, but never the newest. Gives whether there was one.
    pub fn retire_before(&mut self, oldest: KeyId) -> bool {
        let kept = self.keys.split_off(&oldest.min(self.newest()));
        let retired = !self.keys.is_empty();
        self.keys = kept;
        retired
    }

    /// The durable form: whoever has it can open everything.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let keys = self.keys.iter().map(|(id, secret)| KeyForm {
            id: hex(&id.0.to_be_bytes()),
            secret: secret.reveal(),
            check: secret.fingerprint(),
        });
        let form = Form {
            format: FORMAT,
            keys: keys.collect(),
        };
        serde_json::to_vec(&form).expect("a struct of text always encodes")
    }

    /// Reads [`Keyring::encode`]'s form.
    ///
    /// # Errors
    /// [`KeyringError::Unreadable`]. It repeats nothing of what it read.
    pub fn decode(bytes: &[u8]) -> Result<Self, KeyringError> {
        let unreadable = |detail: &str| KeyringError::Unreadable(detail.to_owned());
        let form: Form = serde_json::from_slice(bytes).map_err(|error| {
            let place = format!("line {}, column {}", error.line(), error.column());
            unreadable(&format!("it is not the JSON of one ({place})"))
        })?;
        if form.format != FORMAT {
            return Err(unreadable(&format!(
                "it has format {}, this version reads {FORMAT}",
                form.format
            )));
        }
        let mut keys = BTreeMap::new();
        for (index, key) in form.keys.iter().enumerate() {
            let id = unhex(&key.id)
                .map(u64::from_be_bytes)
                .ok_or_else(|| unreadable(&format!("the id of key {index} is damaged")))?;
            let secret = Secret::parse(&key.secret)
                .filter(|secret| secret.fingerprint() == key.check)
                .ok_or_else(|| unreadable(&format!("key {index} is damaged")))?;
            if keys.insert(KeyId(id), secret).is_some() {
                return Err(unreadable(&format!("key {index} is there twice")));
            }
        }
        if keys.is_empty() || keys.len() > KEYRING_KEYS_MERGED {
            return Err(unreadable("it holds no key, or too many"));
        }
        Ok(Self { keys })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn it_is_read_as_it_was_written_and_not_when_a_secret_is_damaged() {
        let mut keyring = Keyring::generate().unwrap();
        keyring.rotate().unwrap();
        let form = keyring.encode();
        assert_eq!(Keyring::decode(&form).unwrap(), keyring);
        let secret = keyring.keys().next().unwrap().1.reveal();
        let text = String::from_utf8(form).unwrap();
        for (at, _) in secret.char_indices() {
            let mut damaged = secret.clone();
            let other = if &damaged[at..=at] == "A" { "B" } else { "A" };
            damaged.replace_range(at..=at, other);
            let damaged = text.replace(&secret, &damaged);
            let error = Keyring::decode(damaged.as_bytes()).unwrap_err().to_string();
            assert!(error.contains("key 0 is damaged"), "{error}");
            assert!(!error.contains(&secret));
        }
        for wrong in [
            "",
            "{}",
            r#"{"format":1,"keys":[]}"#,
            r#"{"format":2,"keys":[]}"#,
        ] {
            Keyring::decode(wrong.as_bytes()).unwrap_err();
        }
    }

    #[test]
    fn the_newest_key_follows_the_others_and_old_ones_can_go() {
        let mut keyring = Keyring::generate().unwrap();
        let first = keyring.newest();
        let second = keyring.rotate().unwrap();
        assert_eq!((first.generation(), second.generation()), (1, 2));
        assert_eq!(keyring.newest(), second);
        assert!(!keyring.retire_before(first));
        assert!(keyring.retire_before(second));
        assert_eq!(keyring.keys().count(), 1);
        assert!(!keyring.retire_before(KeyId::new(u64::MAX)));
        assert_eq!(keyring.newest(), second, "the last one stays");
    }

    #[test]
    fn servers_that_have_heard_of_the_same_keys_seal_with_the_same() {
        let (one, mut left) = (Keyring::generate().unwrap(), Keyring::generate().unwrap());
        left.keys = one.keys.clone();
        let mut right = one;
        left.rotate().unwrap();
        right.rotate().unwrap();
        let (before_left, before_right) = (left.clone(), right.clone());
        let moved = (
            left.follow(&before_right).unwrap(),
            right.follow(&before_left).unwrap(),
        );
        assert_eq!(left.newest(), right.newest());
        assert!(moved.0 ^ moved.1, "one had the newer of the two");
        assert!(left.merge(&before_right).unwrap() || right.merge(&before_left).unwrap());
        assert_eq!(left, right);
    }

    #[test]
    fn a_key_is_never_replaced_by_another_of_its_name() {
        let mut keyring = Keyring::generate().unwrap();
        let id = keyring.newest();
        let other = Keyring {
            keys: BTreeMap::from([(id, Secret::generate().unwrap())]),
        };
        assert!(matches!(keyring.merge(&other), Err(KeyringError::Conflict(found)) if found == id));
    }

    #[test]
    fn rotations_that_run_away_are_refused() {
        let mut keyring = Keyring::generate().unwrap();
        for _ in 1..KEYRING_KEYS {
            keyring.rotate().unwrap();
        }
        assert!(matches!(
            keyring.rotate(),
            Err(KeyringError::Full(KEYRING_KEYS))
        ));
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = Keyring::decode(&bytes);
        }
    }
}
