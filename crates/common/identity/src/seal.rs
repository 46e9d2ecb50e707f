//! Sealing: authenticated encryption under one secret, for any number of messages.
//!
//! AES-256-GCM never uses the secret itself. Each [`Cipher`] derives a key of its own from the secret and a random salt
//! (HKDF-SHA256, RFC 5869), and numbers its messages: the number is the nonce. Random nonces under the one secret would have
//! to end after 2^32 messages (NIST SP 800-38D, 8.3), which a log reaches in a day; a number that never repeats under a key that
//! nobody else derives has no such end, and nothing about it must survive a restart. Two ciphers share a key when they draw
//! the same 128 bits of salt.
//!
//! A sealed message is `salt (16) | number (4) | ciphertext | tag (16)`. The context is authenticated and not stored: who opens
//! must know what the message is meant to be, so that one message is never taken for another.

use crate::limits::{SESSION_MESSAGES, SESSIONS_KEPT};
use crate::token::{NoRandomness, hex, unhex};
use arc_swap::ArcSwap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf;
use ring::rand::{SecureRandom as _, SystemRandom};
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

/// Bytes of a secret.
pub const SECRET_BYTES: usize = 32;

/// Bytes that sealing adds to a message.
pub const OVERHEAD_BYTES: usize = SALT_BYTES + NUMBER_BYTES + TAG_BYTES;

const SALT_BYTES: usize = 16;
const NUMBER_BYTES: usize = 4;
const TAG_BYTES: usize = 16;

/// 256 random bits that keys are derived from.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; SECRET_BYTES]);

// Whoever reads a log must not be able to open what is sealed.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secret({})", self.fingerprint())
    }
}

impl Secret {
    /// A secret that nobody knows.
    ///
    /// # Errors
    /// [`NoRandomness`].
    pub fn generate() -> Result<Self, NoRandomness> {
        let mut bytes = [0; SECRET_BYTES];
        SystemRandom::new()
            .fill(&mut bytes)
            .map_err(|_| NoRandomness)?;
        Ok(Self(bytes))
    }

    /// Of given bytes.
    #[must_use]
    pub const fn new(bytes: [u8; SECRET_BYTES]) -> Self {
        Self(bytes)
    }

    /// Reads base64 or hexadecimal, with white space around it. `None` when it is neither, or not of [`SECRET_BYTES`] bytes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if text.len() == 2 * SECRET_BYTES {
            return unhex(&text.to_ascii_lowercase()).map(Self);
        }
        let bytes = STANDARD.decode(text).ok()?;
        Some(Self(bytes.try_into().ok()?))
    }

    /// In base64: whoever has this can open all that was sealed with it.
    #[must_use]
    pub fn reveal(&self) -> String {
        STANDARD.encode(self.0)
    }

    /// Tells secrets apart, and tells nothing about them: eight bytes of a hash, in hexadecimal.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        let hash = Sha256::new()
            .chain_update(b"pontoon secret fingerprint")
            .chain_update(self.0)
            .finalize();
        hex(&hash[..8])
    }
}

/// A sealed message is not what was sealed in this context under this secret. Nothing of it can be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("it is not what was sealed here under this key")]
pub struct Refused;

/// Seals and opens under one secret. Any number of threads may.
pub struct Cipher {
    root: hkdf::Prk,
    session: ArcSwap<Session>,
    /// Derived keys of messages that were opened.
    known: RwLock<HashMap<[u8; SALT_BYTES], Arc<LessSafeKey>>>,
}

impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cipher").finish_non_exhaustive()
    }
}

/// The key that is sealed with, and how many messages it has sealed.
struct Session {
    salt: [u8; SALT_BYTES],
    key: Arc<LessSafeKey>,
    next: AtomicU64,
}

impl Session {
    fn new(root: &hkdf::Prk, salt: [u8; SALT_BYTES]) -> Self {
        Self {
            salt,
            key: Arc::new(derive(root, &salt)),
            next: AtomicU64::new(0),
        }
    }
}

