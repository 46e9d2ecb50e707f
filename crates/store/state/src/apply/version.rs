//! The values of [`Family::Versions`](crate::Family::Versions).
//!
//! A removal is empty. An object is its JSON, perhaps compressed. If its transaction has a later
//! revision than the object, [`MARK`] and that distance come first. So the transaction's revision serves
//! as a precondition for as long as the version is current.

use bytes::Bytes;

/// Neither JSON nor its compressed form begins with it.
const MARK: u8 = 2;

pub(super) fn encode(ahead: u16, json: Bytes) -> Bytes {
    match ahead {
        0 => json,
        _ => [&[MARK][..], &ahead.to_be_bytes(), &json].concat().into(),
    }
}

pub(super) fn decode(value: Bytes) -> (u16, Bytes) {
    match value[..] {
        [MARK, high, low, ..] => (u16::from_be_bytes([high, low]), value.slice(3..)),
        _ => (0, value),
    }
}
