//! Bounded pipes between a stream and the thread that reads or writes an archive.

use crate::limits::COPY_CHUNKS;
use bytes::{Buf as _, Bytes};
use pontoon_client::limits::INPUT_BYTES;
use std::io::{self, BufWriter, Read, Write};
use tokio::sync::mpsc;

pub(super) type Sender = mpsc::Sender<Bytes>;

struct Reader(mpsc::Receiver<Bytes>, Bytes);

struct Writer(Sender);

pub(super) fn to_thread() -> (Sender, impl Read + Send) {
    let (sender, receiver) = mpsc::channel(COPY_CHUNKS);
    (sender, Reader(receiver, Bytes::new()))
}

pub(super) fn from_thread() -> (impl Write + Send, mpsc::Receiver<Bytes>) {
    let (sender, receiver) = mpsc::channel(COPY_CHUNKS);
    (
        BufWriter::with_capacity(INPUT_BYTES, Writer(sender)),
        receiver,
    )
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.1.is_empty() {
            match self.0.blocking_recv() {
                Some(bytes) => self.1 = bytes,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.1.len());
        self.1.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(INPUT_BYTES);
        match self
            .0
            .blocking_send(Bytes::copy_from_slice(&bytes[..length]))
        {
            Ok(()) => Ok(length),
            Err(_) => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
