//! Zstandard with a built-in dictionary. Storage encrypts what it gets, and that cannot be compressed.
//!
//! The stored form is [`MARK`], one frame, and zeros up to the least length. The mark stands for the
//! dictionary, so another dictionary needs another mark and another level.

use crate::key::Key;
use crate::limits::{COMPRESSED_BYTES, COMPRESSION_RATIO};
use bytes::Bytes;
use std::cell::RefCell;
use std::sync::LazyLock;
use zstd::zstd_safe::{self, CCtx, CDict, DCtx, DDict};

/// No JSON begins with it.
const MARK: u8 = 1;

/// Objects of the most frequent kinds.
const DICTIONARY: &[u8] = include_bytes!("compression/dictionary.jsonl");

/// From level 1 on, each frame gets a Huffman table, which takes longer than the search for matches.
const LEVEL: i32 = -1;

static FOR_WRITING: LazyLock<CDict<'_>> = LazyLock::new(|| CDict::create(DICTIONARY, LEVEL));
static FOR_READING: LazyLock<DDict<'_>> = LazyLock::new(|| DDict::create(DICTIONARY));

thread_local! {
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// Secrets are left out: a compressed length tells something about the content.
pub(crate) fn suits(key: &Key, json: &[u8]) -> bool {
    COMPRESSED_BYTES.contains(&json.len()) && !is_secret(key)
}

/// Most of the cluster's own records hold keys or the hashes of tokens.
pub(crate) fn is_secret(key: &Key) -> bool {
    match &*key.resource {
        "secrets" => true,
        "claims.pontoon" | "journal.pontoon" => false,
        resource => resource.ends_with(".pontoon"),
    }
}

/// `None` when that saves nothing.
pub(crate) fn compress(plain: &[u8]) -> Option<Bytes> {
    let mut frame = Vec::with_capacity(zstd_safe::compress_bound(plain.len()));
    let compress = |it: &mut CCtx<'_>| it.compress_using_cdict(&mut frame, plain, &FOR_WRITING);
    COMPRESSOR.with_borrow_mut(compress).ok()?;
    let least = plain.len().div_ceil(COMPRESSION_RATIO);
    let mut stored = vec![0; least.max(1 + frame.len())];
    stored[0] = MARK;
    stored[1..=frame.len()].copy_from_slice(&frame);
    (stored.len() < plain.len()).then(|| stored.into())
}

pub(crate) fn is_compressed(stored: &[u8]) -> bool {
    stored.first() == Some(&MARK)
}

/// `None` unless [`compress`] has written it.
pub(crate) fn decompress(stored: &[u8]) -> Option<Bytes> {
    let padded = stored.strip_prefix(&[MARK])?;
    let length = zstd_safe::find_frame_compressed_size(padded).ok()?;
    let (frame, padding) = padded.split_at_checked(length)?;
    let size = usize::try_from(zstd_safe::get_frame_content_size(frame).ok()??).ok()?;
    if size > stored.len() * COMPRESSION_RATIO || padding.iter().any(|byte| *byte != 0) {
        return None;
    }
    let mut plain = Vec::with_capacity(size);
    let decompress = |it: &mut DCtx<'_>| it.decompress_using_ddict(&mut plain, frame, &FOR_READING);
    DECOMPRESSOR.with_borrow_mut(decompress).ok()?;
    Some(plain.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use sha2::{Digest as _, Sha256};

    #[test]
    fn the_dictionary_never_changes() {
        assert_eq!(
            hex::encode(Sha256::digest(DICTIONARY)),
            "43970a1b35513244e871e43b344ea7671daf742315f8b74b2fee9d17a2e9eacc"
        );
    }

    #[test]
    fn a_frame_that_would_grow_beyond_the_ratio_is_refused() {
        let plain = vec![b'x'; 64_000];
        let stored = compress(&plain).unwrap();
        assert_eq!(stored.len(), plain.len() / COMPRESSION_RATIO);
        assert_eq!(decompress(&stored).unwrap(), plain);
        assert_eq!(decompress(&stored[..100]), None);
    }

    proptest! {
        #[test]
        fn what_is_compressed_comes_back(text in "[a-c{}\":,]{300,3000}") {
            let text = text.repeat(2);
            let stored = compress(text.as_bytes()).unwrap();
            prop_assert!(is_compressed(&stored));
            prop_assert_eq!(decompress(&stored).unwrap(), text.as_bytes());
        }
    }
}
