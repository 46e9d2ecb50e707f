//! Which images are only copies of what a registry has, and when a pod last asked for each.
//!
//! An image is one of them if this node's own pull brought its name, and no archive has brought it
//! since. Only these are removed to make room. So a lost record keeps an image.

use pontoon_runtime::records;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use crate::image::Digest;
use crate::reference::{Reference, Version};

/// One file for each name. Its time of modification is the last use.
#[derive(Debug)]
pub struct Cache {
    directory: PathBuf,
    /// Shared while an archive is read, and exclusive while an image is removed.
    pub loading: tokio::sync::RwLock<()>,
}

#[derive(Serialize, Deserialize)]
struct Record {
    name: String,
    digest: String,
}

fn read(file: &Path) -> Option<Record> {
    records::read_record(file).ok()?
}

impl Cache {
    pub fn new(state: &Path) -> Self {
        Self {
            directory: state.join("pulled"),
            loading: tokio::sync::RwLock::default(),
        }
    }

    fn file(&self, name: &Reference) -> PathBuf {
        self.directory
            .join(Digest::of(name.to_string().as_bytes()).hex())
    }

    /// Whether a pull of this node gave the name to this image.
    pub fn has(&self, name: &Reference, digest: &Digest) -> bool {
        read(&self.file(name)).is_some_and(|record| record.digest == digest.as_str())
    }

    /// A pull has moved a name from the image `before` to `after`.
    pub fn pulled(&self, name: &Reference, before: Option<&Digest>, after: &Digest) {
        if before.is_some_and(|before| before == after || !self.has(name, before)) {
            return;
        }
        let record = Record {
            name: name.to_string(),
            digest: after.to_string(),
        };
        let written = fs::create_dir_all(&self.directory)
            .and_then(|()| records::write_record(&self.file(name), &record));
        if let Err(error) = written {
            tracing::warn!(image = %name, %error, "this image will stay when the disk fills");
        }
    }

    /// A pod asks for the image.
    pub fn touch(&self, name: &Reference) {
        // Images from elsewhere have no file.
        let _ =
            fs::File::open(self.file(name)).and_then(|file| file.set_modified(SystemTime::now()));
    }

    pub fn forget(&self, name: &Reference) -> io::Result<()> {
        match fs::remove_file(self.file(name)) {
            Ok(()) => fs::File::open(&self.directory)?.sync_all(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The names that are not `needed` and were not asked for during `idle`, the longest unused first.
    pub fn unused(&self, needed: &[String], idle: Duration) -> Vec<Reference> {
        let needed: Vec<Reference> = needed.iter().filter_map(|name| name.parse().ok()).collect();
        let is_needed = |name: &Reference| {
            // A digest also finds the image of a tag.
            let mut same = needed.iter().filter(|other| other.place() == name.place());
            same.any(|other| {
                matches!(other.version(), Version::Digest(_))
                    && !matches!(name.version(), Version::Digest(_))
                    || other.to_string() == name.to_string()
            })
        };
        let files = fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten();
        let mut found: Vec<(SystemTime, Reference)> = files
            .filter_map(|file| {
                let used = file.metadata().ok()?.modified().ok()?;
                let name: Reference = read(&file.path())?.name.parse().ok()?;
                // A use in the future was before the clock was set back.
                let recent = used.elapsed().is_ok_and(|since| since < idle);
                (!recent && !is_needed(&name)).then_some((used, name))
            })
            .collect();
        found.sort_by_key(|(used, _)| *used);
        found.into_iter().map(|(_, name)| name).collect()
    }
}