fn expand<const N: usize>(root: &hkdf::Prk, label: &[u8], salt: &[u8]) -> [u8; N] {
    struct Length(usize);
    impl hkdf::KeyType for Length {
        fn len(&self) -> usize {
            self.0
        }
    }
    let mut bytes = [0; N];
    root.expand(&[label, salt], Length(N))
        .and_then(|okm| okm.fill(&mut bytes))
        .expect("a key is far shorter than what HKDF can give");
    bytes
}

fn derive(root: &hkdf::Prk, salt: &[u8; SALT_BYTES]) -> LessSafeKey {
    let bytes: [u8; SECRET_BYTES] = expand(root, b"pontoon seal key", salt);
    let key = UnboundKey::new(&AES_256_GCM, &bytes).expect("the key has the algorithm's length");
    LessSafeKey::new(key)
}

fn nonce(number: u32) -> Nonce {
    let mut bytes = [0; NONCE_LEN];
    bytes[..NUMBER_BYTES].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(bytes)
}

impl Cipher {
    /// A cipher that shares its sealing key with no other.
    ///
    /// # Errors
    /// [`NoRandomness`].
    pub fn new(secret: &Secret) -> Result<Self, NoRandomness> {
        let mut salt = [0; SALT_BYTES];
        SystemRandom::new()
            .fill(&mut salt)
            .map_err(|_| NoRandomness)?;
        // The secret is uniformly random already: HKDF's extraction has nothing to do (RFC 5869, 3.3).
        let root = hkdf::Prk::new_less_safe(hkdf::HKDF_SHA256, &secret.0);
        Ok(Self {
            session: ArcSwap::from_pointee(Session::new(&root, salt)),
            root,
            known: RwLock::default(),
        })
    }

    /// Appends `plain`, sealed in `context`, to `into`.
    pub fn seal_onto(&self, context: &[u8], plain: &[u8], into: &mut Vec<u8>) {
        let (session, number) = self.number();
        into.reserve(plain.len() + OVERHEAD_BYTES);
        into.extend_from_slice(&session.salt);
        into.extend_from_slice(&number.to_le_bytes());
        let begin = into.len();
        into.extend_from_slice(plain);
        let tag = session
            .key
            .seal_in_place_separate_tag(nonce(number), Aad::from(context), &mut into[begin..])
            .expect("a message is far below 64 GB");
        into.extend_from_slice(tag.as_ref());
    }

    /// `plain`, sealed in `context`.
    #[must_use]
    pub fn seal(&self, context: &[u8], plain: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::new();
        self.seal_onto(context, plain, &mut sealed);
        sealed
    }

