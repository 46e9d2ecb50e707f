//! Copies of files that may change soon, one after the other in one file.

use super::walk::Handle;
use crate::limits::READ_BYTES;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::time::Instant;

pub(super) struct Aside {
    pub(super) file: File,
    length: u64,
    buffer: Vec<u8>,
    until: Instant,
}

impl Aside {
    pub(super) fn new(file: File, until: Instant) -> Self {
        Self {
            file,
            length: 0,
            buffer: vec![0; READ_BYTES],
            until,
        }
    }

    pub(super) fn in_time(&self) -> io::Result<()> {
        if Instant::now() > self.until {
            return Err(io::Error::other("the time is over"));
        }
        Ok(())
    }

    /// Copies a file, and gives the offset of the copy. Holes stay holes.
    pub(super) fn add(&mut self, handle: &Handle, size: u64) -> io::Result<u64> {
        let (source, start) = (handle.open()?, self.length);
        self.length = start.saturating_add(size);
        self.file.set_len(self.length)?;
        let mut at = 0;
        while at < size {
            at = match seek(&source, SeekFrom::Data(at)) {
                Err(Errno::NXIO) => break,
                data => data?,
            };
            let end = seek(&source, SeekFrom::Hole(at))?.min(size);
            while at < end {
                self.in_time()?;
                let buffer = &mut self.buffer[..(end - at).min(READ_BYTES as u64) as usize];
                source.read_exact_at(buffer, at)?;
                self.file.write_all_at(buffer, start + at)?;
                at += buffer.len() as u64;
            }
        }
        Ok(start)
    }
}
