//! Prepares the state directory of the server's unit for `cluster init`.

use crate::verbs::cluster::FOUNDING_PERMIT;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, chown};
use std::path::{Path, PathBuf};

/// Lets the server found a cluster. It ends with the command, so a later empty disk finds none.
pub(super) struct Permit(PathBuf);

pub(super) fn prepare(directory: &Path) -> io::Result<Permit> {
    fs::create_dir_all(directory.with_file_name(""))?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    // A restore by root leaves files that the unit's user cannot read. systemd gives that user all of a
    // state directory, but only if the directory itself is somebody else's (systemd.exec(5)).
    if let Ok(server) = fs::symlink_metadata(directory.join("server"))
        && server.uid() == 0
        && directory.metadata()?.uid() != 0
    {
        chown(directory, Some(0), Some(0))?;
    }
    let permit = Permit(directory.join(FOUNDING_PERMIT));
    match File::create_new(&permit.0) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(permit),
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        // The server has removed it if it has founded a cluster.
        let _ = fs::remove_file(&self.0);
    }
}
