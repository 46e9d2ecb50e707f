//! Reads files so that other programs keep their share of the disk.
//!
//! Most disks have no scheduler that knows priorities, and a loop device does not pass them on. So
//! one backup waits for one read at a time, and then rests for as long as it has waited. What is in
//! the page cache costs no rest.

use super::walk::Handle;
use crate::limits::{HOLE_MIN_BYTES, READ_REST_MAX};
use parking_lot::Mutex;
use rustix::fs::Advice;
use rustix::io::{ReadWriteFlags, preadv2};
use std::fs::File;
use std::io::{self, IoSliceMut, Read};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Arc;
use std::time::Instant;

/// The turn to wait for the disk. The readers of one backup share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Turn(Arc<Mutex<()>>);

pub(super) enum Origin {
    /// It is opened at the first read, because most files are known and never read.
    Closed(Handle),
    Open(Arc<File>),
}

/// A part of a file. It ends early if the file does.
pub(crate) struct Reader {
    pub(super) origin: Origin,
    pub(super) range: Range<u64>,
    pub(super) turn: Turn,
}

impl Reader {
    /// About the bytes that are no holes.
    pub(super) fn data_bytes(&self) -> u64 {
        let length = self.range.end - self.range.start;
        let allocated = match &self.origin {
            _ if length < HOLE_MIN_BYTES => return length,
            Origin::Closed(handle) => handle.allocated_bytes(),
            Origin::Open(file) => file.metadata().map(|it| it.blocks().saturating_mul(512)),
        };
        length.min(allocated.unwrap_or(0))
    }

    pub(super) fn file(&mut self) -> io::Result<Arc<File>> {
        let file = match &self.origin {
            Origin::Open(file) => return Ok(Arc::clone(file)),
            Origin::Closed(handle) => Arc::new(handle.open()?),
        };
        // These pages must not push those of other programs out. It is only advice.
        let _ = rustix::fs::fadvise(&*file, 0, None, Advice::NoReuse);
        self.origin = Origin::Open(Arc::clone(&file));
        Ok(file)
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let at = self.range.start;
        let left = usize::try_from(self.range.end - at).unwrap_or(usize::MAX);
        let length = left.min(buffer.len());
        if length == 0 {
            return Ok(0);
        }
        let (file, buffer) = (self.file()?, &mut buffer[..length]);
        let cached = preadv2(
            &*file,
            &mut [IoSliceMut::new(buffer)],
            at,
            ReadWriteFlags::NOWAIT,
        );
        let count = match cached {
            Ok(count @ 1..) => count,
            _ => {
                let (_turn, began) = (self.turn.0.lock(), Instant::now());
                let count = file.read_at(buffer, at)?;
                std::thread::sleep(began.elapsed().min(READ_REST_MAX));
                count
            }
        };
        self.range.start += count as u64;
        Ok(count)
    }
}
