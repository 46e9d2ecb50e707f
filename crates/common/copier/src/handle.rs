//! Files by handle. No name is resolved through a symbolic link, and nothing is opened for reading
//! or writing before its type is known. So a pod gains nothing by swapping a name.

use bytes::Bytes;
use pontoon_wire::internal::node::v1::{ExtendedAttribute, FileAttributes, FileTime};
use rustix::fs::{CWD, Mode, OFlags, openat};
use rustix::io::Errno;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// `XATTR_SIZE_MAX` and `XATTR_LIST_MAX` of Linux.
const EXTENDED_BYTES: usize = 64 << 10;

/// A file of any type, as it was when it was found.
#[derive(Debug)]
pub(crate) struct Handle {
    pub(crate) fd: File,
    pub(crate) metadata: Metadata,
}

impl Handle {
    pub(crate) fn root(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Self::of(openat(CWD, path, flags, Mode::empty())?.into())
    }

    fn of(fd: File) -> io::Result<Self> {
        let metadata = fd.metadata()?;
        Ok(Self { fd, metadata })
    }

    pub(crate) fn child(&self, name: &[u8]) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Self::of(openat(&self.fd, component(name)?, flags, Mode::empty())?.into())
    }

    /// The file at the end of these names.
    pub(crate) fn descend<'a>(
        self,
        mut names: impl Iterator<Item = &'a Bytes>,
    ) -> io::Result<Self> {
        names.try_fold(self, |directory, name| directory.child(name))
    }

    /// Leads to this very file, also if it is a symbolic link.
    pub(crate) fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.fd.as_raw_fd()))
    }

    /// Opens a regular file or a directory. Reading does not change its time of access.
    pub(crate) fn open(&self, access: OFlags) -> io::Result<File> {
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
    pub(crate) fn names(&self) -> io::Result<Vec<Bytes>> {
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

    /// The names of the extended attributes that a copy keeps, in order.
    pub(crate) fn extended_names(&self) -> io::Result<Vec<Bytes>> {
        match rustix::fs::listxattr_query(self.path()) {
            Ok(0) | Err(Errno::NOTSUP) => return Ok(Vec::new()),
            other => drop(other?),
        }
        let mut list = vec![0_u8; EXTENDED_BYTES];
        let length = rustix::fs::listxattr(self.path(), &mut list[..])?;
        let names = list[..length].split(|byte| *byte == 0);
        let names = names.filter(|name| !name.is_empty() && !belongs_to_place(name));
        let mut names: Vec<Bytes> = names.map(Bytes::copy_from_slice).collect();
        names.sort();
        Ok(names)
    }

    pub(crate) fn attributes(&self) -> io::Result<FileAttributes> {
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

/// An SELinux label belongs to the node's policy, and a property of btrfs to its file system.
fn belongs_to_place(attribute: &[u8]) -> bool {
    attribute == b"security.selinux" || attribute.starts_with(b"btrfs.")
}

/// Refuses a name that is more or less than one step down.
pub(crate) fn component(name: &[u8]) -> io::Result<&[u8]> {
    if matches!(name, b"" | b"." | b"..") || name.contains(&b'/') {
        let name = name.escape_ascii();
        return Err(io::Error::other(format!("\"{name}\" is not a file name")));
    }
    Ok(name)
}

/// Adds the path of a file to its error.
pub(crate) fn at<'a>(path: impl Iterator<Item = &'a Bytes>, error: &io::Error) -> io::Error {
    let path: String = path
        .map(|name| format!("/{}", String::from_utf8_lossy(name)))
        .collect();
    io::Error::new(error.kind(), format!("file {path:?}: {error}"))
}
