//! Directories that a layer implies: it has `tmp/seed`, and no entry for `tmp`.
//!
//! Such a directory keeps the mode, owner and attributes that lower layers gave it, as in
//! containerd. Overlayfs shows those of the highest layer, and a layer is unpacked once for all
//! images, whatever lies below it. So an image that needs it gets one more layer on top, which has
//! nothing but these directories and their ancestors.

use pontoon_runtime::tree::{self, Entry};
use rustix::fs::{lgetxattr, llistxattr};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::Shelf;
use super::layer::{Bounds, Unpacked};
use super::tree::{IMPLIED, OPAQUE, Rights, Tree, is_reserved};
use crate::image::Digest;
use crate::limits::LAYER_ENTRIES;
use crate::members::Member;

/// The kernel's limit for the value of an attribute, and for the list of names (xattr(7)).
const XATTR_BYTES: usize = 64 * 1024;

/// The name of the layer on top of these, which are the lowest first.
pub fn name<'a>(diff_ids: impl IntoIterator<Item = &'a Digest>) -> Digest {
    let below: Vec<&str> = diff_ids.into_iter().map(Digest::as_str).collect();
    Digest::of(format!("implied directories of {}", below.join(" ")).as_bytes())
}

/// Makes the layer on top of these directories, which are the lowest first. It is empty if no
/// implied directory differs from the one below it, and `None` if no layer implies any.
pub fn make(
    shelf: &Shelf,
    name: &Digest,
    roots: &[PathBuf],
    rights: Rights,
) -> io::Result<Option<Unpacked>> {
    let marks = roots.iter().map(|root| mark(root, IMPLIED, rights));
    let marks: Vec<Option<bool>> = marks.collect();
    let implying = (1..roots.len()).filter(|layer| marks[*layer] != Some(false));
    let implying: Vec<usize> = implying.collect();
    if implying.is_empty() {
        return Ok(None);
    }
    let top = Unpacked::begin(shelf, name)?;
    let bounds = Bounds {
        bytes: 0,
        read_bytes: 0,
        entries: LAYER_ENTRIES,
    };
    let mut tree = Tree::open(&top.directory, bounds, rights)?;
    let stack = Stack {
        roots,
        marks,
        rights,
    };
    for layer in implying {
        stack.restore(layer, &mut tree)?;
    }
    tree.finish()?;
    Ok(Some(top))
}

/// The layers of an image. A layer is known by its place here, and the lowest is 0.
struct Stack<'a> {
    roots: &'a [PathBuf],
    /// Whether each layer implies directories; `None` for one that was unpacked without marks.
    marks: Vec<Option<bool>>,
    rights: Rights,
}

/// A directory as a container sees it.
struct Merged {
    /// The layers whose entries it shows, the highest first.
    layers: Vec<usize>,
    /// The highest layer whose archive has an entry for it.
    described_by: Option<usize>,
    /// Whether the layer on top has it.
    is_added: bool,
}

