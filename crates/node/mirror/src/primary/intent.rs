//! Keeps the write-intent bitmap of a term.
//!
//! The loop device gets its writes from md, unseen. But md writes a bitmap of its own to all members
//! before it writes to a new region, and keeps the bit while a write is in flight. The legs read that
//! block, and answer when the local disk has the bitmap that follows from it.

use crate::bitmap::{self, Bitmap, region_bytes};
use crate::chunks::Chunks;
use pontoon_replication::internal::Position;
use std::ops::Range;

pub(super) struct WriteIntent {
    size: u64,
    /// Where md writes its bitmap, if it has one.
    location: Option<u64>,
    /// For each leg, md's last bitmap and the writes after it. Without one, anything may be in flight.
    in_flight: Vec<Option<Chunks>>,
    /// What was in flight at any time since the last checkpoint began.
    since_begun: Chunks,
    /// The same for the last checkpoint that has finished.
    since_finished: Chunks,
    finished: Position,
    /// Counts the changes of the bitmap, from 1.
    pub(super) version: u64,
}

impl WriteIntent {
    pub(super) fn new(position: Position, legs: usize, size: u64) -> Self {
        Self {
            size,
            location: None,
            in_flight: vec![None; legs],
            since_begun: Chunks::default(),
            since_finished: Chunks::default(),
            finished: position,
            version: 1,
        }
    }

    /// Of a new or grown array, while no write is in flight.
    pub(super) fn locate(&mut self, location: Option<u64>, size: u64) {
        (self.location, self.size) = (location, size);
        self.in_flight
            .fill(location.is_none().then(|| Chunks::all(size)));
        if location.is_none() {
            self.add(&Chunks::all(size));
        }
    }

    pub(super) fn is_bitmap(&self, offset: u64) -> bool {
        self.location == Some(offset)
    }

    pub(super) fn read_bitmap(&mut self, leg: usize, bits: &[u8]) {
        let chunks = bitmap::chunks_of(bits, region_bytes(self.size), self.size);
        self.add(&chunks);
        self.in_flight[leg] = Some(chunks);
    }

    /// md lets a write pass while another thread still writes the bitmap with its bit.
    pub(super) fn mark(&mut self, leg: usize, bytes: Range<u64>) {
        let (region, size) = (region_bytes(self.size), self.size);
        let chunks = match &mut self.in_flight[leg] {
            Some(chunks) if chunks.contains(&bytes) => return,
            Some(chunks) => {
                let end = bytes.end.next_multiple_of(region).min(size);
                chunks.mark(bytes.start / region * region..end);
                chunks.clone()
            }
            unknown => unknown.insert(Chunks::all(size)).clone(),
        };
        self.add(&chunks);
    }

    pub(super) fn begin_checkpoint(&mut self) {
        self.since_begun = Chunks::default();
        for chunks in self.in_flight.iter().flatten() {
            self.since_begun.add(chunks);
        }
    }

    /// An unchanged bitmap keeps its older checkpoint, which holds as well.
    pub(super) fn finish_checkpoint(&mut self, position: Position) {
        self.version += u64::from(!self.since_finished.is_subset(&self.since_begun));
        (self.since_finished, self.finished) = (self.since_begun.clone(), position);
    }

    pub(super) fn bitmap(&self) -> Bitmap {
        Bitmap::new(self.finished, &self.since_finished, self.size)
    }

    fn add(&mut self, chunks: &Chunks) {
        self.version += u64::from(!chunks.is_subset(&self.since_finished));
        self.since_begun.add(chunks);
        self.since_finished.add(chunks);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::REGION_MIN_BYTES as REGION;

    const SIZE: u64 = 8 * REGION;

    fn gated() -> WriteIntent {
        let mut intent = WriteIntent::new(Position::default(), 2, SIZE);
        intent.locate(Some(2 * SIZE), SIZE);
        intent
    }

    fn regions(intent: &WriteIntent) -> Vec<u64> {
        let chunks = intent.bitmap().chunks(SIZE);
        Vec::from_iter((0..8).filter(|it| chunks.contains(&(it * REGION..it * REGION + 1))))
    }

    fn checkpoint(intent: &mut WriteIntent) {
        intent.begin_checkpoint();
        intent.finish_checkpoint(intent.finished.next());
    }

    #[test]
    fn a_region_stays_until_a_checkpoint_has_begun_and_finished_without_it_on_any_leg() {
        let mut intent = gated();
        (0..2).for_each(|leg| intent.read_bitmap(leg, &[0b110]));
        intent.read_bitmap(0, &[0b010]);
        checkpoint(&mut intent);
        intent.begin_checkpoint();
        intent.read_bitmap(1, &[0b010]);
        intent.finish_checkpoint(intent.finished.next());
        assert_eq!((regions(&intent), intent.version), (vec![1, 2], 2));
        checkpoint(&mut intent);
        assert_eq!((regions(&intent), intent.version), (vec![1], 3));
        assert_eq!(intent.bitmap().since.sequence, 3);
    }

    #[test]
    fn a_write_that_overtakes_the_bitmap_of_md_is_marked() {
        let mut intent = gated();
        intent.read_bitmap(0, &[1]);
        intent.mark(0, 4 * REGION - 512..4 * REGION + 512);
        checkpoint(&mut intent);
        assert_eq!(regions(&intent), [0, 3, 4]);
    }

    #[test]
    fn without_a_bitmap_of_md_every_region_is_marked() {
        let (mut silent, mut without) = (gated(), gated());
        silent.mark(0, 0..512);
        without.locate(None, SIZE);
        for mut intent in [silent, without] {
            checkpoint(&mut intent);
            assert_eq!(regions(&intent).len(), 8);
        }
    }
}
