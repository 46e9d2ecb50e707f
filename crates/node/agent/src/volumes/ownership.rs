//! Files of a volume for the pod's `fsGroup`, as kubelet gives them (`pkg/volume/volume_linux.go`).
//!
//! A volume that is made for one pod is walked once. `fsGroupChangePolicy` counts only for claims.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, lchown};
use std::path::Path;

/// What the group may do with the files of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GroupMay {
    Read,
    Write,
}

/// New files in a directory belong to the directory's group.
const SETGID: u32 = 0o2000;

impl GroupMay {
    /// The mode that a file or directory has once it is the group's.
    pub(super) fn mode(self, mode: u32, is_directory: bool) -> u32 {
        let file = match self {
            Self::Read => 0o440,
            Self::Write => 0o660,
        };
        mode | file | if is_directory { SETGID | 0o110 } else { 0 }
    }
}

/// Gives everything at and below a path to a group.
///
/// # Errors
/// When something cannot be read. An agent that may not change owners leaves them: the modes then
/// have to do.
pub(super) fn give(path: &Path, group: u32, may: GroupMay) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            give(&entry?.path(), group, may)?;
        }
    }
    let _ = lchown(path, None, Some(group));
    if !found.is_symlink() {
        let mode = may.mode(found.permissions().mode() & 0o7777, found.is_dir());
        fs::set_permissions(path, Permissions::from_mode(mode))?;
    }
    Ok(())
}