impl Stack<'_> {
    /// Adds to `top` the directories that one layer implies and so shows wrongly.
    fn restore(&self, layer: usize, top: &mut Tree) -> io::Result<()> {
        let all: Vec<usize> = (0..self.roots.len()).rev().collect();
        // The path of the last directory, and each directory in that path.
        let (mut path, mut chain) = (PathBuf::new(), Vec::<Merged>::new());
        tree::walk(&self.roots[layer], |entry: &Entry<'_>| {
            if !entry.is_directory() {
                return Ok(false);
            }
            for _ in chain.drain(entry.depth..) {
                path.pop();
            }
            path.push(OsStr::from_bytes(entry.name.to_bytes()));
            let merged = self.merge(&path, chain.last().map_or(&all, |parent| &parent.layers))?;
            let has_lower = merged.layers.iter().rev().skip(1).any(|it| *it == layer);
            let is_wrong = match (merged.layers.first(), merged.described_by) {
                (Some(&highest), Some(source)) if highest == layer && source != layer => {
                    let (shown, right) = (self.member(layer, &path)?, self.member(source, &path)?);
                    (shown.mode, shown.owner, shown.xattrs)
                        != (right.mode, right.owner, right.xattrs)
                }
                _ => false,
            };
            chain.push(merged);
            if is_wrong {
                self.add(&path, &mut chain, top)?;
            }
            Ok(has_lower)
        })
    }

    /// Looks a directory up as overlayfs does, in the layers of its parent.
    fn merge(&self, path: &Path, among: &[usize]) -> io::Result<Merged> {
        let mut merged = Merged {
            layers: Vec::new(),
            described_by: None,
            is_added: false,
        };
        let mut is_hidden = false;
        for &layer in among {
            let place = self.roots[layer].join(path);
            let status = match fs::symlink_metadata(&place) {
                Ok(status) if status.is_dir() => status,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                // A path that is too long for the node keeps what its highest layer has.
                Err(error) if error.kind() != io::ErrorKind::InvalidFilename => return Err(error),
                _ => break,
            };
            if !is_hidden {
                merged.layers.push(layer);
            }
            if merged.described_by.is_none() && !self.is_implied(layer, &place, &status) {
                merged.described_by = Some(layer);
            }
            is_hidden |= mark(&place, OPAQUE, self.rights) == Some(true);
        }
        Ok(merged)
    }

    fn is_implied(&self, layer: usize, place: &Path, status: &Metadata) -> bool {
        match self.marks[layer] {
            Some(_) => mark(place, IMPLIED, self.rights).is_some(),
            // A directory with an entry has the archive's time. An implied one has the time of its
            // last change, to the nanosecond.
            None => (status.mtime(), status.mtime_nsec()) == (status.ctime(), status.ctime_nsec()),
        }
    }

    /// Adds a directory and its ancestors to the layer on top.
    fn add(&self, path: &Path, chain: &mut [Merged], top: &mut Tree) -> io::Result<()> {
        let mut ancestor = PathBuf::new();
        for (name, merged) in path.iter().zip(chain) {
            ancestor.push(name);
            if let (false, Some(&highest)) = (merged.is_added, merged.layers.first()) {
                let member = self.member(merged.described_by.unwrap_or(highest), &ancestor)?;
                top.add(&member, &mut io::empty())?;
                merged.is_added = true;
            }
        }
        Ok(())
    }

    /// A directory of a layer, as an archive would describe it.
    fn member(&self, layer: usize, path: &Path) -> io::Result<Member> {
        let place = self.roots[layer].join(path);
        let status = fs::symlink_metadata(&place)?;
        Ok(Member {
            kind: tar::EntryType::Directory,
            path: path.as_os_str().as_bytes().to_vec(),
            link: Vec::new(),
            size: 0,
            sparse: None,
            position: 0,
            mode: status.mode() & 0o7777,
            owner: (status.uid(), status.gid()),
            modified: (status.mtime(), status.mtime_nsec() as u32),
            device: (0, 0),
            xattrs: xattrs(&place)?,
        })
    }
}

/// Whether one of overlayfs' attributes says yes; `None` without it.
fn mark(place: &Path, name: &str, rights: Rights) -> Option<bool> {
    let mut value = [0; 1];
    lgetxattr(place, rights.overlay_xattr(name), value.as_mut_slice()).ok()?;
    Some(value == *b"y")
}

/// The attributes that an archive can give a file, in the order of their names.
fn xattrs(place: &Path) -> io::Result<Vec<(String, Vec<u8>)>> {
    let read = |call: &dyn Fn(&mut [u8]) -> Result<usize, Errno>| {
        let mut bytes = vec![0; XATTR_BYTES];
        call(&mut bytes).map(|size| bytes[..size].to_vec())
    };
    let names = match read(&|buffer| llistxattr(place, buffer)) {
        Err(Errno::NOTSUP) => Vec::new(),
        names => names?,
    };
    let mut all = Vec::new();
    for name in String::from_utf8_lossy(&names).split_terminator('\0') {
        if !is_reserved(name) {
            let value = read(&|buffer| lgetxattr(place, name, buffer))?;
            all.push((name.to_owned(), value));
        }
    }
    all.sort();
    Ok(all)
}
