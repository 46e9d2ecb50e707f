//! A target in a directory, which may be a share that vanishes or hangs.

use super::{Depth, Listing, Objects, join};
use crate::StoreError;
use crate::limits::{DIRECTORY_HANGING_COUNT, DIRECTORY_TIMEOUT, FILE_BYTES, TEMPORARY_FILE_AGE};
use bytes::Bytes;
use parking_lot::Mutex;
use rustix::fs::{CWD, RenameFlags, link, renameat_with};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;

const MARKER: &str = "pontoon-backups";
/// A copy of a target in S3 has this file instead of the marker.
const CLUSTER: &str = "cluster/config";
/// Files are written here, and then renamed.
const INCOMING: &str = ".incoming";

/// The operations that were given up, with their targets.
static HANGING: Mutex<Vec<(PathBuf, JoinHandle<()>)>> = Mutex::new(Vec::new());

pub(super) struct Directory {
    root: PathBuf,
    patience: Duration,
}

impl Directory {
    pub(super) fn new(root: &str) -> Self {
        Self {
            root: root.into(),
            patience: DIRECTORY_TIMEOUT,
        }
    }

    pub(super) fn prepare(&self) -> Result<(), StoreError> {
        self.run("made", "", |root, _| {
            make_directory(root).map_err(|error| match error.kind() {
                ErrorKind::NotFound => io::Error::other("the directory above it does not exist"),
                _ => error,
            })?;
            if !root.join(MARKER).try_exists()? {
                let text =
                    "Pontoon writes backups to this directory only while this file is here.\n";
                write(root, &root.join(MARKER), text.as_bytes(), rename)?;
            }
            Ok(())
        })
    }

    /// Runs `work` with the root and the whole path, on a thread that can be left behind.
    fn run<T: Send + 'static>(
        &self,
        verb: &str,
        path: &str,
        work: impl FnOnce(&Path, &Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let (root, path) = (self.root.clone(), self.root.join(path));
        let silent = || StoreError::Unavailable(format!("{} does not answer", self.root.display()));
        let mut hanging = HANGING.lock();
        hanging.retain(|(_, thread)| !thread.is_finished());
        if hanging.iter().filter(|it| it.0 == root).count() >= DIRECTORY_HANGING_COUNT {
            return Err(silent());
        }
        drop(hanging);
        let ((sender, outcome), whole) = (mpsc::sync_channel(1), path.clone());
        let thread = std::thread::Builder::new()
            .spawn(move || drop(sender.send(work(&root, &whole))))
            .map_err(|error| StoreError::Unavailable(format!("no thread starts: {error}")))?;
        let outcome = outcome.recv_timeout(self.patience).map_err(|_| {
            HANGING.lock().push((self.root.clone(), thread));
            silent()
        })?;
        outcome.map_err(|error| {
            let text = format!("{} cannot be {verb}: {error}", path.display());
            match error.kind() {
                ErrorKind::NotFound => StoreError::NotFound(text),
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => StoreError::Full(text),
                ErrorKind::PermissionDenied
                | ErrorKind::ReadOnlyFilesystem
                | ErrorKind::AlreadyExists
                | ErrorKind::FileTooLarge
                | ErrorKind::InvalidFilename
                | ErrorKind::IsADirectory
                | ErrorKind::NotADirectory => StoreError::Denied(text),
                _ => StoreError::Unavailable(text),
            }
        })
    }
}

impl Objects for Directory {
    fn list(&self, directory: &str, depth: Depth) -> Result<Listing, StoreError> {
        self.run("listed", directory, move |root, path| {
            // A share that comes back meanwhile must not look empty.
            is_there(root)?;
            let mut listing = Listing::default();
            list(path, "", &mut listing)?;
            if depth == Depth::All {
                for name in std::mem::take(&mut listing.directories) {
                    list(&path.join(&name), &name, &mut listing)?;
                }
                listing.directories.clear();
            }
            is_there(root).map(|()| listing)
        })
    }

    fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError> {
        self.run("read", path, |root, path| {
            // The share may have come back after the first attempt.
            let mut file =
                File::open(path).or_else(|_| is_there(root).and_then(|()| File::open(path)))?;
            let range = range.unwrap_or(0..file.metadata()?.len());
            let length = range.end - range.start;
            if length > FILE_BYTES {
                return Err(ErrorKind::FileTooLarge.into());
            }
            let mut bytes = Vec::with_capacity(length as usize);
            file.seek(SeekFrom::Start(range.start))?;
            if file.take(length).read_to_end(&mut bytes)? as u64 != length {
                return Err(io::Error::new(ErrorKind::NotFound, "it is too short"));
            }
            Ok(bytes.into())
        })
    }

    fn put(&self, path: &str, contents: Bytes) -> Result<(), StoreError> {
        self.run("written", path, move |root, path| {
            is_there(root)?;
            write(root, path, &contents, rename).or_else(|error| is_there(root).and(Err(error)))
        })
    }

