//! The keys and values of [`Family::History`](crate::Family::History).
//!
//! A key is a [`Position`]. A value is the key of an object. From level
//! [`COMPRESSION`](crate::level::COMPRESSION) on, a zero byte, the replaced revision and a flag for a
//! removal follow. So a compaction reads no versions.

use crate::change::Change;
use crate::kv::KvError;
use crate::span::Span;
use pontoon_types::Revision;

/// Where a change stands in the history. Keys sort as the changes happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    /// The change's own.
    pub(super) revision: Revision,
    /// The distance from there to the transaction's revision.
    pub(super) ahead: u16,
    /// Its place among the transaction's changes.
    index: u16,
}

impl Position {
    pub(super) fn new(span: Span, index: usize) -> Self {
        let revision = span.revision_of(index);
        let fits = "a transaction has fewer writes";
        Self {
            revision,
            ahead: u16::try_from(span.last.0 - revision.0).expect(fits),
            index: u16::try_from(index).expect(fits),
        }
    }

    /// No key of this or a later revision is smaller.
    pub(super) fn start_of(revision: Revision) -> Vec<u8> {
        Self::new(Span::single(revision), 0).encode()
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let (ahead, index) = (self.ahead.to_be_bytes(), self.index.to_be_bytes());
        [&self.revision.0.to_be_bytes()[..], &ahead, &index].concat()
    }

    pub(super) fn decode(key: &[u8]) -> Result<Self, KvError> {
        let [revision @ .., a, b, c, d] =
            <[u8; 12]>::try_from(key).map_err(|_| KvError::Corrupt("history key".into()))?;
        Ok(Self {
            revision: Revision(u64::from_be_bytes(revision)),
            ahead: u16::from_be_bytes([a, b]),
            index: u16::from_be_bytes([c, d]),
        })
    }

    /// The revision of its transaction.
    pub(super) fn transaction(self) -> Revision {
        Revision(self.revision.0 + u64::from(self.ahead))
    }

    /// The revisions of its transaction. It must be the first position of its revision.
    pub(super) fn span(self) -> Span {
        let unused = u64::from(self.ahead == 0 && self.index > 0);
        let behind = u64::from(self.index) + unused;
        Span {
            first: Revision(self.revision.0.saturating_sub(behind)),
            last: self.transaction(),
        }
    }

    /// Whether it can be the next position after `other`.
    pub(super) fn follows(self, other: Self) -> bool {
        match other.ahead {
            0 if self.revision == other.revision => true,
            0 => self.revision == other.revision.next() && self.index == 0,
            _ => self == Self::new(other.span(), usize::from(other.index) + 1),
        }
    }
}

/// One change of the history.
pub(super) struct Step<'a> {
    /// As [`Key::encode`](crate::Key::encode) writes it.
    pub(super) key: &'a [u8],
    /// `None` in the older form.
    pub(super) effect: Option<Effect>,
}

pub(super) struct Effect {
    /// `None` for a creation.
    pub(super) replaced: Option<Revision>,
    pub(super) is_removal: bool,
}

impl<'a> Step<'a> {
    pub(super) fn encode(key: &[u8], change: &Change) -> Vec<u8> {
        let replaced = change.before.as_ref().map_or(0, |it| it.revision.0);
        let is_removal = u8::from(change.after.is_none());
        [key, &[0], &replaced.to_be_bytes(), &[is_removal]].concat()
    }

    pub(super) fn decode(value: &'a [u8]) -> Self {
        // A key has two zero bytes.
        let rest = value.splitn(4, |byte| *byte == 0).nth(3);
        let Some([replaced @ .., is_removal]) = rest.and_then(|it| <[u8; 9]>::try_from(it).ok())
        else {
            return Self {
                key: value,
                effect: None,
            };
        };
        let replaced = u64::from_be_bytes(replaced);
        Self {
            key: &value[..value.len() - 10],
            effect: Some(Effect {
                replaced: (replaced > 0).then_some(Revision(replaced)),
                is_removal: is_removal == 1,
            }),
        }
    }
}
