//! An archive that arrived, as a file of which pieces are read by name.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use std::cell::Cell;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::mpsc;

use super::path;
use super::spool::Spool;
use crate::image::Digest;
use crate::limits::{
    ARCHIVE_BYTES, ARCHIVE_ENTRIES, ARCHIVE_NAME_BYTES, ARCHIVE_QUEUE_CHUNKS, DOCUMENT_BYTES,
    READ_BYTES,
};
use crate::members::{Member, Members};

pub struct Pieces {
    file: Arc<File>,
    pieces: HashMap<String, Piece>,
}

/// A part of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Piece {
    pub start: u64,
    pub size: u64,
}

fn bad(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

impl Pieces {
    /// Writes an archive into a file without a name, which vanishes with the last user.
    pub async fn receive(
        mut archive: BoxStream<'static, io::Result<Bytes>>,
        scratch: &Path,
    ) -> io::Result<Self> {
        let file: File = tempfile::tempfile_in(scratch)?;
        let (sender, chunks) = mpsc::channel(ARCHIVE_QUEUE_CHUNKS);
        let forward = async move {
            // The reader closes the queue when it refuses the archive.
            while let Some(chunk) = tokio::select! {
                chunk = archive.next() => chunk,
                () = sender.closed() => None,
            } {
                let _ = sender.send(chunk).await;
            }
        };
        tokio::join!(on_disk(move || Self::index(chunks, file)), forward).0
    }

    fn index(chunks: mpsc::Receiver<io::Result<Bytes>>, file: File) -> io::Result<Self> {
        let received = Cell::new(0);
        let spool = Spool::new(chunks, &file, &received)?;
        let mut members = Members::new(BufReader::with_capacity(READ_BYTES, spool));
        let mut pieces: HashMap<String, Piece> = HashMap::new();
        let mut links: Vec<(String, String)> = Vec::new();
        let mut count: usize = 0;
        while let Some(member) = members.next_member()? {
            count += 1;
            if count > ARCHIVE_ENTRIES {
                return Err(bad(format!("it has more than {ARCHIVE_ENTRIES} files")));
            }
            admit(&member, &file)?;
            if member.path.len().max(member.link.len()) > ARCHIVE_NAME_BYTES {
                continue;
            }
            let name: String = clean("", &member.path);
            match member.kind {
                // Docker writes a layer once that several images have.
                tar::EntryType::Symlink => links.push((clean(&name, &member.link), name)),
                tar::EntryType::Link => links.push((clean("", &member.link), name)),
                kind if kind.is_file() => {
                    let piece = Piece {
                        start: member.position,
                        size: member.size,
                    };
                    pieces.insert(name, piece);
                }
                _ => {}
            }
        }
        members.finish()?.into_inner().finish()?;
        for (target, name) in links {
            if let Some(piece) = pieces.get(&target).copied() {
                pieces.insert(name, piece);
            }
        }
        let file = Arc::new(file);
        Ok(Self { file, pieces })
    }

    pub fn find(&self, name: &str) -> Option<Piece> {
        self.pieces.get(name).copied()
    }

    pub fn blob(&self, digest: &Digest) -> Option<Piece> {
        self.find(&path(digest))
    }

    /// Gives a piece a second name, or adds bytes at the end of the file.
    pub fn also(&mut self, digest: &Digest, piece: Piece) {
        self.pieces.insert(path(digest), piece);
    }

    pub async fn append(&mut self, digest: &Digest, bytes: Vec<u8>) -> io::Result<()> {
        let file: Arc<File> = Arc::clone(&self.file);
        let size: u64 = bytes.len() as u64;
        let start: u64 = on_disk(move || {
            let start: u64 = file.metadata()?.len();
            file.write_all_at(&bytes, start)?;
            Ok(start)
        })
        .await?;
        self.also(digest, Piece { start, size });
        Ok(())
    }

    /// The next bytes of a piece, at most one buffer.
    pub async fn read(&self, piece: Piece, offset: u64) -> io::Result<Bytes> {
        let file: Arc<File> = Arc::clone(&self.file);
        let left: u64 = piece.size.saturating_sub(offset).min(READ_BYTES as u64);
        on_disk(move || {
            let mut bytes = vec![0; usize::try_from(left).unwrap_or_default()];
            file.read_exact_at(&mut bytes, piece.start + offset)?;
            Ok(bytes.into())
        })
        .await
    }

    /// A small file.
    pub async fn document(&self, name: &str) -> io::Result<Bytes> {
        let piece = self
            .find(name)
            .ok_or_else(|| bad(format!("{name} is missing")))?;
        if piece.size > DOCUMENT_BYTES {
            return Err(bad(format!("{name} is larger than {DOCUMENT_BYTES} bytes")));
        }
        let mut bytes: Vec<u8> = Vec::new();
        while (bytes.len() as u64) < piece.size {
            bytes.extend(self.read(piece, bytes.len() as u64).await?);
        }
        Ok(bytes.into())
    }
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Refuses a member by its header, before its contents arrive.
fn admit(member: &Member, file: &File) -> io::Result<()> {
    if member.sparse.is_some() {
        return Err(bad(
            "it has a sparse file outside of a layer; pack it without",
        ));
    }
    if member.position.saturating_add(member.size) > ARCHIVE_BYTES {
        return Err(bad("it is too large"));
    }
    let disk = rustix::fs::fstatvfs(file)?;
    let (size, free) = (member.size, disk.f_bfree.saturating_mul(disk.f_frsize));
    // A file system without a size of its own reports no blocks.
    if size > free && disk.f_blocks > 0 {
        let message =
            format!("it has a file of {size} bytes, and the node has disk space for {free}");
        return Err(io::Error::new(io::ErrorKind::StorageFull, message));
    }
    Ok(())
}

/// A path without `.` and `..`; a link leads on from the directory of the file `from`.
fn clean(from: &str, to: &[u8]) -> String {
    let to = String::from_utf8_lossy(to);
    let base = if to.starts_with('/') { "" } else { from };
    let mut parts: Vec<&str> = base.split('/').collect();
    parts.pop();
    for part in to.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}
