//! The stored form of the journal. Tags never change.
//!
//! Entries lie in segments. A segment has consecutive entries of one user and tool, and is dropped
//! as a whole. Its keys follow from its counts, so dropping it reads nothing.

use super::{Action, Author, Extent, PREFIX};
use crate::kv::{Family, Kv, KvError};
use bytes::Bytes;
use prost::Message;

pub(super) const EXTENT: [u8; 2] = [PREFIX, b'x'];

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Segment {
    /// The revision of its first entry.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub user: String,
    #[prost(string, tag = "3")]
    pub tool: String,
    #[prost(uint32, tag = "4")]
    pub entries: u32,
    #[prost(uint32, tag = "5")]
    pub bodies: u32,
    #[prost(uint64, tag = "6")]
    pub bytes: u64,
    #[prost(int64, tag = "7")]
    pub first_time: i64,
    #[prost(int64, tag = "8")]
    pub last_time: i64,
    #[prost(uint64, tag = "9")]
    pub last_revision: u64,
    /// The `last_time` of the segment before it, if that was dropped.
    #[prost(int64, optional, tag = "10")]
    pub cut: Option<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Entry {
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    #[prost(message, required, tag = "2")]
    pub author: Author,
    #[prost(message, repeated, tag = "3")]
    pub items: Vec<Item>,
    #[prost(bool, tag = "4")]
    pub is_partial: bool,
    /// The distance from the revision of the transaction's first change to `revision`.
    #[prost(uint64, tag = "5")]
    pub behind: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Item {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(enumeration = "Action", tag = "2")]
    pub action: i32,
    #[prost(oneof = "Uid", tags = "3, 6")]
    pub uid: Option<Uid>,
    /// Indexes of bodies in the segment.
    #[prost(uint32, optional, tag = "4")]
    pub before: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    pub after: Option<u32>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Uid {
    #[prost(string, tag = "3")]
    Text(String),
    #[prost(bytes, tag = "6")]
    Binary(Vec<u8>),
}

impl Uid {
    /// An empty uid takes no field. A restored object can have any text, which must come back as it is.
    pub(super) fn new(text: &str, is_short: bool) -> Option<Self> {
        match parse_uuid(text) {
            Some(uuid) if is_short => Some(Self::Binary(uuid.to_be_bytes().to_vec())),
            _ => (!text.is_empty()).then(|| Self::Text(text.to_owned())),
        }
    }

    /// `None` if it is corrupt.
    pub(super) fn text(self) -> Option<String> {
        match self {
            Self::Text(text) => Some(text),
            Self::Binary(bytes) => Some(format_uuid(u128::from_be_bytes(bytes.try_into().ok()?))),
        }
    }
}

/// Where a UUID has its hyphens. The `uuid` crate would bring randomness into the state machine.
const HYPHENS: [usize; 4] = [8, 13, 18, 23];

/// Accepts only what [`format_uuid`] writes.
fn parse_uuid(text: &str) -> Option<u128> {
    let bytes: &[u8; 36] = text.as_bytes().try_into().ok()?;
    let mut uuid = 0;
    for (index, &byte) in bytes.iter().enumerate() {
        let digit = match (HYPHENS.contains(&index), byte) {
            (true, b'-') => continue,
            (false, b'0'..=b'9') => byte - b'0',
            (false, b'a'..=b'f') => byte - b'a' + 10,
            _ => return None,
        };
        uuid = (uuid << 4) | u128::from(digit);
    }
    Some(uuid)
}

fn format_uuid(uuid: u128) -> String {
    let mut text = format!("{uuid:032x}");
    for index in HYPHENS {
        text.insert(index, '-');
    }
    text
}

pub(super) fn segment_key(id: u64) -> Vec<u8> {
    [&[PREFIX, b's'][..], &id.to_be_bytes()].concat()
}

pub(super) fn entry_key(segment: u64, index: u32) -> Vec<u8> {
    part_key(b'e', segment, index)
}

pub(super) fn body_key(segment: u64, index: u32) -> Vec<u8> {
    part_key(b'b', segment, index)
}

fn part_key(part: u8, segment: u64, index: u32) -> Vec<u8> {
    let (segment, index) = (segment.to_be_bytes(), index.to_be_bytes());
    [&[PREFIX, part][..], &segment, &index].concat()
}

pub(super) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, KvError> {
    M::decode(bytes).map_err(|error| KvError::Corrupt(format!("the journal: {error}")))
}

/// All segments, the oldest first.
pub(super) fn segments(kv: &dyn Kv) -> Result<Vec<Segment>, KvError> {
    let (from, until) = (segment_key(0), segment_key(u64::MAX));
    let pairs = kv.scan(Family::Meta, &from, Some(&until), usize::MAX)?;
    pairs.into_iter().map(|(_, value)| decode(value)).collect()
}

pub(super) fn extent(kv: &dyn Kv) -> Result<Extent, KvError> {
    decode(kv.get(Family::Meta, &EXTENT)?.unwrap_or_default())
}
