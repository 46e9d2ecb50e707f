//! Who has a data directory: two nodes on one would fight for its pods and network.

use anyhow::Context as _;
use std::fs::{File, TryLockError};
use std::path::Path;

/// Takes the data directory for as long as the file is kept.
pub(crate) fn take(data_dir: &Path, name: &str) -> anyhow::Result<File> {
    try_take(data_dir, name)?.with_context(|| {
        format!(
            "data directory {} is in use by another pontoon: end that one, or choose another with --data-dir",
            data_dir.display()
        )
    })
}

/// As [`take`]. `None` while another process has it.
pub(crate) fn try_take(data_dir: &Path, name: &str) -> anyhow::Result<Option<File>> {
    let path = data_dir.join(name);
    let file = File::create(&path).with_context(|| format!("{} cannot be made", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("{} cannot be locked", path.display()))
        }
    }
}
