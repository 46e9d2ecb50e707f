//! The keys that a machine trusts: the files `*.pub` of a directory that only root can change.

use crate::failure::Failure;
use minisign_verify::PublicKey;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

/// Returns at least one key.
pub(crate) fn read(directory: &Path) -> Result<Vec<PublicKey>, Failure> {
    let no_key = || Failure::NoKey {
        directory: directory.display().to_string(),
    };
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(no_key()),
        entries => entries.map_err(Failure::io(directory))?,
    };
    require_protected(directory)?;
    let mut keys = Vec::new();
    for entry in entries {
        let path = entry.map_err(Failure::io(directory))?.path();
        if path.extension().is_some_and(|it| it == "pub") {
            keys.push(read_key(&path)?);
        }
    }
    if keys.is_empty() {
        Err(no_key())
    } else {
        Ok(keys)
    }
}

/// Takes minisign's file, or the key alone as a web page shows it.
fn read_key(path: &Path) -> Result<PublicKey, Failure> {
    require_protected(path)?;
    let bytes = fs::read(path).map_err(Failure::io(path))?;
    let text = String::from_utf8_lossy(&bytes);
    let key = text
        .trim_start_matches('\u{feff}')
        .split_whitespace()
        .next_back();
    PublicKey::from_base64(key.unwrap_or_default()).map_err(|_| Failure::InvalidKey {
        path: path.display().to_string(),
    })
}

/// Refuses what somebody other than root and the updater's user can write to.
pub(crate) fn require_protected(path: &Path) -> Result<(), Failure> {
    let metadata = fs::metadata(path).map_err(Failure::io(path))?;
    let owners = [0, nix::unistd::geteuid().as_raw()];
    if owners.contains(&metadata.uid()) && metadata.mode() & 0o022 == 0 {
        return Ok(());
    }
    Err(Failure::UnsafePath {
        path: path.display().to_string(),
    })
}