    fn put_new(&self, path: &str, contents: Bytes) -> Result<(), StoreError> {
        self.run("written", path, move |root, path| {
            is_there(root)?;
            write(root, path, &contents, rename_new).or_else(|error| is_there(root).and(Err(error)))
        })
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        self.run("removed", path, |root, path| {
            is_there(root)?;
            match fs::remove_file(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => is_there(root),
                removed => removed.and_then(|()| sync_parent(path)),
            }
        })
    }

    fn tidy(&self, directory: &str) {
        let _ = self.run("removed", directory, |_, path| remove_empty(path));
    }
}

fn is_there(root: &Path) -> io::Result<()> {
    if root.join(MARKER).try_exists()? || root.join(CLUSTER).try_exists()? {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{} has no file `{MARKER}`; is its disk or share mounted on this machine?",
        root.display()
    )))
}

fn list(directory: &Path, prefix: &str, listing: &mut Listing) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let name = join(prefix, &entry.file_name().to_string_lossy());
        match fs::metadata(entry.path()) {
            Ok(metadata) if metadata.is_dir() => listing.directories.push(name),
            Ok(metadata) => listing.files.push((name, metadata.len())),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)
}

/// NFS has links but no `RENAME_NOREPLACE`. Some FUSE file systems have neither.
fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {}
        renamed => return Ok(renamed?),
    }
    match link(from, to) {
        Err(Errno::PERM | Errno::NOSYS | Errno::NOTSUP) => rename(from, to),
        Err(error) => Err(error.into()),
        Ok(()) => fs::remove_file(from),
    }
}

fn write(
    root: &Path,
    path: &Path,
    contents: &[u8],
    rename: fn(&Path, &Path) -> io::Result<()>,
) -> io::Result<()> {
    let incoming = root.join(INCOMING);
    make_directory(&incoming)?;
    let parents = path.ancestors().skip(1).take_while(|it| *it != root);
    for directory in parents.collect::<Vec<_>>().into_iter().rev() {
        make_directory(directory)?;
    }
    let temporary = incoming.join(format!("{:?}", rustic_core::Id::random()));
    let mut options = File::options();
    let mut file = (options.write(true).create_new(true).mode(0o600)).open(&temporary)?;
    remove_abandoned(&incoming, &file)
        .and_then(|()| file.write_all(contents))
        .and_then(|()| file.sync_all())
        .and_then(|()| rename(&temporary, path))
        .inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    sync_parent(path)
}

fn make_directory(path: &Path) -> io::Result<()> {
    match fs::DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        made => made.and_then(|()| sync_parent(path)),
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match File::open(path.parent().unwrap_or(path))?.sync_all() {
        // SMB cannot sync a directory. Its server has made the change when it answers.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

/// A share dates files by its own clock, so ages count back from a file that was just made there.
fn remove_abandoned(incoming: &Path, newest: &File) -> io::Result<()> {
    let now = newest.metadata()?.modified()?;
    for entry in fs::read_dir(incoming)?.flatten() {
        let age = (entry.metadata().and_then(|it| it.modified()).ok())
            .and_then(|it| now.duration_since(it).ok());
        if age.is_some_and(|age| age > TEMPORARY_FILE_AGE) {
            // Another server may have been faster.
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(())
}

fn remove_empty(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            // One that has files stays.
            let _ = remove_empty(&entry.path());
        }
    }
    fs::remove_dir(directory)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_clock_ahead_of_the_share_removes_no_file_that_is_being_written() {
        let incoming = tempfile::tempdir().unwrap();
        let create = |name: &str, periods: u32| {
            let file = File::create(incoming.path().join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH + TEMPORARY_FILE_AGE * periods)
                .unwrap();
            file
        };
        create("abandoned", 1);
        create("in-use", 3);
        remove_abandoned(incoming.path(), &create("new", 3)).unwrap();
        assert!(incoming.path().join("in-use").exists());
        assert!(!incoming.path().join("abandoned").exists());
    }

    #[test]
    fn a_directory_that_hangs_is_given_up_and_keeps_few_threads() {
        let root = tempfile::tempdir().unwrap();
        let mut directory = Directory::new(root.path().to_str().unwrap());
        directory.prepare().unwrap();
        // Opening a pipe waits for its other end.
        let pipe = root.path().join("pipe");
        rustix::fs::mkfifoat(CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
        directory.patience = Duration::from_millis(10);
        for _ in 0..3 * DIRECTORY_HANGING_COUNT {
            let error = directory.get("pipe", None).unwrap_err();
            assert!(error.to_string().ends_with("does not answer"), "{error}");
        }
        let hanging = HANGING
            .lock()
            .iter()
            .filter(|it| it.0 == root.path())
            .count();
        assert_eq!(hanging, DIRECTORY_HANGING_COUNT);
        File::options().read(true).write(true).open(pipe).unwrap();
    }
}
