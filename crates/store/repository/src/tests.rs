//! Whole backups in a directory, read by Debian's `restic` too, over a store that can fail.
#![allow(deprecated)]
#![allow(clippy::unwrap_used)]

mod availability;
mod faults;
mod fence;
mod format;
mod moments;
mod sparse;

use crate::backend::{hash, hex};
use crate::limits::CHANGE_TIME_GRAIN;
use crate::{
    DirectoryBackup, Error, FileKind, NewSnapshot, Progress, Repository, S3Access, Snapshot, Store,
    StoreError, Target,
};
use bytes::Bytes;
use jiff::Timestamp;
use parking_lot::Mutex;
use rustic_core::Credentials;
use rustic_core::repofile::MasterKey;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Call {
    List,
    Read,
    Write,
    Remove,
}

type Rule = Box<dyn FnMut(Call, FileKind, &str) -> Result<(), StoreError> + Send>;

/// Asks a rule before each call.
struct Faulty {
    inner: Arc<dyn Store>,
    rule: Mutex<Rule>,
}

struct Rig {
    home: tempfile::TempDir,
    data: PathBuf,
    target: Target,
    store: Arc<Faulty>,
    repository: Repository,
}

impl std::fmt::Debug for Faulty {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.inner.fmt(f)
    }
}

impl Store for Faulty {
    fn location(&self) -> String {
        self.inner.location()
    }

    fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>, StoreError> {
        (self.rule.lock())(Call::List, kind, "")?;
        self.inner.list(kind)
    }

    fn read(
        &self,
        kind: FileKind,
        name: &str,
        at: Option<Range<u64>>,
    ) -> Result<Bytes, StoreError> {
        (self.rule.lock())(Call::Read, kind, name)?;
        self.inner.read(kind, name, at)
    }

    fn write(&self, kind: FileKind, name: &str, contents: Bytes) -> Result<(), StoreError> {
        (self.rule.lock())(Call::Write, kind, name)?;
        self.inner.write(kind, name, contents)
    }

    fn remove(&self, kind: FileKind, name: &str) -> Result<(), StoreError> {
        (self.rule.lock())(Call::Remove, kind, name)?;
        self.inner.remove(kind, name)
    }
}

impl Rig {
    /// Without a passphrase, because scrypt takes most of a second.
    fn new() -> Self {
        Self::with(|store| Repository::create(store, &Credentials::Masterkey(MasterKey::new())))
    }

    fn with(create: impl FnOnce(Arc<dyn Store>) -> Result<Repository, Error>) -> Self {
        let home = tempfile::tempdir().unwrap();
        let (data, target) = (home.path().join("data"), home.path().join("target"));
        fs::create_dir(&data).unwrap();
        let target = Target::parse(target.to_str().unwrap(), S3Access::default()).unwrap();
        target.prepare().unwrap();
        let store = Arc::new(Faulty {
            inner: target.store("volumes/shop/db").unwrap(),
            rule: Mutex::new(Box::new(|_, _, _| Ok(()))),
        });
        Self {
            repository: create(Arc::clone(&store) as _).unwrap(),
            home,
            data,
            target,
            store,
        }
    }

    fn rule(
        &self,
        rule: impl FnMut(Call, FileKind, &str) -> Result<(), StoreError> + Send + 'static,
    ) {
        *self.store.rule.lock() = Box::new(rule);
    }

    fn heal(&self) {
        self.rule(|_, _, _| Ok(()));
    }

    fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        let path = self.data.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
    }

    fn back_up(&self) -> Result<Snapshot, Error> {
        (self.repository).back_up_directory(&self.data, &now(), &Progress::default())
    }

    fn begin(&self) -> DirectoryBackup {
        let backup = (self.repository).begin_backup(&self.data, &Progress::default());
        backup.unwrap()
    }

    fn open(&self, name: &str) -> fs::File {
        let mut options = fs::File::options();
        options.write(true).open(self.data.join(name)).unwrap()
    }

    fn restore(&self, snapshot: &Snapshot) -> Result<Description, Error> {
        let copy = tempfile::tempdir_in(self.home.path()).unwrap();
        (self.repository).restore_directory(&snapshot.id, copy.path(), &Progress::default())?;
        Ok(describe(copy.path()))
    }

    fn check(&self) -> Result<(), Error> {
        self.repository.check(100, &Progress::default())
    }

    /// A prune that deletes what the last one has marked.
    fn prune(&self) -> Result<(), Error> {
        self.repository.delete_marked(&Progress::default())
    }

    fn names(&self, kind: FileKind) -> Vec<String> {
        let files = self.store.inner.list(kind).unwrap();
        files.into_iter().map(|(name, _)| name).collect()
    }

    fn stored_bytes(&self) -> u64 {
        let packs = self.store.inner.list(FileKind::Pack).unwrap();
        packs.iter().map(|(_, size)| size).sum()
    }

    fn path(&self, below: &str) -> PathBuf {
        Path::new(&self.store.location()).join(below)
    }
}

fn now() -> NewSnapshot {
    NewSnapshot::new(Timestamp::now(), "node-1", vec!["volume=a".to_owned()])
}

/// A time at which all that was written so far is settled.
fn settle() -> Timestamp {
    std::thread::sleep(2 * CHANGE_TIME_GRAIN);
    let settled = Timestamp::now();
    std::thread::sleep(CHANGE_TIME_GRAIN);
    settled
}

/// Bytes that do not compress.
fn noise(seed: u8, length: usize) -> Vec<u8> {
    let mut state = u64::from(seed) << 32 | 0x9e37_79b9;
    let words = std::iter::repeat_with(|| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    });
    words.take(length / 8).collect::<Vec<_>>().concat()
}

/// All that a restore must keep, by path.
type Description = BTreeMap<PathBuf, String>;

fn describe(root: &Path) -> Description {
    let (mut description, mut waiting) = (Description::new(), vec![root.to_owned()]);
    while let Some(path) = waiting.pop() {
        let stat = fs::symlink_metadata(&path).unwrap();
        if stat.is_dir() {
            waiting.extend(fs::read_dir(&path).unwrap().map(|it| it.unwrap().path()));
        }
        let mut attribute = [0; 16];
        let _ = rustix::fs::lgetxattr(&path, "user.colour", &mut attribute[..]);
        let contents = stat
            .is_file()
            .then(|| hex(&hash(&fs::read(&path).unwrap())));
        let facts = (
            (stat.mode(), stat.uid(), stat.gid(), stat.nlink()),
            (stat.mtime(), stat.mtime_nsec(), attribute),
            (contents, fs::read_link(&path).ok()),
        );
        let relative = path.strip_prefix(root).unwrap();
        description.insert(relative.to_owned(), format!("{facts:?}"));
    }
    description
}
