//! A [`Library`] in a directory, for a runtime without a daemon.
//!
//! ```text
//! blobs/HEX       whole and checked
//! partial/HEX     on their way in; a later attempt continues them
//! names/HEX       one name each, in a file that is named by the hash of the name
//! layers/HEX/     unpacked once for all images, by diff id, in overlayfs' own form
//! scratch/        layers that are being unpacked or removed; emptied at the start
//! ```
//!
//! Invariants: what lies under `blobs`, `names` and `layers` is whole and synced, because it is
//! renamed into place. One process uses the directory.
//!
//! A layer holds only what its archive says. A directory that the archive leaves out and needs gets
//! mode 0755 and belongs to root. Where lower layers say otherwise, `layers` has one more directory
//! for the image (`implied.rs`).

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, future, stream};
use std::any::Any;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::image::{Digest, Image, Layer};
use crate::library::{Ingest, Library, LibraryError};
use crate::limits::{DOCUMENT_BYTES, PARALLEL_LAYERS};
use crate::turns::{Turn, Turns};

mod collect;
mod holds;
mod id_maps;
mod implied;
mod incoming;
mod layer;
mod names;
mod tree;

pub use collect::Collected;
pub use id_maps::follow_id_maps;
pub use tree::Rights;

use holds::Holds;
use incoming::Incoming;

/// Images in a directory.
#[derive(Debug)]
pub struct DirectoryLibrary {
    shelf: Arc<Shelf>,
    turns: Turns,
    rights: Rights,
    layer_sizes: Arc<collect::LayerSizes>,
}

/// Where things lie, and what must not be collected.
#[derive(Debug)]
struct Shelf {
    root: PathBuf,
    holds: Holds,
}

impl Shelf {
    fn blob(&self, digest: &Digest) -> PathBuf {
        self.root.join("blobs").join(digest.hex())
    }

    fn partial(&self, digest: &Digest) -> PathBuf {
        self.root.join("partial").join(digest.hex())
    }

    fn layer(&self, diff_id: &Digest) -> PathBuf {
        self.root.join("layers").join(diff_id.hex())
    }

    /// The directories of an image's layers, the lowest first. Overlayfs refuses a directory twice,
    /// and the highest copy of a layer covers all that a lower copy has.
    fn stack(&self, image: &Image) -> Vec<PathBuf> {
        let mut seen: BTreeSet<&Digest> = BTreeSet::new();
        let highest = diff_ids(image).rev().filter(|diff_id| seen.insert(diff_id));
        let mut roots: Vec<PathBuf> = highest.map(|diff_id| self.layer(diff_id)).collect();
        roots.reverse();
        roots
    }

    fn scratch(&self) -> PathBuf {
        self.root.join("scratch")
    }

    /// The size of a blob, which is protected from then on.
    fn size(&self, digest: &Digest) -> Result<Option<u64>, LibraryError> {
        self.holds.touch(digest.hex());
        match fs::metadata(self.blob(digest)) {
            Ok(found) => Ok(Some(found.len())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(node(format!("look for blob {digest}"), &error)),
        }
    }
}

fn diff_ids(image: &Image) -> impl DoubleEndedIterator<Item = &Digest> {
    image.layers.iter().map(|layer| &layer.diff_id)
}

fn node(what: impl Into<String>, error: &io::Error) -> LibraryError {
    LibraryError::Node {
        what: what.into(),
        message: error.to_string(),
    }
}

/// Runs what uses the disk on a thread that may wait.
async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LibraryError> + Send + 'static,
) -> Result<T, LibraryError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(LibraryError::Node {
            what: "work on the images' directory".to_owned(),
            message: error.to_string(),
        }),
    }
}

/// Makes a change of a directory's entries durable.
fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Writes a file whole or not at all.
fn replace(path: &Path, contents: &[u8]) -> io::Result<()> {
    pontoon_files::replace_shared(path, contents, pontoon_files::PRIVATE)
}

