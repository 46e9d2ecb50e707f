//! Compares a tree of files with an index of it, and gives the changes that bring a copy up to date.
//!
//! The index has the hashes of the very bytes that went into changes. So it describes the copy
//! exactly, whatever pods wrote during a scan. A later scan skips a file only if its inode and its
//! ctime prove that nobody has written to it. No program can set a ctime.

use crate::fingerprint::{self, Fingerprint};
use crate::handle::{self, Handle};
use crate::limits::{BLOCK_BYTES, DEPTH_LEVELS, SETTLE_SECONDS};
use crate::{Progress, Source};
use bytes::Bytes;
use jiff::Timestamp;
use pontoon_wire::internal::node::v1::file_change::Change;
use pontoon_wire::internal::node::v1::{FileAttributes, LinkFile, MakeFile, WriteBlock};
use prost::Message as _;
use ring::digest::{Context, SHA256, digest};
use rustix::fs::{FileType, OFlags, SeekFrom};
use rustix::io::Errno;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

pub(crate) const BLOCK: u64 = BLOCK_BYTES as u64;
pub(crate) static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// The magic numbers of ext4, XFS and btrfs. They renew the ctime at the first write through a
/// mapping after a sync. tmpfs, for one, does not.
const RENEW_CTIME: [i128; 3] = [0xEF53, 0x5846_5342, 0x9123_683E];

/// A device and an inode.
pub(crate) type Identity = (u64, u64);

pub(crate) fn identity(metadata: &Metadata) -> Identity {
    (metadata.dev(), metadata.ino())
}

/// What a copy has.
#[derive(Debug, Default)]
pub struct Index {
    source: Source,
    root: Entry,
    /// Files that the next scan must read, whatever their ctime.
    pub(crate) written: HashSet<Identity>,
}

#[derive(Debug, Default)]
struct Entry {
    /// Without the time of access, which reading changes. A further name of a file has none.
    attributes: FileAttributes,
    /// Of a symbolic link.
    target: Bytes,
    /// Of a device. Only a copy on one machine has one, so the digest leaves it out.
    device: u64,
    /// Of a further name: the path of the first one.
    first: Vec<Bytes>,
    /// In order. Blocks of zeros are left out.
    blocks: Vec<Block>,
    children: BTreeMap<Bytes, Entry>,
    /// The file and its ctime, if any later write is certain to change that.
    stamp: Option<(Identity, i64, i64)>,
}

#[derive(Clone, Copy, Debug)]
struct Block {
    offset: u64,
    hash: [u8; 32],
    fingerprint: Fingerprint,
}

/// Gives the second before which a ctime proves something in the scan that follows.
///
/// A write to a page that is dirty in a mapping leaves the ctime alone, so all pages are cleaned.
///
/// # Errors
/// Those of the system.
pub fn settle(root: &Path, now: Timestamp) -> io::Result<Option<i64>> {
    let root = File::open(root)?;
    if !RENEW_CTIME.contains(&i128::from(rustix::fs::fstatfs(&root)?.f_type)) {
        return Ok(None);
    }
    rustix::fs::syncfs(&root)?;
    Ok(Some(now.as_second() - SETTLE_SECONDS))
}

impl Index {
    pub(crate) fn new(source: Source) -> Self {
        Self {
            source,
            ..Self::default()
        }
    }

    /// Reads what has changed. `settled` comes from [`settle`]; without it, the next scan reads all.
    ///
    /// # Errors
    /// The first one of `send` or of the system, after which the index is of no use.
    pub fn update(
        &mut self,
        root: &Path,
        settled: Option<i64>,
        progress: &Progress,
        send: &mut dyn FnMut(Change) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut scan = Scan {
            source: self.source,
            settled,
            written: std::mem::take(&mut self.written),
            progress,
            send,
            path: Vec::new(),
            entered: 0,
            firsts: HashMap::new(),
            buffer: vec![0; BLOCK_BYTES],
            scratch: Vec::new(),
        };
        let root = Handle::root(root)?;
        let attributes = root.attributes()?;
        let read = scan.directory(&root, &mut self.root);
        read.map_err(|error| handle::at(scan.path.iter(), &error))?;
        self.root.attributes = comparable(&attributes);
        scan.emit(Change::Leave(attributes))
    }

