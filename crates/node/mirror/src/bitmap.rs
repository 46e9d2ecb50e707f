//! A write-intent bitmap: the regions of an image that may have been in flight at a crash. A replica
//! syncs it before a write that it lacks.

use crate::chunks::Chunks;
use crate::limits::{BITMAP_SLOT_BYTES, BLOCK_BYTES, REGION_MIN_BYTES};
use crate::slots::Slotted;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use pontoon_replication::internal::Position;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bitmap {
    /// See [`pontoon_replication::internal::Intent::since`].
    pub(crate) since: Position,
    region_bytes: u64,
    /// In base64, with the first region in the lowest bit, as md has it.
    regions: String,
}

impl Slotted for Bitmap {
    const NAME: &str = "bitmap";
    const SLOT_BYTES: usize = BITMAP_SLOT_BYTES;
}

/// The size of a region in a volume, such that its bits fit in one block.
pub(crate) fn region_bytes(size: u64) -> u64 {
    let least = size.div_ceil(8 * BLOCK_BYTES as u64);
    least.next_power_of_two().max(REGION_MIN_BYTES)
}

/// The chunks below `size` of the regions whose bits are set.
pub(crate) fn chunks_of(bits: &[u8], region_bytes: u64, size: u64) -> Chunks {
    let (mut chunks, all) = (Chunks::default(), 0..8 * bits.len());
    let border = |region: usize| region_bytes.saturating_mul(region as u64).min(size);
    for region in all.filter(|it| bits[it / 8] & (1 << (it % 8)) != 0) {
        chunks.mark(border(region)..border(region + 1));
    }
    chunks
}

impl Bitmap {
    pub(crate) fn new(since: Position, chunks: &Chunks, size: u64) -> Self {
        let (region_bytes, mut bits) = (region_bytes(size), Vec::new());
        for range in chunks.ranges(usize::MAX, size) {
            for region in range.start / region_bytes..range.end.div_ceil(region_bytes) {
                bits.resize(region as usize / 8 + 1, 0_u8);
                bits[region as usize / 8] |= 1 << (region % 8);
            }
        }
        Self {
            since,
            region_bytes,
            regions: BASE64_STANDARD.encode(bits),
        }
    }

    /// One that makes no sense names all chunks.
    pub(crate) fn chunks(&self, size: u64) -> Chunks {
        match BASE64_STANDARD.decode(&self.regions) {
            Ok(bits) if self.region_bytes > 0 => chunks_of(&bits, self.region_bytes, size),
            _ => Chunks::all(size),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::slots::SlotFile;

    #[test]
    fn a_bitmap_has_whole_regions_and_fits_its_slot_at_any_size() {
        for size in [64 << 20, (128 << 30) + 4096, 16 << 40] {
            let (region, mut chunks) = (region_bytes(size), Chunks::default());
            chunks.mark(region + 1..region + 2);
            chunks.mark(size - 1..size);
            let bitmap = Bitmap::new(Position::default(), &chunks, size);
            let directory = tempfile::tempdir().unwrap();
            SlotFile::create(directory.path(), bitmap).unwrap();
            let chunks = SlotFile::<Bitmap>::read(directory.path())
                .unwrap()
                .chunks(size);
            assert_eq!(
                Vec::from_iter(chunks.ranges(usize::MAX, size)),
                [region..2 * region, (size - 1) / region * region..size]
            );
        }
    }
}
