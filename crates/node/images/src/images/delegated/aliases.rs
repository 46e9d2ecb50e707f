//! Docker's classic store knows an image by the digest of its configuration, and a library by that of
//! its manifest. An image that came from such an engine keeps the engine's id as its digest. Under
//! another one, the cluster would take it for a new version.

use pontoon_runtime::RuntimeError;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::image::Digest;
use crate::images::refusal::unavailable;
use crate::reference::Reference;

/// One empty file for each name whose image is known by its id. It is written before the library
/// gets the name, and means nothing while the name leads to another image.
#[derive(Debug)]
pub(super) struct Aliases(PathBuf);

impl Aliases {
    pub(super) fn new(directory: &Path) -> Self {
        Self(directory.join("aliases"))
    }

    fn directory(&self, name: &Reference) -> PathBuf {
        self.0.join(Digest::of(name.to_string().as_bytes()).hex())
    }

    pub(super) fn add(&self, name: &Reference, id: &Digest) -> Result<(), RuntimeError> {
        let directory = self.directory(name);
        fs::create_dir_all(&directory).map_err(unavailable)?;
        pontoon_files::replace_shared(&directory.join(id.hex()), b"", pontoon_files::PRIVATE)
            .map_err(unavailable)
    }

    pub(super) fn has_any(&self, name: &Reference) -> bool {
        self.directory(name).exists()
    }

    pub(super) fn has(&self, name: &Reference, id: &Digest) -> bool {
        self.directory(name).join(id.hex()).exists()
    }

    pub(super) fn forget(&self, name: &Reference) -> Result<(), RuntimeError> {
        match fs::remove_dir_all(self.directory(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unavailable(error)),
            _ => Ok(()),
        }
    }
}
