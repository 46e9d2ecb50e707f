//! A writable layer that outlives its attempt, as that of a Docker container does.
//!
//! It lies in a directory of the caller, who starts one attempt at a time and removes it in the end.

use rustix::fs::FsWord;
use serde::{Deserialize, Serialize};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::{records, tree};

/// File systems that cannot hold the upper part of an overlay: overlayfs, NFS and FUSE
/// (`linux/magic.h`).
const UNSUITABLE: [FsWord; 3] = [0x794c_7630, 0x6969, 0x6573_5546];

/// The writable directories of an overlay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptLayer {
    /// `upperdir`.
    pub upper: PathBuf,
    /// `workdir`.
    pub work: PathBuf,
}

impl KeptLayer {
    /// Finds or makes the layer above the image with this digest, and removes those of other
    /// images. `None` if an overlay cannot use the directory. Blocks.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn open(directory: &Path, image: &str) -> io::Result<Option<Self>> {
        // The layer can have set-user-id programs, which no user of the node must reach.
        records::make_private_directory(directory)?;
        let directory = directory.canonicalize()?;
        if UNSUITABLE.contains(&rustix::fs::statfs(&directory)?.f_type)
            || directory.to_str().is_none_or(|it| it.contains([',', '\\']))
        {
            return Ok(None);
        }
        let own = directory.join(image.replace(':', "-"));
        for other in records::directories(&directory)? {
            if other != own {
                tree::remove(&other)?;
            }
        }
        let (upper, work) = (own.join("upper"), own.join("work"));
        // A power cut or a removal that broke off can leave either one.
        if !upper.try_exists()? || !work.try_exists()? {
            fs::create_dir_all(&upper)?;
            fs::set_permissions(&upper, fs::Permissions::from_mode(0o755))?;
            fs::create_dir_all(&work)?;
        }
        Ok(Some(Self { upper, work }))
    }

    /// The warning of an attempt that did not get the layer. The first one has lost nothing.
    #[must_use]
    pub fn warning(attempt: u32, why: &str) -> Option<String> {
        (attempt > 0).then(|| format!("files outside of volumes are lost at each restart: {why}"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_layer_lasts_until_the_image_changes() {
        let directory = tempfile::tempdir_in("/dev/shm").unwrap();
        let file = |image: &str| {
            let layer = KeptLayer::open(directory.path(), image).unwrap();
            layer.unwrap().upper.join("file")
        };
        fs::write(file("sha256:a"), "").unwrap();
        assert!(file("sha256:a").exists());
        assert!(!file("sha256:b").exists() && !file("sha256:a").exists());
    }
}