    /// Equal for equal trees, on every node.
    #[must_use]
    pub fn digest(&self) -> Bytes {
        let mut hasher = Context::new(&SHA256);
        self.root.hash(&mut hasher);
        Bytes::copy_from_slice(hasher.finish().as_ref())
    }
}

impl Entry {
    fn hash(&self, hasher: &mut Context) {
        let counts = [self.first.len(), self.blocks.len(), self.children.len()];
        for count in counts {
            hasher.update(&(count as u64).to_le_bytes());
        }
        hasher.update(&self.attributes.encode_length_delimited_to_vec());
        let texts = self.first.iter().chain(self.children.keys());
        for text in texts.chain([&self.target]) {
            hasher.update(text);
            hasher.update(&[0]);
        }
        for Block { offset, hash, .. } in &self.blocks {
            hasher.update(&offset.to_le_bytes());
            hasher.update(hash);
        }
        self.children.values().for_each(|child| child.hash(hasher));
    }
}

fn is_special(metadata: &Metadata) -> bool {
    !(metadata.is_file() || metadata.is_dir() || metadata.is_symlink())
}

fn comparable(attributes: &FileAttributes) -> FileAttributes {
    FileAttributes {
        accessed: None,
        ..attributes.clone()
    }
}

struct Scan<'a> {
    source: Source,
    settled: Option<i64>,
    written: HashSet<Identity>,
    progress: &'a Progress,
    send: &'a mut dyn FnMut(Change) -> io::Result<()>,
    /// The current file. After an error it is the file that failed.
    path: Vec<Bytes>,
    /// How many names of the path the receiver has entered. It enters only where something changes.
    entered: usize,
    /// Files with several names: the first name, and whether this scan has made it in the copy.
    firsts: HashMap<Identity, (Vec<Bytes>, bool)>,
    buffer: Vec<u8>,
    scratch: Vec<u8>,
}

