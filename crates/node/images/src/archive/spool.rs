//! Keeps an archive in a file while it is read, so that a bad one is refused before its end.

use bytes::{Buf, Bytes};
use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Read};
use tokio::sync::mpsc;

use crate::limits::{ARCHIVE_BYTES, LAYER_FREE_BYTES, LAYER_GROWTH, LAYER_ZERO_BYTES, READ_BYTES};
use crate::{compression, holes};

/// The first bytes, which tell the compression.
const MAGIC_BYTES: u64 = 4;

/// Reads an archive without its compression, and writes what it reads to a file.
pub struct Spool<'a> {
    plain: Box<dyn Read + 'a>,
    file: &'a File,
    /// Bytes that have arrived, compressed as they came.
    received: &'a Cell<u64>,
    written: u64,
    on_disk: u64,
}

/// Reads what another task receives.
struct Arriving<'a> {
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    chunk: Bytes,
    received: &'a Cell<u64>,
}

fn too_large(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

impl<'a> Spool<'a> {
    /// Waits for the first bytes. `received` is where it counts.
    pub fn new(
        chunks: mpsc::Receiver<io::Result<Bytes>>,
        file: &'a File,
        received: &'a Cell<u64>,
    ) -> io::Result<Self> {
        let mut arriving = Arriving {
            chunks,
            chunk: Bytes::new(),
            received,
        };
        let mut first = Vec::new();
        (&mut arriving).take(MAGIC_BYTES).read_to_end(&mut first)?;
        let whole =
            BufReader::with_capacity(READ_BYTES, Read::chain(io::Cursor::new(first), arriving));
        Ok(Self {
            plain: compression::plain(whole)?,
            file,
            received,
            written: 0,
            on_disk: 0,
        })
    }

    /// Completes the file.
    pub fn finish(self) -> io::Result<()> {
        self.file.set_len(self.written)
    }
}

impl Read for Spool<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.plain.read(buffer)?;
        self.on_disk += holes::write_at(self.file, &buffer[..count], self.written)?;
        self.written += count as u64;
        let permitted = LAYER_FREE_BYTES.max(self.received.get() * LAYER_GROWTH);
        if self.on_disk.min(self.written) > permitted || self.written > permitted + LAYER_ZERO_BYTES
        {
            return Err(too_large("it is far larger than its compressed form"));
        }
        Ok(count)
    }
}

impl Read for Arriving<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let Some(chunk) = self.chunks.blocking_recv() else {
                return Ok(0);
            };
            self.chunk = chunk?;
            self.received
                .set(self.received.get() + self.chunk.len() as u64);
            if self.received.get() > ARCHIVE_BYTES {
                return Err(too_large("it is too large"));
            }
        }
        let count = buffer.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