    /// What was sealed in `context`.
    ///
    /// # Errors
    /// [`Refused`] for anything else.
    pub fn open(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, Refused> {
        let (salt, rest) = sealed.split_first_chunk::<SALT_BYTES>().ok_or(Refused)?;
        let (number, rest) = rest.split_first_chunk::<NUMBER_BYTES>().ok_or(Refused)?;
        let known = self
            .known
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(salt)
            .cloned();
        let key = known
            .clone()
            .unwrap_or_else(|| Arc::new(derive(&self.root, salt)));
        let mut body = rest.to_vec();
        let length = key
            .open_in_place(
                nonce(u32::from_le_bytes(*number)),
                Aad::from(context),
                &mut body,
            )
            .map_err(|_| Refused)?
            .len();
        body.truncate(length);
        if known.is_none() {
            // Only the salt of something genuine is worth remembering.
            self.remember(*salt, key);
        }
        Ok(body)
    }

    fn remember(&self, salt: [u8; SALT_BYTES], key: Arc<LessSafeKey>) {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= SESSIONS_KEPT
            && let Some(any) = known.keys().next().copied()
        {
            known.remove(&any);
        }
        known.insert(salt, key);
    }

    /// The next number, and the session that has it.
    fn number(&self) -> (Arc<Session>, u32) {
        loop {
            let session = self.session.load_full();
            let number = session.next.fetch_add(1, Ordering::Relaxed);
            if number < SESSION_MESSAGES
                && let Ok(number) = u32::try_from(number)
            {
                return (session, number);
            }
            // A salt that follows from a random one is as good as a random one. Who comes second keeps what the first has put there.
            let next = Session::new(
                &self.root,
                expand(&self.root, b"pontoon next salt", &session.salt),
            );
            self.session.compare_and_swap(&session, Arc::new(next));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn cipher() -> Cipher {
        Cipher::new(&Secret::new([7; SECRET_BYTES])).unwrap()
    }

    #[test]
    fn a_flipped_bit_anywhere_is_refused() {
        let cipher = cipher();
        let sealed = cipher.seal(b"here", b"a message");
        assert_eq!(sealed.len(), 9 + OVERHEAD_BYTES);
        assert_eq!(cipher.open(b"here", &sealed).unwrap(), b"a message");
        for bit in 0..sealed.len() * 8 {
            let mut turned = sealed.clone();
            turned[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(cipher.open(b"here", &turned), Err(Refused), "bit {bit}");
        }
        for length in 0..sealed.len() {
            assert_eq!(cipher.open(b"here", &sealed[..length]), Err(Refused));
        }
    }

    #[test]
    fn what_was_sealed_elsewhere_or_under_another_secret_is_refused() {
        let cipher = cipher();
        let sealed = cipher.seal(b"here", b"a message");
        assert_eq!(cipher.open(b"there", &sealed), Err(Refused));
        let other = Cipher::new(&Secret::new([8; SECRET_BYTES])).unwrap();
        assert_eq!(other.open(b"here", &sealed), Err(Refused));
        assert_eq!(
            self::cipher().open(b"here", &sealed).unwrap(),
            b"a message",
            "another cipher of the same secret"
        );
    }

    #[test]
    fn the_same_message_is_never_sealed_the_same_way_and_no_number_is_used_twice() {
        let cipher = cipher();
        let mut seen = std::collections::HashSet::new();
        let mut use_many = |count| {
            for _ in 0..count {
                let sealed = cipher.seal(b"", b"x");
                assert!(seen.insert(sealed[..SALT_BYTES + NUMBER_BYTES].to_vec()));
                assert_eq!(cipher.open(b"", &sealed).unwrap(), b"x");
            }
        };
        use_many(3);
        // The session's end, and what follows it.
        cipher
            .session
            .load()
            .next
            .store(SESSION_MESSAGES - 2, Ordering::Relaxed);
        use_many(5);
        assert_eq!(cipher.session.load().next.load(Ordering::Relaxed), 3);
    }

    #[test]
    fn derived_keys_are_remembered_up_to_a_limit() {
        let cipher = cipher();
        for _ in 0..SESSIONS_KEPT + 5 {
            let sealed = self::cipher().seal(b"", b"x");
            cipher.open(b"", &sealed).unwrap();
        }
        assert_eq!(cipher.known.read().unwrap().len(), SESSIONS_KEPT);
    }

    #[test]
    fn a_secret_is_read_from_base64_and_from_hexadecimal() {
        let secret = Secret::generate().unwrap();
        assert_eq!(
            Secret::parse(&format!(" {}\n", secret.reveal())),
            Some(secret.clone())
        );
        let hexadecimal: String = secret.0.iter().map(|byte| format!("{byte:02X}")).collect();
        assert_eq!(Secret::parse(&hexadecimal), Some(secret.clone()));
        for wrong in [
            "",
            "hello",
            &secret.reveal()[..40],
            &"zz".repeat(32),
            "é".repeat(32).as_str(),
        ] {
            assert_eq!(Secret::parse(wrong), None, "{wrong}");
        }
        assert!(!format!("{secret:?}").contains(&secret.reveal()));
    }

    proptest! {
        #[test]
        fn what_was_sealed_is_opened(plain in prop::collection::vec(any::<u8>(), 0..2_000), context in prop::collection::vec(any::<u8>(), 0..100)) {
            let cipher = cipher();
            let mut into = b"before".to_vec();
            cipher.seal_onto(&context, &plain, &mut into);
            prop_assert_eq!(cipher.open(&context, &into[6..]).unwrap(), plain);
        }
    }
}
