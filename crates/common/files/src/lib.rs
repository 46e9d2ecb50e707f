//! Replaces a file in one step: a reader, also after a crash, finds the old or the new content.
//!
//! The content goes into a new file beside the target, which is then renamed. That file has its mode
//! from the first byte on. All errors are those of the file system, and leave the old content.

#[doc(hidden)]
pub mod tree;

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// The mode of a file that only its owner reads.
pub const PRIVATE: u32 = 0o600;

/// The mode of a file that everybody reads.
pub const PUBLIC: u32 = 0o644;

/// What a write must survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Durability {
    /// A power cut: the file and its name are synced.
    Synced,
    /// The same, once the caller has synced the directory. It can do that once for many files.
    ContentSynced,
    /// Only the end of the process. After a power cut the file may be empty.
    UntilReboot,
}

/// Where [`replace`] writes first. A crash can leave this file, and the next write removes it.
#[must_use]
pub fn unfinished(path: &Path) -> PathBuf {
    path.with_added_extension("new")
}

/// For a file that has one writer at a time. The umask narrows `mode`.
///
/// # Errors
/// Those of the file system.
pub fn replace(path: &Path, content: &[u8], mode: u32, durability: Durability) -> io::Result<()> {
    let unfinished = unfinished(path);
    let mut options = File::options();
    options.write(true).create_new(true).mode(mode);
    let file = match options.open(&unfinished) {
        // It may have another mode, or be a link.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            fs::remove_file(&unfinished)?;
            options.open(&unfinished)
        }
        opened => opened,
    };
    finish(file?, &unfinished, path, content, durability)
}

/// For a file that several may write at once: the last one wins. It gets exactly `mode`, and survives
/// a power cut. A crash can leave a file whose name begins with `.writing-`.
///
/// # Errors
/// Those of the file system.
pub fn replace_shared(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut builder = tempfile::Builder::new();
    let file = builder.prefix(".writing-").tempfile_in(directory(path))?;
    (file.as_file()).set_permissions(Permissions::from_mode(mode))?;
    let (file, unfinished) = file.keep()?;
    finish(file, &unfinished, path, content, Durability::Synced)
}

fn finish(
    mut file: File,
    unfinished: &Path,
    path: &Path,
    content: &[u8],
    durability: Durability,
) -> io::Result<()> {
    let mut write = || {
        file.write_all(content)?;
        if durability != Durability::UntilReboot {
            file.sync_all()?;
        }
        fs::rename(unfinished, path)
    };
    // On a full disk, the part that was written would take the last room.
    write().inspect_err(|_| drop(fs::remove_file(unfinished)))?;
    match durability {
        Durability::Synced => File::open(directory(path))?.sync_all(),
        Durability::ContentSynced | Durability::UntilReboot => Ok(()),
    }
}

fn directory(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let names = entries.map(|it| it.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    }

    #[test]
    fn what_a_crash_left_gives_the_file_neither_its_mode_nor_another_place() {
        let root = tempfile::tempdir().unwrap();
        let (path, other) = (root.path().join("key"), root.path().join("other"));
        fs::write(&other, "kept").unwrap();
        std::os::unix::fs::symlink(&other, unfinished(&path)).unwrap();
        replace(&path, b"secret", PRIVATE, Durability::Synced).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"secret");
        assert_eq!(fs::read(&other).unwrap(), b"kept");
        let mode = fs::symlink_metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, PRIVATE);
        assert_eq!(names(root.path()), ["key", "other"]);
    }

    #[test]
    fn a_write_that_fails_leaves_nothing() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("directory");
        fs::create_dir(&path).unwrap();
        assert!(replace(&path, b"x", PUBLIC, Durability::UntilReboot).is_err());
        assert!(replace_shared(&path, b"x", PUBLIC).is_err());
        assert_eq!(names(root.path()), ["directory"]);
    }

    #[test]
    fn a_reader_beside_several_writers_sees_one_content_whole() {
        let root = tempfile::tempdir().unwrap();
        let path = &root.path().join("shared");
        std::thread::scope(|scope| {
            for byte in 0..4 {
                scope.spawn(move || {
                    for _ in 0..10 {
                        replace_shared(path, &[byte; 8_192], PUBLIC).unwrap();
                        let read = fs::read(path).unwrap();
                        assert_eq!(read, [read[0]; 8_192]);
                    }
                });
            }
        });
        assert_eq!(names(root.path()), ["shared"]);
    }
}
