//! Sets of a volume's chunks and sectors.

use crate::limits::{CHUNK_BYTES, SECTOR_BYTES};
use fixedbitset::FixedBitSet;
use std::ops::Range;

/// It grows with the volume.
#[derive(Debug, Clone, Default)]
pub(crate) struct Chunks(FixedBitSet);

/// Which sectors of a range were written.
#[derive(Debug)]
pub(crate) struct Coverage {
    bytes: Range<u64>,
    sectors: FixedBitSet,
}

impl Coverage {
    pub(crate) fn new(bytes: Range<u64>) -> Self {
        let sectors =
            FixedBitSet::with_capacity(((bytes.end - bytes.start) / SECTOR_BYTES) as usize);
        Self { bytes, sectors }
    }

    pub(crate) fn mark(&mut self, written: &Range<u64>) {
        self.sectors.insert_range(self.sectors_of(written));
    }

    pub(crate) const fn spans(&self, bytes: &Range<u64>) -> bool {
        self.bytes.start <= bytes.start && bytes.end <= self.bytes.end
    }

    /// The parts of a range that were not written.
    pub(crate) fn gaps(&self, bytes: Range<u64>) -> Vec<Range<u64>> {
        let mut gaps: Vec<Range<u64>> = Vec::new();
        for sector in self.sectors_of(&bytes).filter(|it| !self.sectors[*it]) {
            let start = self.bytes.start + sector as u64 * SECTOR_BYTES;
            match gaps.last_mut() {
                Some(last) if last.end == start => last.end += SECTOR_BYTES,
                _ => gaps.push(start..start + SECTOR_BYTES),
            }
        }
        gaps
    }

    fn sectors_of(&self, bytes: &Range<u64>) -> Range<usize> {
        let Range { start, end } = self.bytes;
        let sector = |byte: u64| ((byte.clamp(start, end) - start) / SECTOR_BYTES) as usize;
        sector(bytes.start)..sector(bytes.end)
    }
}

impl Chunks {
    pub(crate) fn all(bytes: u64) -> Self {
        let mut all = Self::default();
        all.mark(0..bytes);
        all
    }

    /// Adds the chunks that a range of bytes touches.
    pub(crate) fn mark(&mut self, bytes: Range<u64>) {
        let end = bytes.end.div_ceil(CHUNK_BYTES) as usize;
        self.0.grow(end);
        self.0
            .insert_range((bytes.start / CHUNK_BYTES) as usize..end);
    }

    pub(crate) fn contains(&self, bytes: &Range<u64>) -> bool {
        let mut chunks = bytes.start / CHUNK_BYTES..bytes.end.div_ceil(CHUNK_BYTES);
        chunks.all(|it| self.0.contains(it as usize))
    }

    pub(crate) fn is_subset(&self, other: &Self) -> bool {
        self.0.is_subset(&other.0)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_clear()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.0.union_with(&other.0);
    }

    pub(crate) fn remove(&mut self, other: &Self) {
        self.0.difference_with(&other.0);
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.count_ones(..) as u64 * CHUNK_BYTES
    }

    /// The set as ranges of bytes below `size`, each of at most `longest` chunks.
    pub(crate) fn ranges(&self, longest: usize, size: u64) -> impl Iterator<Item = Range<u64>> {
        let mut chunks = self.0.ones().peekable();
        std::iter::from_fn(move || {
            let start = chunks.next()?;
            let mut end = start + 1;
            while end - start < longest && chunks.next_if_eq(&end).is_some() {
                end += 1;
            }
            let range = start as u64 * CHUNK_BYTES..size.min(end as u64 * CHUNK_BYTES);
            (!range.is_empty()).then_some(range)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_unwritten_sector_is_a_gap() {
        let mut coverage = Coverage::new(4096..4096 + CHUNK_BYTES);
        for written in [
            0..512,
            0..8192,
            8704..2 * CHUNK_BYTES,
            2 * CHUNK_BYTES..3 * CHUNK_BYTES,
        ] {
            coverage.mark(&written);
        }
        assert!(
            coverage
                .gaps(4096..CHUNK_BYTES)
                .into_iter()
                .eq(Some(8192..8704))
        );
        coverage.mark(&(8192..8704));
        assert!(coverage.gaps(4096..CHUNK_BYTES).is_empty());
    }

    #[test]
    fn ranges_cover_every_marked_byte_and_end_with_the_volume() {
        const M: u64 = CHUNK_BYTES;
        let (mut chunks, mut more) = (Chunks::default(), Chunks::default());
        chunks.mark(M - 1..2 * M + 1);
        more.mark(200 * M..200 * M + 512);
        chunks.add(&more);
        let size = 200 * M + 4096;
        assert_eq!(
            Vec::from_iter(chunks.ranges(2, size)),
            [0..2 * M, 2 * M..3 * M, 200 * M..size]
        );
    }
}
