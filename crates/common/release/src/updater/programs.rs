//! The installed program, and the staged and the previous one beside it.
//!
//! They share a directory, so a switch is one rename, and a mount that forbids programs is no obstacle.

use crate::failure::Failure;
use crate::format::copy_hashed;
use crate::mailbox::sync_parent;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// A file's inode, size and change time.
type Fingerprint = (u64, u64, i64, i64);

pub(super) struct Programs {
    installed: PathBuf,
    pub(super) staged: PathBuf,
    /// The systemd unit starts the updater from this file while it exists.
    previous: PathBuf,
    hashed: Option<(Fingerprint, String)>,
}

impl Programs {
    pub(super) fn new(installed: &Path) -> Self {
        let name = installed.file_name().unwrap_or_default().display();
        Self {
            installed: installed.to_owned(),
            staged: installed.with_file_name(format!(".{name}-staged")),
            previous: installed.with_file_name(format!(".{name}-previous")),
            hashed: None,
        }
    }

    pub(super) fn has_previous(&self) -> bool {
        self.previous.exists()
    }

    /// Reads the program only when its file has changed.
    pub(super) fn installed_hash(&mut self) -> Result<String, Failure> {
        let file = fs::metadata(&self.installed).map_err(Failure::io(&self.installed))?;
        let fingerprint = (file.ino(), file.len(), file.ctime(), file.ctime_nsec());
        let hash = match self.hashed.take() {
            Some((known, hash)) if known == fingerprint => hash,
            _ => hash_of(&self.installed)?,
        };
        self.hashed = Some((fingerprint, hash.clone()));
        Ok(hash)
    }

    /// Writes the staged program, and returns its hash.
    pub(super) fn stage(&self, content: impl Read) -> io::Result<String> {
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&self.staged)?;
        let (_, hash) = copy_hashed(content, &file)?;
        file.set_permissions(Permissions::from_mode(0o755))?;
        file.sync_all()?;
        sync_parent(&self.staged)?;
        Ok(hash)
    }

    /// Keeps the installed program, and puts the staged one in its place.
    pub(super) fn switch(&mut self, hash: &str) -> Result<(), Failure> {
        if !self.has_previous() {
            fs::hard_link(&self.installed, &self.previous).map_err(Failure::io(&self.previous))?;
        }
        // An installation by hand may not have synced the old program.
        File::open(&self.previous)
            .and_then(|file| file.sync_all())
            .and_then(|()| sync_parent(&self.previous))
            .map_err(Failure::io(&self.previous))?;
        let staged = self.staged.clone();
        self.install(&staged, hash)
    }

    pub(super) fn switch_back(&mut self, hash: &str) -> Result<(), Failure> {
        let previous = self.previous.clone();
        self.install(&previous, hash)
    }

    pub(super) fn clean(&self) -> Result<(), Failure> {
        remove(&self.staged)?;
        remove(&self.previous)
    }

    fn install(&mut self, from: &Path, hash: &str) -> Result<(), Failure> {
        if self.installed_hash().ok().as_deref() != Some(hash) {
            if hash_of(from)? != hash {
                return Err(Failure::Io {
                    path: from.display().to_string(),
                    detail: "the program has changed on disk".to_owned(),
                });
            }
            fs::rename(from, &self.installed).map_err(Failure::io(&self.installed))?;
        }
        sync_parent(&self.installed).map_err(Failure::io(&self.installed))
    }
}

fn hash_of(path: &Path) -> Result<String, Failure> {
    let copied = File::open(path).and_then(|file| copy_hashed(file, io::sink()));
    Ok(copied.map_err(Failure::io(path))?.1)
}

/// It looks first, because a read-only file system refuses to remove even a missing file.
pub(super) fn remove(path: &Path) -> Result<(), Failure> {
    match fs::symlink_metadata(path).and_then(|_| fs::remove_file(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(Failure::io(path)),
    }
}
