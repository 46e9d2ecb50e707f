//! Restores a directory from a snapshot that may be hostile.
//!
//! Every entry is new, has a name without a slash, and is made relative to its open directory. So
//! nothing is written through a link or outside the destination.

mod attributes;
mod contents;

use crate::backend::hash;
use crate::limits::{DEPTH_COUNT, RESTORE_THREADS_COUNT};
use crate::node::ROOT;
use crate::session::{Indexed, Session};
use crate::{Error, Progress, Repository, Snapshot};
use contents::{Batch, Output};
use parking_lot::Mutex;
use rustic_core::Id;
use rustic_core::repofile::{Node, NodeType};
use rustix::fs::{AtFlags, FileType, Mode, OFlags};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

struct Restore<'a> {
    session: &'a Session,
    indexed: &'a Indexed,
    root: &'a File,
    batch: Batch<'a>,
    /// The first path of each file with hard links. A backup of changing files can see one inode
    /// with two contents, so these are part of the key.
    links: HashMap<(u64, u64, Id), PathBuf>,
}

impl Repository {
    /// Fills an empty directory with `/data` of a snapshot. Owners are numbers. Long runs of zeros
    /// become holes, and short ones too where room is tight. The caller makes the result durable.
    ///
    /// # Errors
    /// After an error, the destination holds a part of the files.
    pub fn restore_directory(
        &self,
        snapshot: &str,
        destination: &Path,
        progress: &Progress,
    ) -> Result<(), Error> {
        let root = open_empty(destination).map_err(|it| Error::writing(destination, it))?;
        let session = &self.session(progress);
        let snapshot = session.named_snapshot(snapshot)?;
        progress.set_total(Snapshot::of(&snapshot).bytes);
        let is_tight = !has_room_for_zeros(&root, &Snapshot::of(&snapshot));
        let indexed = &session.indexed()?;
        let top = session.call(|| indexed.get_tree(&snapshot.tree))?;
        let node = (top.into_iter())
            .find(|node| node.is_dir() && node.name == ROOT[1..])
            .ok_or_else(|| {
                Error::Invalid(format!("snapshot {} has no directory {ROOT}", snapshot.id))
            })?;
        let (sender, runs) = mpsc::sync_channel(0);
        let runs = Mutex::new(runs);
        std::thread::scope(|scope| {
            for _ in 0..RESTORE_THREADS_COUNT {
                scope.spawn(|| contents::work(session, &runs, is_tight));
            }
            let mut restore = Restore {
                session,
                indexed,
                root: &root,
                batch: Batch::new(session, indexed, sender),
                links: HashMap::new(),
            };
            match restore.directory(&root, &node, Path::new(""), 1) {
                Ok(()) => restore.batch.send(),
                Err(error) => session.backend.fail(error),
            }
        });
        session.backend.go_on()
    }
}

pub(crate) fn is_name(name: &OsStr) -> bool {
    !matches!(name.as_bytes(), b"" | b"." | b"..") && !name.as_bytes().contains(&b'/')
}

/// Whether the data leaves a tenth of the free space even if its zeros are written. A file system
/// writes a file with many small holes much more slowly.
fn has_room_for_zeros(root: &File, snapshot: &Snapshot) -> bool {
    // btrfs does not count a subvolume's quota in what it calls free.
    const BTRFS: u32 = 0x9123_683e;
    let knows_room = rustix::fs::fstatfs(root).is_ok_and(|it| it.f_type as u32 != BTRFS);
    knows_room
        && rustix::fs::fstatvfs(root).is_ok_and(|disk| {
            let tails = snapshot.files.saturating_mul(disk.f_frsize);
            snapshot.bytes.saturating_add(tails)
                <= disk.f_bavail.saturating_mul(disk.f_frsize) / 10 * 9
        })
}

fn open_empty(path: &Path) -> io::Result<File> {
    if fs::read_dir(path)?.next().is_some() {
        return Err(io::ErrorKind::DirectoryNotEmpty.into());
    }
    File::open(path)
}

impl Restore<'_> {
    fn directory(
        &mut self,
        directory: &File,
        node: &Node,
        path: &Path,
        depth: usize,
    ) -> Result<(), Error> {
        let (session, indexed) = (self.session, self.indexed);
        let tree = (node.subtree.filter(|_| depth <= DEPTH_COUNT))
            .ok_or_else(|| session.damaged(format_args!("directory {path:?} is wrong")))?;
        for node in session.call(|| indexed.get_tree(&tree))? {
            session.backend.go_on()?;
            let name = node.name().into_owned();
            if !is_name(&name) {
                return Err(session.damaged(format_args!("{name:?} is not the name of a file")));
            }
            let path = path.join(&name);
            let failed = |error: io::Error| Error::writing(&path, error);
            match node.node_type {
                NodeType::Dir => {
                    let inner = make_directory(directory, &name).map_err(failed)?;
                    self.directory(&inner, &node, &path, depth + 1)?;
                }
                NodeType::File => match self.file(directory, &node, &path).map_err(failed)? {
                    Some(file) => self.batch.add(Output { file, node, path })?,
                    None => self.batch.skip(&node)?,
                },
                _ => make_special(directory, &name, &node).map_err(failed)?,
            }
        }
        attributes::set(directory, node).map_err(|error| Error::writing(path, error))
    }

    /// Makes an empty file, or a hard link and then gives `None`.
    fn file(&mut self, directory: &File, node: &Node, path: &Path) -> io::Result<Option<File>> {
        let name = node.name();
        if node.meta.links > 1 {
            let contents = hash(&serde_json::to_vec(&node.content)?);
            match (self.links).entry((node.meta.device_id, node.meta.inode, contents)) {
                Entry::Occupied(first) => {
                    let flags = AtFlags::empty();
                    rustix::fs::linkat(self.root, first.get(), directory, &*name, flags)?;
                    return Ok(None);
                }
                Entry::Vacant(first) => drop(first.insert(path.to_owned())),
            }
        }
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = rustix::fs::openat(directory, &*name, flags, Mode::RUSR | Mode::WUSR)?;
        Ok(Some(file.into()))
    }
}

fn make_directory(parent: &File, name: &OsStr) -> io::Result<File> {
    rustix::fs::mkdirat(parent, name, Mode::RWXU)?;
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::openat(parent, name, flags, Mode::empty())?.into())
}

fn make_special(parent: &File, name: &OsStr, node: &Node) -> io::Result<()> {
    let make = |kind, device| rustix::fs::mknodat(parent, name, kind, Mode::empty(), device);
    match node.node_type {
        NodeType::Symlink { .. } => rustix::fs::symlinkat(node.node_type.to_link(), parent, name)?,
        NodeType::Dev { device } => make(FileType::BlockDevice, device)?,
        NodeType::Chardev { device } => make(FileType::CharacterDevice, device)?,
        NodeType::Fifo => make(FileType::Fifo, 0)?,
        _ => make(FileType::Socket, 0)?,
    }
    attributes::set_by_name(parent, name, node)
}
