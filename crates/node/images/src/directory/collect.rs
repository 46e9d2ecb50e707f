//! Removes what nobody needs.

use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};

use super::{Shelf, implied, names, node};
use crate::image::{Digest, Image};
use crate::library::LibraryError;
use crate::limits::DOCUMENT_BYTES;
use crate::manifest::{Config, Document};

/// What was removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Collected {
    /// Blobs and broken downloads.
    pub blobs: usize,
    /// Their size in bytes.
    pub blob_bytes: u64,
    /// Unpacked layers.
    pub layers: usize,
}

/// The hexadecimal digits of all that must stay.
struct Needed {
    blobs: HashSet<String>,
    layers: HashSet<String>,
    /// The documents whose children are added. A held one is among the blobs without them.
    followed: HashSet<String>,
}

/// The bytes of unneeded layers. A layer never changes, so it is measured once.
pub type LayerSizes = Mutex<HashMap<PathBuf, u64>>;

pub fn collect(shelf: &Shelf, in_use: &[Image]) -> Result<Collected, LibraryError> {
    // A pull that ends while this looks has named its image too late for the list of names. So what
    // it touched stays, before (the copy) and from here on (the hold).
    let _hold = shelf.holds.hold();
    let needed = Needed::find(shelf, in_use, &[])?;
    let mut collected = Collected::default();
    let sweep = |collected: &mut Collected| -> io::Result<()> {
        for part in ["blobs", "partial"] {
            for file in unneeded(&shelf.root.join(part), &needed.blobs)? {
                let size: u64 = file.metadata().map_or(0, |found| found.len());
                if remove(shelf, &file, |path| fs::remove_file(path))? {
                    collected.blobs += 1;
                    collected.blob_bytes += size;
                }
            }
        }
        for layer in unneeded(&shelf.root.join("layers"), &needed.layers)? {
            // Out of its place at once, so that nobody finds half of it.
            let aside = shelf.scratch().join(layer.file_name());
            if remove(shelf, &layer, |path| fs::rename(path, &aside))? {
                pontoon_runtime::tree::remove(&aside)?;
                collected.layers += 1;
            }
        }
        Ok(())
    };
    sweep(&mut collected).map_err(|error| node("remove unneeded images", &error))?;
    Ok(collected)
}

pub fn measure(
    shelf: &Shelf,
    in_use: &[Image],
    leaving: &[String],
    sizes: &LayerSizes,
) -> Result<u64, LibraryError> {
    let needed = Needed::find(shelf, in_use, leaving)?;
    let list = |part: &str, needed: &HashSet<String>| {
        unneeded(&shelf.root.join(part), needed).map_err(|error| node("measure images", &error))
    };
    let mut sizes = sizes.lock();
    let known = std::mem::take(&mut *sizes);
    for layer in list("layers", &needed.layers)? {
        let path = layer.path();
        let bytes = known
            .get(&path)
            .copied()
            .unwrap_or_else(|| tree_bytes(&path));
        sizes.insert(path, bytes);
    }
    let blobs = list("blobs", &needed.blobs)?.into_iter();
    let blobs = blobs.map(|blob| blob.metadata().map_or(0, |it| it.len()));
    Ok(blobs.chain(sizes.values().copied()).sum())
}

fn tree_bytes(root: &Path) -> u64 {
    let (mut bytes, mut inodes) = (0, HashSet::new());
    // What cannot be read does not count.
    let _ = pontoon_runtime::tree::walk(root, |entry| {
        if inodes.insert(entry.status.st_ino) {
            // The unit of stat(2).
            bytes += entry.status.st_blocks as u64 * 512;
        }
        Ok(true)
    });
    bytes
}

impl Needed {
    fn find(shelf: &Shelf, in_use: &[Image], leaving: &[String]) -> Result<Self, LibraryError> {
        let touched: Vec<String> = shelf.holds.touched();
        let mut needed = Self {
            followed: HashSet::new(),
            blobs: touched.iter().cloned().collect(),
            layers: touched.into_iter().collect(),
        };
        for (name, target) in names::all(&shelf.root)? {
            if !leaving.contains(&name) {
                needed.add(shelf, &target)?;
            }
        }
        for image in in_use {
            needed.add(shelf, &image.target)?;
            needed.add_layers(image.layers.iter().map(|layer| layer.diff_id.clone()));
        }
        Ok(needed)
    }

    /// Adds the layers of an image, with the one for its implied directories.
    fn add_layers(&mut self, diff_ids: impl Iterator<Item = Digest>) {
        let mut layers: Vec<Digest> = diff_ids.collect();
        layers.push(implied::name(&layers));
        self.layers
            .extend(layers.iter().map(|layer| layer.hex().to_owned()));
    }

    /// Adds a document with all that it leads to. Images for other platforms are mostly not there.
    fn add(&mut self, shelf: &Shelf, digest: &Digest) -> Result<(), LibraryError> {
        let mut documents: Vec<Digest> = vec![digest.clone()];
        while let Some(digest) = documents.pop() {
            self.blobs.insert(digest.hex().to_owned());
            if !self.followed.insert(digest.hex().to_owned()) {
                continue;
            }
            let Some(document) = read(shelf, &digest)? else {
                continue;
            };
            match Document::parse(&document) {
                Ok(Document::Index(entries)) => {
                    documents.extend(entries.into_iter().map(|entry| entry.digest));
                }
                Ok(Document::Manifest { config, layers }) => {
                    let blobs = layers.iter().chain([&config]);
                    self.blobs
                        .extend(blobs.map(|blob| blob.digest.hex().to_owned()));
                    let config = read(shelf, &config.digest)?;
                    let config = config.and_then(|bytes| Config::parse(&bytes).ok());
                    self.add_layers(config.iter().flat_map(Config::layers));
                }
                Err(error) => tracing::warn!(%digest, %error, "an image on this node is damaged"),
            }
        }
        Ok(())
    }
}

fn read(shelf: &Shelf, digest: &Digest) -> Result<Option<Vec<u8>>, LibraryError> {
    let path = shelf.blob(digest);
    match fs::metadata(&path) {
        Ok(found) if found.len() <= DOCUMENT_BYTES => {}
        _ => return Ok(None),
    }
    let bytes = fs::read(&path).map_err(|error| node(format!("read blob {digest}"), &error))?;
    Ok(Some(bytes))
}

fn unneeded(directory: &Path, needed: &HashSet<String>) -> io::Result<Vec<DirEntry>> {
    let mut found: Vec<DirEntry> = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !needed.contains(&*entry.file_name().to_string_lossy()) {
            found.push(entry);
        }
    }
    Ok(found)
}

/// Whether it was removed: not if somebody holds it.
fn remove(
    shelf: &Shelf,
    entry: &DirEntry,
    how: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<bool> {
    let name = entry.file_name();
    let removed = shelf
        .holds
        .unless_held(&name.to_string_lossy(), || how(&entry.path()));
    removed.transpose().map(|removed| removed.is_some())
}
