//! A digest of the content of a view. Each write updates it, so no scan is needed.
//!
//! It is the sum of the SHA-256 hashes of all objects and of all remembered requests. Each hash
//! counts as four numbers of 64 bits. The order of additions and subtractions does not matter, so
//! the digest depends only on the content of the view. It finds replicas that differ by accident.
//! It does not protect against somebody who chooses the objects, because sums of hashes can be made
//! to collide.

use crate::object::Object;
use crate::requests::{Kept, RequestId};
use ring::digest::{Context, SHA256};
use std::fmt;

/// Bytes of the stored form of a digest.
pub const DIGEST_BYTES: usize = 32;

/// The text is not a digest. A digest has 64 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a digest is 64 hexadecimal digits")]
pub struct NotADigest;

/// The digest of a set of objects. The default is the digest of the empty set.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Digest([u64; 4]);

impl Digest {
    pub(crate) fn of(object: &Object) -> Self {
        let (key, revision) = (object.key.joined(), object.revision.0.to_be_bytes());
        Self::hash(&[
            &(key.len() as u64).to_be_bytes(),
            key.as_slice(),
            &revision,
            &object.json,
        ])
    }

    fn of_request(id: &RequestId, kept: &Kept) -> Self {
        Self::hash(&[
            // No hash of an object begins with this value: the length of its key would be this large.
            &u64::MAX.to_be_bytes(),
            id,
            &kept.done.what.to_be_bytes(),
            &kept.done.revision.0.to_be_bytes(),
            &kept.place.to_be_bytes(),
        ])
    }

    /// `ring` has vector code for processors without SHA instructions, and `sha2` has none.
    fn hash(parts: &[&[u8]]) -> Self {
        let mut hash = Context::new(&SHA256);
        parts.iter().for_each(|part| hash.update(part));
        Self::from_bytes(hash.finish().as_ref()).expect("SHA-256 gives 32 bytes")
    }

    /// Adds the content of another digest.
    pub(crate) fn plus(&mut self, other: Self) {
        for (lane, other) in self.0.iter_mut().zip(other.0) {
            *lane = lane.wrapping_add(other);
        }
    }

    pub(crate) fn minus(&mut self, other: Self) {
        for (lane, other) in self.0.iter_mut().zip(other.0) {
            *lane = lane.wrapping_sub(other);
        }
    }

    /// Adds an object.
    pub fn add(&mut self, object: &Object) {
        self.plus(Self::of(object));
    }

    pub(crate) fn add_request(&mut self, id: &RequestId, kept: &Kept) {
        self.plus(Self::of_request(id, kept));
    }

    pub(crate) fn subtract_request(&mut self, id: &RequestId, kept: &Kept) {
        self.minus(Self::of_request(id, kept));
    }

    /// The stored form.
    #[must_use]
    pub fn to_bytes(self) -> [u8; DIGEST_BYTES] {
        let mut bytes = [0; DIGEST_BYTES];
        for (place, lane) in bytes.as_chunks_mut().0.iter_mut().zip(self.0) {
            *place = lane.to_be_bytes();
        }
        bytes
    }

    /// Reads the stored form. `None` when the bytes are no digest.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; DIGEST_BYTES] = bytes.try_into().ok()?;
        let mut lanes = [0; 4];
        for (lane, place) in lanes.iter_mut().zip(bytes.as_chunks().0) {
            *lane = u64::from_be_bytes(*place);
        }
        Some(Self(lanes))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|lane| write!(f, "{lane:016x}"))
    }
}

impl std::str::FromStr for Digest {
    type Err = NotADigest;

    /// Reads the text that `Display` writes.
    fn from_str(text: &str) -> Result<Self, NotADigest> {
        if text.len() != 2 * DIGEST_BYTES || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(NotADigest);
        }
        let mut lanes = [0; 4];
        for (n, lane) in lanes.iter_mut().enumerate() {
            *lane = u64::from_str_radix(&text[16 * n..16 * (n + 1)], 16).map_err(|_| NotADigest)?;
        }
        Ok(Self(lanes))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest({self})")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::key::Key;
    use crate::object::Meta;
    use pontoon_types::Revision;

    fn object(name: &str, revision: u64, json: &str) -> Object {
        Object {
            key: Key::new("configmaps", "a", name),
            revision: Revision(revision),
            meta: Meta::default(),
            json: json.to_owned().into(),
        }
    }

    #[test]
    fn the_order_of_writes_does_not_matter_and_what_goes_leaves_nothing() {
        let (one, two) = (object("x", 1, "{}"), object("y", 2, "{}"));
        let (mut ab, mut ba) = (Digest::default(), Digest::default());
        ab.add(&one);
        ab.add(&two);
        ba.add(&two);
        ba.add(&one);
        assert_eq!(ab, ba);
        ab.minus(Digest::of(&one));
        ab.minus(Digest::of(&two));
        assert_eq!(ab, Digest::default());
    }

    #[test]
    fn key_revision_and_content_all_count() {
        let digests = [
            object("x", 1, "{}"),
            object("y", 1, "{}"),
            object("x", 2, "{}"),
            object("x", 1, "{ }"),
        ]
        .map(|object| {
            let mut digest = Digest::default();
            digest.add(&object);
            digest
        });
        for (n, digest) in digests.iter().enumerate() {
            assert!(!digests[..n].contains(digest));
            assert_eq!(Digest::from_bytes(&digest.to_bytes()), Some(*digest));
            assert_eq!(digest.to_string().parse(), Ok(*digest));
        }
        assert_eq!(Digest::from_bytes(b"short"), None);
        for text in ["", "0", &"0".repeat(63), &"+".repeat(64), &"é".repeat(32)] {
            assert_eq!(text.parse::<Digest>(), Err(NotADigest), "{text}");
        }
    }
}
