//! Lists and measures files.

use crate::limits::LINKED_FILES_COUNT;
use pontoon_lifecycle::eviction::storage::Files;
use pontoon_runtime::tree;
use std::collections::BTreeSet;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The kernel counts blocks of this many bytes, whatever the file system has (stat(2)).
const BLOCK_BYTES: u64 = 512;

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Makes a directory and those above it, each with this mode.
pub(crate) fn make_directory(path: &Path, mode: u32) -> io::Result<()> {
    (fs::DirBuilder::new().recursive(true).mode(mode)).create(path)
}

/// What is in a directory, which need not exist.
pub(crate) fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// What a program has printed, for a message.
pub(crate) fn one_line(printed: &[u8]) -> String {
    let text = String::from_utf8_lossy(printed);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join("; ")
}

/// Measures a tree. Mounts below the path, and what vanishes meanwhile, are not counted.
pub fn measure(path: &Path) -> Files {
    let device = path.metadata().map_or(0, |root| root.dev());
    let mut files = Files {
        device,
        ..Files::default()
    };
    let mut linked = BTreeSet::new();
    let walked = tree::walk(path, |entry| {
        let status = &entry.status;
        let bytes = status.st_blocks as u64 * BLOCK_BYTES;
        let identity = (status.st_dev, status.st_ino);
        // A file of several names is one.
        #[allow(
            clippy::unnecessary_cast,
            reason = "the type differs between processors"
        )]
        let share = match status.st_nlink as u64 {
            names if names <= 1 || entry.is_directory() => bytes,
            _ if linked.contains(&identity) => return Ok(false),
            names if linked.len() == LINKED_FILES_COUNT => bytes.div_ceil(names),
            _ => {
                linked.insert(identity);
                bytes
            }
        };
        files.bytes += share;
        files.inodes += 1;
        Ok(true)
    });
    if let Err(error) = walked
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "not all files of a pod were measured");
    }
    files
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::fs;

    #[test]
    fn a_file_counts_once_whatever_leads_to_it() {
        let root = tempfile::tempdir().unwrap();
        let deep = root.path().join("deep");
        fs::create_dir(&deep).unwrap();
        fs::write(deep.join("first"), vec![1; 600 << 10]).unwrap();
        fs::hard_link(deep.join("first"), deep.join("again")).unwrap();
        std::os::unix::fs::symlink(&deep, root.path().join("link")).unwrap();
        let files = measure(root.path());
        assert_eq!(files.inodes, 3);
        assert!((600..700).contains(&(files.bytes >> 10)), "{files:?}");
    }

    #[test]
    fn files_below_the_longest_path_count_too() {
        let root = tempfile::tempdir().unwrap();
        crate::ephemeral::tests::nest(root.path(), 3_000);
        assert_eq!(measure(root.path()).inodes, 3_000);
        tree::remove(root.path()).unwrap();
    }
}