impl Scan<'_> {
    fn emit(&mut self, change: Change) -> io::Result<()> {
        for name in &self.path[self.entered..] {
            (self.send)(Change::Enter(name.clone()))?;
        }
        self.entered = self.path.len();
        (self.send)(change)
    }

    fn directory(&mut self, directory: &Handle, entry: &mut Entry) -> io::Result<()> {
        if self.path.len() >= DEPTH_LEVELS {
            return Err(io::Error::other(format!(
                "a copy takes at most {DEPTH_LEVELS} levels of directories"
            )));
        }
        let names = directory.names()?;
        let mut known = std::mem::take(&mut entry.children);
        // Removals come first, because they make room.
        for gone in known.keys() {
            if names.binary_search(gone).is_err() {
                self.emit(Change::Remove(gone.clone()))?;
            }
        }
        for name in names {
            self.progress.add(0)?;
            let known = known.remove(&name);
            match directory.child(&name) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    self.emit(Change::Remove(name))?;
                }
                Ok(file) if self.source == Source::Image && is_special(&file.metadata) => {}
                file => {
                    let child = self.child(&name, &file?, known)?;
                    entry.children.insert(name, child);
                }
            }
        }
        Ok(())
    }

    fn child(&mut self, name: &Bytes, file: &Handle, known: Option<Entry>) -> io::Result<Entry> {
        let found = &file.metadata;
        let has_names = found.nlink() > 1 && !found.is_dir();
        if has_names && let Some((first, is_new)) = self.firsts.get(&identity(found)).cloned() {
            if is_new || known.is_none_or(|known| known.first != first) {
                let (name, path) = (name.clone(), first.clone());
                self.emit(Change::Remove(name.clone()))?;
                self.emit(Change::Link(LinkFile { name, path }))?;
            }
            return Ok(Entry {
                first,
                ..Entry::default()
            });
        }
        let (mut entry, is_new) = self.make(name, file, known)?;
        self.path.push(name.clone());
        if has_names {
            self.firsts
                .insert(identity(found), (self.path.clone(), is_new));
        }
        let stamp = Some((identity(found), found.ctime(), found.ctime_nsec()));
        if entry.stamp != stamp || self.written.contains(&identity(found)) {
            self.refresh(file, &mut entry)?;
            let is_settled = self.settled.is_some_and(|second| found.ctime() < second);
            entry.stamp = stamp.filter(|_| is_settled && !found.is_dir());
        }
        self.path.pop();
        Ok(entry)
    }

    /// Makes the file in the copy, unless that has one which can be changed into it.
    fn make(
        &mut self,
        name: &Bytes,
        file: &Handle,
        known: Option<Entry>,
    ) -> io::Result<(Entry, bool)> {
        let (mode, device) = (file.metadata.mode(), file.metadata.rdev());
        let target = match FileType::from_raw_mode(mode) {
            FileType::Symlink => rustix::fs::readlinkat(&file.fd, "", Vec::new())?.into_bytes(),
            // The device 0:0 leads nowhere: it is a whiteout of overlayfs.
            FileType::CharacterDevice | FileType::BlockDevice
                if device != 0 && self.source != Source::Host =>
            {
                self.path.push(name.clone());
                return Err(io::Error::other("a device cannot move to another node"));
            }
            _ => Vec::new(),
        };
        if let Some(known) = known {
            let kind = FileType::from_raw_mode(known.attributes.mode);
            if kind == FileType::from_raw_mode(mode)
                && known.target == target
                && known.device == device
            {
                return Ok((known, false));
            }
            self.emit(Change::Remove(name.clone()))?;
        }
        let entry = Entry {
            target: target.into(),
            device,
            ..Entry::default()
        };
        let (name, target) = (name.clone(), entry.target.clone());
        self.emit(Change::Make(MakeFile { name, mode, target }))?;
        Ok((entry, true))
    }

    /// Brings the current file up to date.
    fn refresh(&mut self, file: &Handle, entry: &mut Entry) -> io::Result<()> {
        let attributes = file.attributes()?;
        if file.metadata.is_dir() {
            self.directory(file, entry)?;
        } else if file.metadata.is_file() {
            entry.blocks = self.blocks(file, &entry.blocks)?;
        }
        let before = std::mem::replace(&mut entry.attributes, comparable(&attributes));
        if self.entered == self.path.len() || before != entry.attributes {
            self.emit(Change::Leave(attributes))?;
            self.entered -= 1;
        }
        Ok(())
    }

    fn blocks(&mut self, file: &Handle, known: &[Block]) -> io::Result<Vec<Block>> {
        let (size, file) = (file.metadata.len(), file.open(OFlags::RDONLY)?);
        let (mut blocks, mut next) = (Vec::new(), 0);
        while next < size {
            let offset = match rustix::fs::seek(&file, SeekFrom::Data(next)) {
                Err(Errno::NXIO) => break,
                data => data? / BLOCK * BLOCK,
            };
            next = offset + BLOCK;
            let length = usize::try_from(size.saturating_sub(offset).min(BLOCK)).unwrap_or(0);
            let data = &mut self.buffer[..length];
            read_block(&file, offset, data)?;
            self.progress.add(length)?;
            if *data == ZEROS[..length] {
                continue;
            }
            let fingerprint = fingerprint::of(data, &mut self.scratch)?;
            if let Some(block) = find(known, offset).filter(|it| it.fingerprint == fingerprint) {
                blocks.push(*block);
                continue;
            }
            blocks.push(Block {
                offset,
                hash: hash_block(data),
                fingerprint,
            });
            let data = Bytes::copy_from_slice(data);
            self.emit(Change::Write(WriteBlock { offset, data }))?;
        }
        for block in known.iter().filter(|it| it.offset < size) {
            if find(&blocks, block.offset).is_none() {
                self.emit(Change::Clear(block.offset))?;
            }
        }
        blocks.shrink_to_fit();
        Ok(blocks)
    }
}

fn find(blocks: &[Block], offset: u64) -> Option<&Block> {
    blocks.get(blocks.binary_search_by_key(&offset, |it| it.offset).ok()?)
}

/// `ring` has vector code for CPUs without SHA extensions, and `sha2` has none.
fn hash_block(data: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, data).as_ref());
    hash
}

/// A file that has shrunk meanwhile reads as zeros.
fn read_block(file: &File, offset: u64, data: &mut [u8]) -> io::Result<()> {
    let mut done = 0;
    while done < data.len() {
        match file.read_at(&mut data[done..], offset + done as u64)? {
            0 => break,
            count => done += count,
        }
    }
    data[done..].fill(0);
    Ok(())
}
