//! The uploaded release files on one server. All calls block.

use crate::limits::{RELEASE_FILES, UPLOAD_LIFETIME};
use pontoon_release::internal::limits::RELEASE_BYTES;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

/// A directory, which is made by the first upload.
#[derive(Debug, Clone)]
pub struct Releases(pub PathBuf);

impl Releases {
    pub(crate) fn write(&self, file: u64, offset: u64, data: &[u8]) -> io::Result<()> {
        if offset.saturating_add(data.len() as u64) > RELEASE_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        fs::create_dir_all(&self.0)?;
        let mut options = File::options();
        let file = options
            .write(true)
            .create(offset == 0)
            .truncate(false)
            .open(self.path(file))?;
        file.write_all_at(data, offset)?;
        // `prune` compares with this clock, which need not be that of the file system.
        file.set_modified(std::time::SystemTime::now())?;
        file.sync_all()
    }

    pub(crate) fn open(&self, file: u64) -> io::Result<File> {
        File::open(self.path(file)).map_err(|error| {
            io::Error::other(format!("the uploaded release cannot be opened: {error}"))
        })
    }

    /// Keeps the files of `used`, and a few recent uploads.
    pub(crate) fn prune(&self, used: &[u64]) -> io::Result<()> {
        if !self.0.exists() {
            return Ok(());
        }
        let mut unused = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            let path = entry?.path();
            if used.iter().all(|file| self.path(*file) != path) {
                unused.push((
                    path.metadata()?.modified()?.elapsed().unwrap_or_default(),
                    path,
                ));
            }
        }
        unused.sort();
        for (newer, (age, path)) in unused.into_iter().enumerate() {
            if newer >= RELEASE_FILES || age > UPLOAD_LIFETIME {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn path(&self, file: u64) -> PathBuf {
        self.0.join(format!("{file:016x}"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn uploads_are_bounded_and_a_piece_may_come_twice() {
        let directory = tempfile::tempdir().unwrap();
        let releases = Releases(directory.path().join("releases"));
        for (offset, data) in [(0, b"ab"), (2, b"cd"), (0, b"ab")] {
            releases.write(0, offset, data).unwrap();
        }
        assert!(releases.write(0, RELEASE_BYTES, b"x").is_err());
        assert!(releases.write(1, 2, b"x").is_err());
        (1..10).for_each(|file| releases.write(file, 0, b"x").unwrap());
        releases.prune(&[0]).unwrap();
        assert_eq!(
            fs::read_dir(&releases.0).unwrap().count(),
            RELEASE_FILES + 1
        );
        assert_eq!(
            io::read_to_string(releases.open(0).unwrap()).unwrap(),
            "abcd"
        );
    }
}