impl DirectoryLibrary {
    /// Opens the library in a directory, which is made if it is not there.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    pub fn open(root: impl Into<PathBuf>) -> Result<Self, LibraryError> {
        let root: PathBuf = root.into();
        let prepare = || {
            let scratch = root.join("scratch");
            pontoon_runtime::tree::remove(&scratch)?;
            for part in ["blobs", "partial", "names", "layers", "scratch"] {
                fs::create_dir_all(root.join(part))?;
            }
            Rights::probe(&scratch)
        };
        let rights = prepare()
            .map_err(|error| node(format!("open the images in {}", root.display()), &error))?;
        let holds = Holds::default();
        Ok(Self {
            shelf: Arc::new(Shelf { root, holds }),
            turns: Turns::default(),
            layer_sizes: Arc::default(),
            rights,
        })
    }

    /// The directories of an unpacked image, the lowest first. Overlayfs wants them the other way
    /// round, and with `userxattr` where [`Rights::user_xattrs`] says so.
    ///
    /// A layer that the image repeats is there once. The last directory can be one that gives
    /// implied directories their mode and owner. Each is named by the digits of a digest, which
    /// [`DirectoryLibrary::collect`] accepts as the diff id of a layer in use.
    #[must_use]
    pub fn roots(&self, image: &Image) -> Vec<PathBuf> {
        let mut roots: Vec<PathBuf> = self.shelf.stack(image);
        let top: PathBuf = self.shelf.layer(&implied::name(diff_ids(image)));
        if fs::read_dir(&top).is_ok_and(|mut entries| entries.next().is_some()) {
            roots.push(top);
        }
        roots
    }

    /// What this process may do with files.
    #[must_use]
    pub fn rights(&self) -> Rights {
        self.rights
    }

    /// Removes what no name and none of the images in use needs: blobs, broken downloads and
    /// layers. The caller names the images of all containers that exist.
    ///
    /// # Errors
    /// [`LibraryError::Node`].
    pub async fn collect(&self, in_use: &[Image]) -> Result<Collected, LibraryError> {
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        let in_use: Vec<Image> = in_use.to_vec();
        on_disk(move || collect::collect(&shelf, &in_use)).await
    }

    /// The disk space that [`DirectoryLibrary::collect`] would free without the names `leaving`.
    #[doc(hidden)]
    pub async fn collectable_bytes(
        &self,
        in_use: Vec<Image>,
        leaving: Vec<String>,
    ) -> Result<u64, LibraryError> {
        let (shelf, sizes) = (Arc::clone(&self.shelf), Arc::clone(&self.layer_sizes));
        on_disk(move || collect::measure(&shelf, &in_use, &leaving, &sizes)).await
    }

    /// Unpacks one layer beside its place, and returns where.
    async fn unpack_layer(&self, layer: Layer) -> Result<layer::Unpacked, LibraryError> {
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        let rights: Rights = self.rights;
        on_disk(move || layer::unpack(&shelf, &layer, rights)).await
    }
}

#[async_trait]
impl Library for DirectoryLibrary {
    async fn hold(&self) -> Result<Box<dyn Any + Send + Sync>, LibraryError> {
        Ok(Box::new(self.shelf.holds.hold()))
    }

    async fn size(&self, blob: &Digest) -> Result<Option<u64>, LibraryError> {
        self.shelf.size(blob)
    }

    async fn read(&self, blob: &Digest) -> Result<Bytes, LibraryError> {
        match self.shelf.size(blob)? {
            None => return Err(LibraryError::Absent(format!("blob {blob}"))),
            Some(size) if size > DOCUMENT_BYTES => {
                return Err(LibraryError::Damaged {
                    what: format!("blob {blob}"),
                    message: format!("a document of {size} bytes is too large"),
                });
            }
            Some(_) => {}
        }
        let bytes = tokio::fs::read(self.shelf.blob(blob)).await;
        bytes
            .map(Bytes::from)
            .map_err(|error| node(format!("read blob {blob}"), &error))
    }

