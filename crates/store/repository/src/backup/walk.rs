//! Walks a directory that a hostile program changes meanwhile.
//!
//! Each name is opened once, relative to its open directory, without following a link and without
//! access (`O_PATH`). All else goes through that descriptor. So a name that is swapped for a link, a
//! pipe or a device leads nowhere.

use crate::Error;
use crate::limits::DEPTH_COUNT;
use crate::node::{Entry, ROOT, Stat};
use rustix::fs::{FileType, Mode, OFlags, SeekFrom};
use rustix::io::Errno;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// From `linux/magic.h` and `linux/btrfs_tree.h`.
const BTRFS_MAGIC: u32 = 0x9123_683e;
const SUBVOLUME_INODE: u64 = 256;
const EMPTIED_SUBVOLUME_INODE: u64 = 2;
/// `XATTR_SIZE_MAX` and `XATTR_LIST_MAX` of Linux.
const ATTRIBUTE_BYTES: usize = 1 << 16;
const BEYOND_ALL_DATA: u64 = i64::MAX as u64 - 1;

/// A file that is held without access to it.
#[derive(Debug, Clone)]
pub(super) struct Handle(Arc<File>);

/// Gives each directory before its entries, and these sorted by name. It leaves out sockets, and the
/// contents of other mounts.
pub(super) struct Walk {
    root: Option<Handle>,
    levels: Vec<Level>,
    buffer: Vec<u8>,
}

struct Level {
    directory: Handle,
    path: PathBuf,
    device: u64,
    names: std::vec::IntoIter<OsString>,
}

impl Handle {
    pub(super) fn directory(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let opened = rustix::fs::open(path, flags, Mode::empty())?;
        Ok(Self(Arc::new(opened.into())))
    }

    /// `None` if the name is gone.
    fn child(&self, name: &OsStr) -> io::Result<Option<Self>> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        match rustix::fs::openat(&*self.0, name, flags, Mode::empty()) {
            Err(Errno::NOENT) => Ok(None),
            opened => Ok(Some(Self(Arc::new(opened?.into())))),
        }
    }

    fn path(&self) -> String {
        format!("/proc/self/fd/{}", self.0.as_raw_fd())
    }

    /// Opens it when the buffered writes that have begun are done. A write sets the file's times
    /// before it changes the data, so they do not tell.
    pub(super) fn open(&self) -> io::Result<File> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        let open = |flags| rustix::fs::open(self.path(), flags, Mode::empty());
        let file = File::from(match open(flags | OFlags::NOATIME) {
            Err(Errno::PERM) => open(flags)?,
            opened => opened?,
        });
        // Both calls only wait for the inode's lock: ext4 and btrfs take it to seek, and XFS to read.
        let _ = rustix::fs::seek(&file, SeekFrom::Data(BEYOND_ALL_DATA));
        let _ = file.read_at(&mut [0], BEYOND_ALL_DATA);
        Ok(file)
    }

    /// Some file systems refuse access to a file that has lost its last name.
    pub(super) fn is_deleted(&self) -> bool {
        self.0.metadata().is_ok_and(|it| it.nlink() == 0)
    }

    /// The bytes that the file takes on its disk.
    pub(super) fn allocated_bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.blocks().saturating_mul(512))
    }

    fn is_on_btrfs(&self) -> bool {
        rustix::fs::fstatfs(&*self.0).is_ok_and(|it| it.f_type as u32 == BTRFS_MAGIC)
    }

    fn names(&self) -> io::Result<Vec<OsString>> {
        let entries = fs::read_dir(self.path())?.map(|entry| Ok(entry?.file_name()));
        let mut names = entries.collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    fn attributes(&self, buffer: &mut [u8]) -> io::Result<Vec<(String, Vec<u8>)>> {
        let path = self.path();
        let names = match rustix::fs::listxattr(&path, &mut *buffer) {
            Err(Errno::NOTSUP) => return Ok(Vec::new()),
            length => String::from_utf8(buffer[..length?].to_vec())
                .map_err(|_| io::Error::other("the name of an extended attribute is not UTF-8"))?,
        };
        let mut attributes = Vec::new();
        // The label of SELinux belongs to the machine.
        for name in names.split_terminator('\0') {
            match rustix::fs::getxattr(&path, name, &mut *buffer) {
                _ if name == "security.selinux" => {}
                Err(Errno::NODATA) => {}
                length => attributes.push((name.to_owned(), buffer[..length?].to_vec())),
            }
        }
        attributes.sort();
        Ok(attributes)
    }
}

impl Walk {
    pub(super) fn new(root: &Handle) -> Self {
        Self {
            root: Some(root.clone()),
            levels: Vec::new(),
            buffer: vec![0; ATTRIBUTE_BYTES],
        }
    }

    fn visit(&mut self, handle: Handle, path: &Path) -> io::Result<Option<(Entry, Handle)>> {
        let mut entry = Entry {
            path: path.to_owned(),
            stat: Stat::of(&handle.0.metadata()?),
            link: None,
            attributes: Vec::new(),
        };
        match entry.stat.kind() {
            FileType::Socket => return Ok(None),
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(&*handle.0, "", Vec::new())?;
                entry.link = Some(OsString::from_vec(target.into_bytes()).into());
            }
            FileType::RegularFile => entry.attributes = handle.attributes(&mut self.buffer)?,
            FileType::Directory => {
                entry.attributes = handle.attributes(&mut self.buffer)?;
                self.enter(&handle, &entry)?;
            }
            _ => {}
        }
        Ok(Some((entry, handle)))
    }

    fn enter(&mut self, directory: &Handle, entry: &Entry) -> io::Result<()> {
        let Stat { device, inode, .. } = entry.stat;
        if inode == EMPTIED_SUBVOLUME_INODE && directory.is_on_btrfs() {
            let text = "it is a subvolume, which a snapshot of btrfs leaves out";
            return Err(io::Error::other(text));
        }
        let is_elsewhere = self.levels.last().is_some_and(|it| it.device != device);
        if is_elsewhere && !(inode == SUBVOLUME_INODE && directory.is_on_btrfs()) {
            return Ok(());
        }
        if self.levels.len() >= DEPTH_COUNT {
            let text = format!("it is more than {DEPTH_COUNT} directories deep");
            return Err(io::Error::other(text));
        }
        self.levels.push(Level {
            directory: directory.clone(),
            path: entry.path.clone(),
            device,
            names: directory.names()?.into_iter(),
        });
        Ok(())
    }
}

impl Iterator for Walk {
    type Item = Result<(Entry, Handle), Error>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (handle, path) = if let Some(root) = self.root.take() {
                (Ok(Some(root)), PathBuf::from(ROOT))
            } else {
                let level = self.levels.last_mut()?;
                let Some(name) = level.names.next() else {
                    self.levels.pop();
                    continue;
                };
                (level.directory.child(&name), level.path.join(name))
            };
            let visit = |handle: Handle| match self.visit(handle.clone(), &path) {
                Err(_) if !self.levels.is_empty() && handle.is_deleted() => Ok(None),
                visited => visited,
            };
            match handle.and_then(|it| it.map_or(Ok(None), visit)) {
                Ok(None) => {}
                Ok(Some(visited)) => return Some(Ok(visited)),
                Err(error) => return Some(Err(Error::reading(&path, error))),
            }
        }
    }
}
