//! Unpacks a layer beside its place, and moves it there when it is whole.

use sha2::{Digest as _, Sha256};
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::tree::{Rights, Tree};
use super::{Shelf, node, sync};
use crate::compression;
use crate::image::{Digest, Layer};
use crate::library::LibraryError;
use crate::limits::{
    LAYER_BYTES, LAYER_ENTRIES, LAYER_FREE_BYTES, LAYER_GROWTH, LAYER_ZERO_BYTES, READ_BYTES,
};
use crate::members::{Members, SHOWN_BYTES};

/// A layer that is whole, but not in its place. It is removed when nobody moves it there.
#[derive(Debug)]
pub struct Unpacked {
    diff_id: Digest,
    pub directory: PathBuf,
}

impl Unpacked {
    /// Makes its empty directory.
    pub fn begin(shelf: &Shelf, diff_id: &Digest) -> io::Result<Self> {
        let unpacked = Self {
            diff_id: diff_id.clone(),
            directory: tempfile::tempdir_in(shelf.scratch())?.keep(),
        };
        fs::set_permissions(&unpacked.directory, PermissionsExt::from_mode(0o755))?;
        Ok(unpacked)
    }
}

impl Drop for Unpacked {
    fn drop(&mut self) {
        if let Err(error) = pontoon_runtime::tree::remove(&self.directory) {
            let directory = self.directory.display();
            tracing::warn!(%directory, %error, "a layer is left over");
        }
    }
}

/// How much a layer may be.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Its files on the disk, where zeros take no room.
    pub bytes: u64,
    /// Its archive without compression.
    pub read_bytes: u64,
    pub entries: u64,
}

impl Bounds {
    fn of(blob_bytes: u64) -> Self {
        let grown: u64 = blob_bytes.saturating_mul(LAYER_GROWTH);
        let bytes: u64 = grown.clamp(LAYER_FREE_BYTES, LAYER_BYTES);
        Self {
            bytes,
            read_bytes: LAYER_BYTES.min(bytes + LAYER_ZERO_BYTES),
            entries: LAYER_ENTRIES,
        }
    }
}

/// A layer is beyond its bounds in bytes.
pub fn too_large() -> io::Error {
    let message = "the layer is far larger than its compressed form, or than any image should be";
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Unpacks the blob of a layer into a directory of its own.
pub fn unpack(shelf: &Shelf, layer: &Layer, rights: Rights) -> Result<Unpacked, LibraryError> {
    let what = || format!("unpack layer {}", layer.blob);
    let blob = match File::open(shelf.blob(&layer.blob)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(LibraryError::Absent(format!("blob {}", layer.blob)));
        }
        blob => blob.map_err(|error| node(what(), &error))?,
    };
    let unpacked = Unpacked::begin(shelf, &layer.diff_id).map_err(|error| node(what(), &error))?;
    let size: u64 = blob.metadata().map_or(layer.size, |found| found.len());
    let reader = BufReader::with_capacity(READ_BYTES, blob);
    let sum = compression::plain(reader)
        .and_then(|plain| fill(&unpacked.directory, plain, Bounds::of(size), rights))
        .map_err(|error| blame(layer, &error))?;
    if sum != layer.diff_id.as_str() {
        return Err(LibraryError::Damaged {
            what: format!("layer {}", layer.blob),
            message: format!("its contents have the digest {sum}, not {}", layer.diff_id),
        });
    }
    Ok(unpacked)
}

/// Writes an archive into an empty directory, and returns the digest of all that was read.
pub fn fill(
    directory: &Path,
    archive: impl Read,
    bounds: Bounds,
    rights: Rights,
) -> io::Result<String> {
    let mut tree = Tree::open(directory, bounds, rights)?;
    let mut members = Members::new(Metered {
        reader: archive,
        sum: Sha256::new(),
        left: bounds.read_bytes,
    });
    while let Some(member) = members.next_member()? {
        let added = match member.position.saturating_add(member.size) > bounds.read_bytes {
            true => Err(too_large()),
            false => tree.add(&member, &mut members),
        };
        added.map_err(|error| {
            let path = String::from_utf8_lossy(&member.path);
            let kind: io::ErrorKind = kind(&error);
            io::Error::new(kind, format!("{path:.SHOWN_BYTES$}: {error}"))
        })?;
    }
    tree.finish()?;
    let sum = members.finish()?.sum.finalize();
    Ok(format!("sha256:{}", hex::encode(sum)))
}

/// The kind of an error, with what only the archive can cause made `InvalidData`.
fn kind(error: &io::Error) -> io::ErrorKind {
    match error.kind() {
        io::ErrorKind::NotADirectory
        | io::ErrorKind::IsADirectory
        | io::ErrorKind::AlreadyExists
        | io::ErrorKind::NotFound
        | io::ErrorKind::InvalidInput
        | io::ErrorKind::InvalidFilename
        | io::ErrorKind::TooManyLinks
        | io::ErrorKind::FileTooLarge
        | io::ErrorKind::ArgumentListTooLong
        | io::ErrorKind::UnexpectedEof => io::ErrorKind::InvalidData,
        _ if error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error()) => {
            io::ErrorKind::InvalidData
        }
        other => other,
    }
}

/// Says whether the archive or the node is at fault.
fn blame(layer: &Layer, error: &io::Error) -> LibraryError {
    if kind(error) == io::ErrorKind::InvalidData {
        return LibraryError::Damaged {
            what: format!("layer {}", layer.blob),
            message: error.to_string(),
        };
    }
    node(format!("unpack layer {}", layer.blob), error)
}

/// Moves layers to their places. One sync makes all of them durable.
pub fn publish(shelf: &Shelf, layers: Vec<Unpacked>) -> Result<(), LibraryError> {
    if layers.is_empty() {
        return Ok(());
    }
    let all = || -> io::Result<()> {
        rustix::fs::syncfs(File::open(shelf.scratch())?)?;
        for layer in &layers {
            fs::rename(&layer.directory, shelf.layer(&layer.diff_id))?;
        }
        sync(&shelf.root.join("layers"))
    };
    all().map_err(|error| node("store unpacked layers", &error))
}

/// Computes a digest of what passes, up to a limit.
struct Metered<R> {
    reader: R,
    sum: Sha256,
    left: u64,
}

impl<R: Read> Read for Metered<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.left = self.left.checked_sub(count as u64).ok_or_else(too_large)?;
        self.sum.update(&buffer[..count]);
        Ok(count)
    }
}