    async fn read_at(
        &self,
        blob: &Digest,
        offset: u64,
        length: u64,
    ) -> Result<Bytes, LibraryError> {
        let (path, what) = (self.shelf.blob(blob), format!("read blob {blob}"));
        on_disk(move || {
            let mut bytes = vec![0; length as usize];
            let read = File::open(path).and_then(|file| file.read_exact_at(&mut bytes, offset));
            read.map_err(|error| node(what, &error))?;
            Ok(Bytes::from(bytes))
        })
        .await
    }

    async fn ingest(&self, blob: &Digest, size: u64) -> Result<Box<dyn Ingest>, LibraryError> {
        let turn: Turn = self.turns.take(blob.hex()).await;
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        let blob: Digest = blob.clone();
        let incoming = on_disk(move || Incoming::open(shelf, blob, size, turn)).await?;
        Ok(Box::new(incoming))
    }

    /// The documents say it themselves, and [`DirectoryLibrary::collect`] reads them.
    async fn link(&self, _parent: &Digest, _children: &[Digest]) -> Result<(), LibraryError> {
        Ok(())
    }

    async fn unpack(&self, image: &Image) -> Result<(), LibraryError> {
        // In order, so that two images with the same layers do not wait for each other.
        let mut turns: Vec<Turn> = Vec::new();
        let wanted: BTreeSet<&Digest> = diff_ids(image).collect();
        for diff_id in &wanted {
            self.shelf.holds.touch(diff_id.hex());
            turns.push(self.turns.take(&format!("layer {diff_id}")).await);
        }
        let mut seen: BTreeSet<&Digest> = BTreeSet::new();
        let missing: Vec<Layer> = image
            .layers
            .iter()
            .filter(|layer| {
                seen.insert(&layer.diff_id) && !self.shelf.layer(&layer.diff_id).exists()
            })
            .cloned()
            .collect();
        let top: Digest = implied::name(diff_ids(image));
        self.shelf.holds.touch(top.hex());
        let lacks_top = !self.shelf.layer(&top).exists();
        if missing.is_empty() && !lacks_top {
            return Ok(());
        }
        // After a refusal no further layer begins. Those that have begun are awaited, so that no
        // thread goes on filling the disk while the caller tries again.
        let has_failed = AtomicBool::new(false);
        let results: Vec<Result<layer::Unpacked, LibraryError>> = stream::iter(missing)
            .take_while(|_| future::ready(!has_failed.load(Ordering::Relaxed)))
            .map(|layer| self.unpack_layer(layer))
            .buffer_unordered(PARALLEL_LAYERS)
            .inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
            .collect()
            .await;
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        let (roots, rights) = (shelf.stack(image), self.rights);
        on_disk(move || {
            let _turns: Vec<Turn> = turns;
            layer::publish(&shelf, results.into_iter().collect::<Result<_, _>>()?)?;
            if !lacks_top {
                return Ok(());
            }
            let top = implied::make(&shelf, &top, &roots, rights)
                .map_err(|error| node("restore the implied directories of an image", &error))?;
            layer::publish(&shelf, top.into_iter().collect())
        })
        .await
    }

    async fn name(
        &self,
        name: &str,
        target: &Digest,
        media_type: &str,
    ) -> Result<(), LibraryError> {
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        let entry = names::Entry {
            name: name.to_owned(),
            target: target.to_string(),
            media_type: media_type.to_owned(),
        };
        on_disk(move || names::write(&shelf.root, &entry)).await
    }

    async fn names(&self) -> Result<Vec<(String, Digest)>, LibraryError> {
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        on_disk(move || names::all(&shelf.root)).await
    }

    async fn forget(&self, name: &str) -> Result<(), LibraryError> {
        let shelf: Arc<Shelf> = Arc::clone(&self.shelf);
        let name: String = name.to_owned();
        on_disk(move || names::remove(&shelf.root, &name)).await
    }
}

#[cfg(test)]
mod entry_tests;
#[cfg(test)]
mod system_tests;
#[cfg(test)]
mod tests;
