//! How the content list of a file names its holes.
//!
//! restic's format has no holes, but a list can name one blob many times. So a hole is a sequence of
//! *hole blobs*: zeros of a few fixed lengths. Stored backups rely on these lengths.

use crate::Error;
use crate::limits::{DATA_PER_HOLE_BLOB_BYTES, FILE_HOLE_BLOBS_COUNT, HOLE_BLOBS_COUNT};
use parking_lot::Mutex;
use rustic_core::repofile::Node;
use rustic_core::{DataId, Id};
use sha2::{Digest, Sha256};
use std::path::Path;
use std::sync::LazyLock;

/// Each hole is a multiple of this: the block of the usual file systems.
pub(crate) const BLOCK: u64 = 4096;

/// The longest hole blob. A check, a prune and restic have a whole blob in memory.
const LONGEST: u64 = 64 << 20;

/// restic's chunker cuts written zeros into blobs of this length. They are data, and no hole.
pub(crate) const WRITTEN_ZEROS: usize = 512 << 10;

/// Ascending. A hole takes at most six blobs beside the longest ones.
static LENGTHS: LazyLock<Vec<u64>> = LazyLock::new(|| {
    let steps = [BLOCK, 64 << 10, 1 << 20, 4 << 20, 16 << 20, LONGEST];
    (steps.windows(2))
        .flat_map(|pair| (pair[0]..pair[1]).step_by(pair[0] as usize))
        .filter(|length| *length != WRITTEN_ZEROS as u64)
        .chain([LONGEST])
        .collect()
});

static HASHED: LazyLock<Mutex<Hashed>> = LazyLock::new(Mutex::default);

/// The digests of the first [`LENGTHS`]. Each continues the hash of the one before.
#[derive(Default)]
struct Hashed {
    hasher: Sha256,
    digests: Vec<[u8; 32]>,
}

/// The hole blobs of one snapshot that count against [`HOLE_BLOBS_COUNT`].
#[derive(Default)]
pub(crate) struct Budget(u64);

/// What the content list of a file adds up to.
#[derive(Clone, Copy, Default)]
pub(crate) struct FileSize {
    pub(crate) data_bytes: u64,
    pub(crate) hole_blobs: u64,
}

impl FileSize {
    /// It asks once for the length of a blob that is repeated.
    pub(crate) fn of(
        node: &Node,
        mut length_of: impl FnMut(&DataId) -> Result<u64, Error>,
    ) -> Result<Self, Error> {
        let mut size = Self::default();
        let blobs = node.content.as_deref().unwrap_or_default();
        for run in blobs.chunk_by(|one, next| one == next) {
            let (length, count) = (length_of(&run[0])?, run.len() as u64);
            if is_hole(&run[0], length) {
                size.hole_blobs += count;
            } else {
                size.data_bytes += length * count;
            }
        }
        Ok(size)
    }
}

impl Budget {
    pub(crate) fn charge(&mut self, file: &Path, size: FileSize) -> Result<(), Error> {
        let free = FILE_HOLE_BLOBS_COUNT + size.data_bytes / DATA_PER_HOLE_BLOB_BYTES;
        self.0 = self.0.saturating_add(size.hole_blobs.saturating_sub(free));
        if self.0 <= HOLE_BLOBS_COUNT {
            return Ok(());
        }
        Err(Error::Files(format!(
            "with {file:?}, the sparse files have more holes than a backup can list: {} TiB in all, or several hundred thousand small ones. Truncate or remove such files, or spread them over several volumes",
            (HOLE_BLOBS_COUNT * LONGEST) >> 40
        )))
    }
}

/// The blobs of a hole: each length, and how often it is repeated.
pub(crate) fn split(mut bytes: u64) -> impl Iterator<Item = (u64, u64)> {
    assert!(bytes.is_multiple_of(BLOCK), "a hole has whole blocks");
    LENGTHS.iter().rev().filter_map(move |&length| {
        let count = bytes / length;
        bytes %= length;
        (count > 0).then_some((length, count))
    })
}

/// `None` if no hole blob has this length.
pub(crate) fn digest(length: u64) -> Option<[u8; 32]> {
    let place = LENGTHS.binary_search(&length).ok()?;
    let mut known = HASHED.lock();
    let Hashed { hasher, digests } = &mut *known;
    while digests.len() <= place {
        let hashed = LENGTHS[..digests.len()].last().unwrap_or(&0);
        for _ in 0..(LENGTHS[digests.len()] - hashed) / BLOCK {
            hasher.update([0_u8; BLOCK as usize]);
        }
        digests.push(hasher.clone().finalize().into());
    }
    Some(digests[place])
}

pub(crate) fn is_hole(blob: &Id, length: u64) -> bool {
    digest(length).map(Id::new) == Some(*blob)
}
