//! The file with a replica's blocks.

use crate::limits::{BITMAP_GAP_BYTES, BLOCK_BYTES};
use bytes::Bytes;
use rustix::fs::{Advice, FallocateFlags, OFlags, SeekFrom, fadvise, fallocate, seek};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

pub(crate) const NAME: &str = "image";

/// Its methods block.
pub(crate) struct Image {
    pub(crate) cached: File,
    /// It bypasses the page cache, where the file system can.
    direct: File,
}

/// Space behind the volume in the image of a primary. md must be able to write its bitmap to every
/// member, though nothing reads that copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Padding {
    /// The size of the image without it.
    pub(crate) start: u64,
    /// Whether md may have written to it. Space that a volume gains must be zeros.
    pub(crate) is_used: bool,
}

impl Padding {
    pub(crate) const fn bitmap(self) -> u64 {
        self.start + BITMAP_GAP_BYTES
    }

    pub(crate) const fn end(self) -> u64 {
        self.bitmap() + BLOCK_BYTES as u64
    }
}

/// Whether a read has met a bad sector. The kernel has a second code for errors of the medium.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::NODATA))
}

/// Reads whole blocks of a file that bypasses the page cache.
pub(crate) fn read_aligned(file: &File, bytes: Range<u64>) -> io::Result<Bytes> {
    let mut buffer = Vec::new();
    let data = aligned(&mut buffer, (bytes.end - bytes.start) as usize);
    file.read_exact_at(data, bytes.start)?;
    Ok(Bytes::copy_from_slice(data))
}

impl Image {
    pub(crate) fn open(directory: &Path) -> io::Result<Self> {
        let (path, mut options) = (directory.join(NAME), File::options());
        let cached = options.read(true).write(true).open(&path)?;
        let direct = match options
            .custom_flags(OFlags::DIRECT.bits().cast_signed())
            .open(path)
        {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => cached.try_clone()?,
            direct => direct?,
        };
        Ok(Self { cached, direct })
    }

    /// Whether the directory still has this file. One that was deleted takes writes, and keeps none.
    pub(crate) fn is_in(&self, directory: &Path) -> io::Result<bool> {
        match directory.join(NAME).metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            named => Ok(named?.ino() == self.cached.metadata()?.ino()),
        }
    }

    /// Its size in whole blocks.
    pub(crate) fn bytes(&self, padding: Option<Padding>) -> io::Result<u64> {
        let length = self.cached.metadata()?.len();
        let padding = padding.filter(|it| (it.start..=it.end()).contains(&length));
        Ok(padding.map_or(length - length % BLOCK_BYTES as u64, |it| it.start))
    }

    /// It never makes the file shorter, so the agent can grow that meanwhile.
    pub(crate) fn pad(&self, padding: Padding) -> io::Result<()> {
        let length = padding.end() - padding.start;
        Ok(fallocate(
            &self.cached,
            FallocateFlags::empty(),
            padding.start,
            length,
        )?)
    }

    pub(crate) fn read(&self, bytes: Range<u64>) -> io::Result<Bytes> {
        read_aligned(&self.direct, bytes)
    }

    /// Syncs, and empties the cache. After a failed sync, that has data which the disk lacks.
    pub(crate) fn sync_and_evict(&self) -> io::Result<()> {
        let synced = self.cached.sync_data();
        fadvise(&self.cached, 0, None, Advice::DontNeed)?;
        synced
    }

    /// Whether nothing was ever written to this range.
    pub(crate) fn is_hole(&self, offset: u64, length: u64) -> io::Result<bool> {
        match seek(&self.direct, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => Ok(true),
            data => Ok(data? >= offset + length),
        }
    }

    /// Reads whole blocks from the disk itself.
    pub(crate) fn read_direct<'a>(
        &self,
        offset: u64,
        length: usize,
        buffer: &'a mut Vec<u8>,
    ) -> io::Result<&'a [u8]> {
        let data = aligned(buffer, length);
        self.direct.read_exact_at(data, offset)?;
        Ok(data)
    }

    /// A cached write beside a loop device's direct write would fail the next sync.
    pub(crate) fn write_direct(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut buffer = Vec::new();
        let copy = aligned(&mut buffer, data.len());
        copy.copy_from_slice(data);
        self.direct.write_all_at(copy, offset)
    }
}

fn aligned(buffer: &mut Vec<u8>, length: usize) -> &mut [u8] {
    if buffer.len() < length + BLOCK_BYTES {
        *buffer = vec![0; length + BLOCK_BYTES];
    }
    let start = buffer.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    &mut buffer[start..start + length]
}
