//! A data directory whose content is not to be believed: how that is kept, and how it is put out of
//! the way.
//!
//! What cannot be read is found at a start, or in the middle of work, by a read of a block that is
//! never looked at otherwise. The latter leaves a file, `damaged`, so that the next start does not
//! begin on what the last one stumbled over.
//!
//! A directory that is set aside is kept, in `damaged-NAME` beside what takes its place: one such,
//! the last.

use crate::bad_block::{is_bad_block, read_again};
use crate::data_dir::{lock, replace_file, sync_dir};
use crate::error::{OpenError, StorageError};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Says that what is here was found damaged, and how.
const MARKER: &str = "damaged";

/// What names of set aside directories begin with.
const ASIDE: &str = "damaged-";

/// All that a data directory holds of a replica. The marker is the last to go: it counts for as
/// long as anything is left.
const CONTENT: [&str; 6] = ["format", "log", "synced", "state", "snapshots", MARKER];

/// Keeps for the next start that what is here is damaged. The first reason stays.
///
/// # Errors
/// [`StorageError`].
pub fn mark(root: &Path, reason: &str) -> Result<(), StorageError> {
    let path = root.join(MARKER);
    if path.exists() {
        return Ok(());
    }
    replace_file(&path, reason.as_bytes())
}

/// Why what is here was found damaged, if it was.
///
/// # Errors
/// [`StorageError`].
pub(crate) fn marked(root: &Path) -> Result<Option<String>, StorageError> {
    let path = root.join(MARKER);
    match read_again(|| fs::read(&path)) {
        Ok(reason) => Ok(Some(String::from_utf8_lossy(&reason).into_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StorageError::reading(&path, &error)),
    }
}

/// Moves all that is here of a replica to `damaged-NAME`, durably, and removes what was set aside
/// under other names before. Interrupted, it is to be called again with the same name, before
/// anything new is made here.
///
/// # Errors
/// [`OpenError`]; some of it may have been moved.
pub fn set_aside(root: &Path, name: &str) -> Result<(), OpenError> {
    let _lock = lock(root)?;
    let aside = root.join(format!("{ASIDE}{name}"));
    fs::create_dir_all(&aside).map_err(|error| StorageError::io("making", &aside, &error))?;
    sync_dir(root)?;
    for content in CONTENT {
        let (from, to) = (root.join(content), aside.join(content));
        match fs::rename(&from, &to) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(StorageError::io("setting aside", &from, &error).into());
            }
            _ => {}
        }
    }
    sync_dir(&aside)?;
    sync_dir(root)?;
    remove_older(root, &aside)?;
    Ok(())
}

fn remove_older(root: &Path, kept: &Path) -> Result<(), StorageError> {
    let io = |error: std::io::Error| StorageError::io("listing", root, &error);
    for entry in fs::read_dir(root).map_err(io)? {
        let path = entry.map_err(io)?.path();
        let named = path.file_name().map(|name| name.to_string_lossy());
        if path != kept && named.is_some_and(|name| name.starts_with(ASIDE)) {
            fs::remove_dir_all(&path)
                .map_err(|error| StorageError::io("removing", &path, &error))?;
        }
    }
    Ok(())
}

/// Whether the system cannot read a file of a directory.
pub(crate) fn unreadable(dir: &Path) -> Option<String> {
    for entry in fs::read_dir(dir).ok()?.flatten() {
        let path = entry.path();
        let read = || {
            let mut file = fs::File::open(&path)?;
            std::io::copy(&mut file, &mut std::io::sink())
        };
        if let Err(error) = read_again(read)
            && is_bad_block(&error)
        {
            return Some(format!("reading {}: {error}", path.display()));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{DataDir, Identity};

    fn identity(node: u64) -> Identity {
        Identity {
            cluster: "c".into(),
            node,
        }
    }

    fn use_as(root: &Path, node: u64) {
        let data = DataDir::open(root, &identity(node)).unwrap();
        for name in ["log", "state"] {
            fs::create_dir(data.path(name)).unwrap();
        }
        fs::write(data.path("synced"), "up to here").unwrap();
    }

    #[test]
    fn what_was_found_damaged_does_not_open_until_it_is_set_aside() {
        let root = tempfile::tempdir().unwrap();
        use_as(root.path(), 1);
        mark(root.path(), "block 7 is rotten").unwrap();
        mark(root.path(), "and so is block 8").unwrap();
        let error = DataDir::open(root.path(), &identity(1)).unwrap_err();
        assert!(error.is_damage(), "{error}");
        assert!(error.to_string().contains("block 7"), "{error}");
        set_aside(root.path(), "one").unwrap();
        use_as(root.path(), 2);
        let kept = root.path().join("damaged-one");
        assert!(CONTENT[..4].iter().all(|name| kept.join(name).exists()));
    }

    #[test]
    fn setting_aside_goes_on_where_it_was_interrupted_and_keeps_one() {
        let root = tempfile::tempdir().unwrap();
        for (node, name) in [(1, "one"), (2, "two")] {
            use_as(root.path(), node);
            set_aside(root.path(), name).unwrap();
        }
        assert!(!root.path().join("damaged-one").exists());
        use_as(root.path(), 3);
        // A power cut after the first of several renames.
        let aside = root.path().join("damaged-three");
        fs::create_dir(&aside).unwrap();
        fs::rename(root.path().join("format"), aside.join("format")).unwrap();
        set_aside(root.path(), "three").unwrap();
        set_aside(root.path(), "three").unwrap();
        assert!(aside.join("format").exists() && aside.join("log").exists());
        use_as(root.path(), 4);
    }

    #[test]
    fn a_directory_in_use_is_not_set_aside() {
        let root = tempfile::tempdir().unwrap();
        let _held = DataDir::open(root.path(), &identity(1)).unwrap();
        let error = set_aside(root.path(), "x").unwrap_err();
        assert!(matches!(error, OpenError::InUse { .. }), "{error}");
    }
}
