//! A blob on its way into the directory.
//!
//! The digest is computed while bytes arrive. Earlier bytes of a broken attempt are read once more.

use async_trait::async_trait;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::mem;
use std::path::PathBuf;
use std::sync::Arc;

use super::{Shelf, node, on_disk, sync};
use crate::holes;
use crate::image::Digest;
use crate::library::{Ingest, LibraryError};
use crate::limits::WRITE_BYTES;
use crate::turns::Turn;

pub struct Incoming {
    offset: u64,
    pending: Vec<Bytes>,
    pending_bytes: usize,
    /// `None` after a failure, and while a thread writes.
    target: Option<Target>,
}

/// What a thread needs to write.
struct Target {
    shelf: Arc<Shelf>,
    digest: Digest,
    size: u64,
    written: u64,
    sum: Sha256,
    /// `None` when the blob is there.
    file: Option<File>,
    _turn: Turn,
}

impl Incoming {
    pub fn open(
        shelf: Arc<Shelf>,
        digest: Digest,
        size: u64,
        turn: Turn,
    ) -> Result<Self, LibraryError> {
        let there: Option<u64> = shelf.size(&digest)?;
        let mut target = Target {
            shelf,
            digest,
            size,
            written: there.unwrap_or_default(),
            sum: Sha256::new(),
            file: None,
            _turn: turn,
        };
        if there.is_none() {
            target
                .continue_file()
                .map_err(|error| node(format!("begin blob {}", target.digest), &error))?;
        }
        Ok(Self {
            offset: target.written,
            pending: Vec::new(),
            pending_bytes: 0,
            target: Some(target),
        })
    }

    /// Writes on a thread what was gathered, and does `then` there.
    async fn flush<T: Send + 'static>(
        &mut self,
        then: impl FnOnce(&mut Target) -> Result<T, LibraryError> + Send + 'static,
    ) -> Result<T, LibraryError> {
        let pending: Vec<Bytes> = mem::take(&mut self.pending);
        self.pending_bytes = 0;
        let Some(mut target) = self.target.take() else {
            return Err(LibraryError::Node {
                what: "write a blob".to_owned(),
                message: "an earlier piece could not be written".to_owned(),
            });
        };
        let work = move || {
            target.write(&pending)?;
            let answer: T = then(&mut target)?;
            Ok((target, answer))
        };
        let (target, answer) = on_disk(work).await?;
        self.target = Some(target);
        Ok(answer)
    }
}

impl Target {
    fn path(&self) -> PathBuf {
        self.shelf.partial(&self.digest)
    }

    /// Opens what an earlier attempt left. More than the whole cannot be right.
    fn continue_file(&mut self) -> io::Result<()> {
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(self.path())?;
        let mut sum = digest_io::IoWrapper(mem::take(&mut self.sum));
        self.written = io::copy(&mut file, &mut sum)?;
        self.sum = sum.0;
        if self.written > self.size {
            file = File::create(self.path())?;
            self.written = 0;
            self.sum = Sha256::new();
        }
        self.file = Some(file);
        Ok(())
    }

    /// A piece that cannot be written takes all with it, so that a full disk gets its space back.
    fn write(&mut self, pieces: &[Bytes]) -> Result<(), LibraryError> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        let written = pieces.iter().try_for_each(|piece| {
            holes::write_at(file, piece, self.written)?;
            self.sum.update(piece);
            self.written += piece.len() as u64;
            Ok(())
        });
        written
            .and_then(|()| file.set_len(self.written))
            .map_err(|error| {
                let _ = fs::remove_file(self.path());
                node(format!("write blob {}", self.digest), &error)
            })
    }

    fn commit(&mut self) -> Result<(), LibraryError> {
        let Some(file) = self.file.take() else {
            return Ok(());
        };
        let sum = format!(
            "sha256:{}",
            hex::encode(mem::take(&mut self.sum).finalize())
        );
        let message = if self.written != self.size {
            format!("it has {} bytes instead of {}", self.written, self.size)
        } else if sum != self.digest.as_str() {
            format!("its contents have the digest {sum}")
        } else {
            return self
                .publish(&file)
                .map_err(|error| node(format!("store blob {}", self.digest), &error));
        };
        let _ = fs::remove_file(self.path());
        Err(LibraryError::Damaged {
            what: format!("blob {}", self.digest),
            message,
        })
    }

    fn publish(&self, file: &File) -> io::Result<()> {
        file.sync_all()?;
        self.shelf.holds.touch(self.digest.hex());
        let place: PathBuf = self.shelf.blob(&self.digest);
        fs::rename(self.path(), &place)?;
        sync(&self.shelf.root.join("blobs"))
    }
}

#[async_trait]
impl Ingest for Incoming {
    fn offset(&self) -> u64 {
        self.offset
    }

    async fn write(&mut self, bytes: Bytes) -> Result<(), LibraryError> {
        self.offset += bytes.len() as u64;
        self.pending_bytes += bytes.len();
        self.pending.push(bytes);
        if self.pending_bytes < WRITE_BYTES {
            return Ok(());
        }
        self.flush(|_| Ok(())).await
    }

    async fn commit(mut self: Box<Self>) -> Result<(), LibraryError> {
        self.flush(Target::commit).await
    }
}

impl Drop for Incoming {
    /// A broken download keeps what it gathered. It is at most one buffer.
    fn drop(&mut self) {
        if let Some(target) = &mut self.target
            && let Err(error) = target.write(&self.pending)
        {
            tracing::debug!(%error, "the end of a broken download is lost");
        }
    }
}
