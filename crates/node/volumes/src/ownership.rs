//! Files of a volume for the pod's `fsGroup`, as kubelet gives them (`pkg/volume/volume_linux.go`).
//!
//! A volume that is made for one pod is walked once. `fsGroupChangePolicy` counts only for claims.

use pontoon_runtime::tree;
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, chownat, fstat, open};
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

/// What the group may do with the files of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupMay {
    Read,
    Write,
}

/// New files in a directory belong to the directory's group.
const SETGID: u32 = 0o2000;

impl GroupMay {
    /// The mode that a file or directory has once it is the group's.
    pub(crate) fn mode(self, mode: u32, is_directory: bool) -> u32 {
        let file = match self {
            Self::Read => 0o440,
            Self::Write => 0o660,
        };
        mode | file | if is_directory { SETGID | 0o110 } else { 0 }
    }
}

/// Gives everything at and below a path to a group. It follows no link below the path, also while a
/// program changes the volume.
///
/// # Errors
/// When a mode cannot be set. An agent that may not change owners leaves them: the modes then have
/// to do.
pub(crate) fn give(path: &Path, group: u32, may: GroupMay) -> io::Result<()> {
    if path.is_dir() {
        tree::walk(path, |entry| {
            if let Some(handle) = entry.handle()? {
                give_one(handle, group, may)?;
            }
            Ok(true)
        })?;
    }
    // The root is last, because `OnRootMismatch` takes it as the sign that all is done.
    give_one(
        open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?,
        group,
        may,
    )
}

fn give_one(handle: impl AsFd, group: u32, may: GroupMay) -> io::Result<()> {
    let mode = fstat(&handle)?.st_mode;
    let group = Some(Gid::from_raw_unchecked(group));
    let _ = chownat(&handle, c"", None, group, AtFlags::EMPTY_PATH);
    match FileType::from_raw_mode(mode) {
        FileType::Symlink => Ok(()),
        kind => tree::set_mode(&handle, may.mode(mode & 0o7777, kind.is_dir())),
    }
}
