//! The port to files and variables.

use std::io;
use std::path::{Component, Path, PathBuf};

/// What is at a path, after links.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Entry {
    /// Nothing.
    Missing,
    /// A file that is not executable.
    File,
    /// An executable file.
    Program,
    /// A directory.
    Directory,
    /// A socket, a device or a pipe.
    Special,
}

/// The machine that has the project. Paths are absolute. One that shows no files answers with
/// [`io::ErrorKind::Unsupported`].
pub trait Machine {
    /// A variable of the environment.
    fn variable(&self, name: &str) -> Option<String>;
    /// What is at a path.
    fn entry(&self, path: &Path) -> io::Result<Entry>;
    /// The names in a directory.
    fn names(&self, path: &Path) -> io::Result<Vec<String>>;
    /// A file as it is.
    fn bytes(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// A file, decoded and without a byte order mark.
    fn text(&self, path: &Path) -> io::Result<String>;
    /// Owner and mode of a file, after links. `None` where files have none.
    #[doc(hidden)]
    fn access(&self, _path: &Path) -> io::Result<Option<FileAccess>> {
        Ok(None)
    }
}

/// Who may use a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileAccess {
    pub(crate) owner: (u32, u32),
    pub(crate) mode: u32,
}

impl FileAccess {
    /// From the answer of `std::fs::metadata`.
    #[cfg(unix)]
    #[must_use]
    pub fn of(metadata: &std::fs::Metadata) -> Option<Self> {
        use std::os::unix::fs::MetadataExt as _;
        Some(Self {
            owner: (metadata.uid(), metadata.gid()),
            mode: metadata.mode() & 0o777,
        })
    }

    /// Files have no such owner and mode here.
    #[cfg(not(unix))]
    #[must_use]
    pub fn of(_: &std::fs::Metadata) -> Option<Self> {
        None
    }
}

/// Joins paths, and resolves `..` by name as Compose does.
pub(crate) fn join(directory: &Path, path: impl AsRef<Path>) -> PathBuf {
    let mut joined = PathBuf::new();
    for part in directory.join(path).components() {
        match part {
            Component::ParentDir => drop(joined.pop()),
            part => joined.push(part),
        }
    }
    joined
}

impl Entry {
    /// From the answer of `std::fs::metadata`.
    ///
    /// # Errors
    /// Its error, unless that says that nothing is there.
    pub fn of(metadata: io::Result<std::fs::Metadata>) -> io::Result<Self> {
        match metadata {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::Missing),
            Err(error) => Err(error),
            Ok(it) if it.is_dir() => Ok(Self::Directory),
            Ok(it) if !it.is_file() => Ok(Self::Special),
            #[cfg(unix)]
            Ok(it) if std::os::unix::fs::MetadataExt::mode(&it) & 0o100 != 0 => Ok(Self::Program),
            Ok(_) => Ok(Self::File),
        }
    }
}
