//! Files by handle. No name is resolved through a symbolic link, and nothing is opened for reading
//! or writing before its type is known. So a pod gains nothing by swapping a name.

use bytes::Bytes;
use pontoon_wire::internal::node::v1::{ExtendedAttribute, FileAttributes, FileTime};
use rustix::fs::{CWD, FileType, Mode, OFlags, openat};
use rustix::io::Errno;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The label belongs to the node's policy, and not to the file.
const SELINUX: &[u8] = b"security.selinux";
/// `XATTR_SIZE_MAX` and `XATTR_LIST_MAX` of Linux.
const EXTENDED_BYTES: usize = 64 << 10;

/// A file of any type, as it was when it was found.
#[derive(Debug)]
pub(super) struct Handle {
    pub(super) fd: File,
    pub(super) metadata: Metadata,
}

impl Handle {
    pub(super) fn root(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Self::of(openat(CWD, path, flags, Mode::empty())?.into())
    }

    fn of(fd: File) -> io::Result<Self> {
        let metadata = fd.metadata()?;
        Ok(Self { fd, metadata })
    }

    pub(super) fn child(&self, name: &[u8]) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Self::of(openat(&self.fd, component(name)?, flags, Mode::empty())?.into())
    }

    /// Leads to this very file, also if it is a symbolic link.
    pub(super) fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.fd.as_raw_fd()))
    }

    /// Opens a regular file or a directory. Reading does not change its time of access.
    pub(super) fn open(&self, access: OFlags) -> io::Result<File> {
        if !self.metadata.is_file() && !self.metadata.is_dir() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let open = |flags| rustix::fs::open(self.path(), flags | OFlags::CLOEXEC, Mode::empty());
        match open(access | OFlags::NOATIME) {
            Err(Errno::PERM) => Ok(open(access)?.into()),
            opened => Ok(opened?.into()),
        }
    }

    /// The names in a directory, in order.
    pub(super) fn names(&self) -> io::Result<Vec<Bytes>> {
        let mut names = Vec::new();
        for entry in rustix::fs::Dir::new(self.open(OFlags::RDONLY)?)? {
            let name = Bytes::copy_from_slice(entry?.file_name().to_bytes());
            if component(&name).is_ok() {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    /// The names of the extended attributes that a move keeps, in order.
    pub(super) fn extended_names(&self) -> io::Result<Vec<Bytes>> {
        match rustix::fs::listxattr_query(self.path()) {
            Ok(0) | Err(Errno::NOTSUP) => return Ok(Vec::new()),
            other => drop(other?),
        }
        let mut list = vec![0_u8; EXTENDED_BYTES];
        let length = rustix::fs::listxattr(self.path(), &mut list[..])?;
        let names = list[..length].split(|byte| *byte == 0);
        let names = names.filter(|name| !name.is_empty() && *name != SELINUX);
        let mut names: Vec<Bytes> = names.map(Bytes::copy_from_slice).collect();
        names.sort();
        Ok(names)
    }

    pub(super) fn attributes(&self) -> io::Result<FileAttributes> {
        let mut extended = Vec::new();
        for name in self.extended_names()? {
            let mut value = vec![0_u8; EXTENDED_BYTES];
            let value = match rustix::fs::getxattr(self.path(), &name[..], &mut value[..]) {
                Err(Errno::NODATA) => continue,
                length => Bytes::copy_from_slice(&value[..length?]),
            };
            extended.push(ExtendedAttribute { name, value });
        }
        let time = |seconds, nanos| {
            let nanos = u32::try_from(nanos).unwrap_or(0);
            Some(FileTime { seconds, nanos })
        };
        let found = &self.metadata;
        Ok(FileAttributes {
            mode: found.mode(),
            owner: found.uid(),
            group: found.gid(),
            size: if found.is_file() { found.len() } else { 0 },
            modified: time(found.mtime(), found.mtime_nsec()),
            accessed: time(found.atime(), found.atime_nsec()),
            extended,
        })
    }
}

/// Refuses a name that is more or less than one step down.
pub(super) fn component(name: &[u8]) -> io::Result<&[u8]> {
    if matches!(name, b"" | b"." | b"..") || name.contains(&b'/') {
        let name = name.escape_ascii();
        return Err(io::Error::other(format!("\"{name}\" is not a file name")));
    }
    Ok(name)
}

/// Adds the path of a file to its error.
pub(super) fn at<'a>(path: impl Iterator<Item = &'a Bytes>, error: &io::Error) -> io::Error {
    let path: String = path
        .map(|name| format!("/{}", String::from_utf8_lossy(name)))
        .collect();
    io::Error::new(error.kind(), format!("file {path:?}: {error}"))
}

/// What the regular files below a directory take, each counted once.
pub(super) fn used_bytes(root: &Path) -> io::Result<u64> {
    let (mut bytes, mut linked) = (0_u64, std::collections::HashSet::new());
    pontoon_runtime::tree::walk(root, |entry| {
        let found = &entry.status;
        if FileType::from_raw_mode(found.st_mode).is_file()
            && (found.st_nlink == 1 || linked.insert(found.st_ino))
        {
            let taken = found.st_size.min(found.st_blocks.saturating_mul(512));
            bytes = bytes.saturating_add(taken.unsigned_abs());
        }
        Ok(true)
    })?;
    Ok(bytes)
}
