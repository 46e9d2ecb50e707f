//! Tells whether a block is as it was, several times as fast as its SHA-256. Stopped pods wait for that.
//!
//! A fingerprint is the tag of AES-GCM under a random key. Two blocks share one with a chance of at most
//! 2^-113, whoever chooses them. The nonce repeats, which is harmless while neither key nor tags leave
//! the process.

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::rand::{SystemRandom, generate};
use std::io;
use std::sync::LazyLock;

pub(crate) type Fingerprint = [u8; 16];

static KEY: LazyLock<Option<LessSafeKey>> = LazyLock::new(|| {
    let secret: [u8; 16] = generate(&SystemRandom::new()).ok()?.expose();
    Some(LessSafeKey::new(
        UnboundKey::new(&AES_128_GCM, &secret).ok()?,
    ))
});

/// It encrypts a copy in `scratch`: `ring` is slow over data that it only authenticates.
pub(crate) fn of(data: &[u8], scratch: &mut Vec<u8>) -> io::Result<Fingerprint> {
    let key = KEY.as_ref();
    let key = key.ok_or_else(|| io::Error::other("the system gives no random numbers"))?;
    data.clone_into(scratch);
    let nonce = Nonce::assume_unique_for_key([0; 12]);
    let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), scratch);
    let tag = tag.map_err(|_| io::Error::other("a block is too large for its fingerprint"))?;
    tag.as_ref().try_into().map_err(io::Error::other)
}
