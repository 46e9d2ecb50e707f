//! Opens and creates a repository, and lists its snapshots.

use crate::backend::{hash, hex};
use crate::limits::{PACK_BYTES, SCRYPT_BYTES};
use crate::session::Session;
use crate::{Error, FileKind, Progress, Store, StoreError};
use jiff::Timestamp;
use rustic_core::repofile::{BlobType, KeyFile, MasterKey, SnapshotFile};
use rustic_core::{ConfigOptions, Credentials, Id, KeyOptions};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A store and its master key. It is cheap to keep: every call reads what it needs.
#[derive(Clone)]
pub struct Repository {
    pub(crate) store: Arc<dyn Store>,
    key: MasterKey,
}

/// One backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshot {
    /// 64 hexadecimal digits.
    pub id: String,
    /// As in [`NewSnapshot`].
    pub time: Timestamp,
    /// Sorted.
    pub tags: Vec<String>,
    /// The size of its files, without the holes of sparse ones. Version 0.2.0 counted those too.
    pub bytes: u64,
    /// The number of its entries that are not directories.
    pub files: u64,
    /// What it added to the repository.
    pub added_bytes: u64,
}

/// What a new snapshot says about itself.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct NewSnapshot {
    /// The time that it shows.
    pub time: Timestamp,
    /// The machine that makes it.
    pub host: String,
    /// restic cannot select by a tag with a comma.
    pub tags: Vec<String>,
}

impl NewSnapshot {
    /// See the fields.
    #[must_use]
    pub fn new(time: Timestamp, host: &str, tags: Vec<String>) -> Self {
        let host = host.to_owned();
        Self { time, host, tags }
    }
}

impl Snapshot {
    pub(crate) fn of(file: &SnapshotFile) -> Self {
        let summary = file.summary.as_ref();
        Self {
            id: hex(&file.id),
            time: file.time.timestamp(),
            tags: file.tags.iter().cloned().collect(),
            bytes: summary.map_or(0, |it| it.total_bytes_processed),
            files: summary.map_or(0, |it| it.total_files_processed),
            added_bytes: summary.map_or(0, |it| it.data_added_packed),
        }
    }
}

impl std::fmt::Debug for Repository {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Repository({})", self.store.location())
    }
}

impl Repository {
    /// Opens a repository. The passphrase costs 128 MiB and a part of a second.
    ///
    /// # Errors
    /// [`Error::NoRepository`] and [`Error::WrongPassphrase`], among others.
    pub fn open(store: Arc<dyn Store>, passphrase: &str) -> Result<Self, Error> {
        let location = store.location();
        if store.list(FileKind::Config)?.is_empty() {
            let text = format!("there is no repository at {location}");
            return Err(Error::NoRepository(text));
        }
        let mut error = Error::Damaged(format!("{location} is damaged: it has no key file"));
        for (name, _) in store.list(FileKind::Key)? {
            let key = unlock(&*store, &name, passphrase);
            match key.and_then(|key| Self::with_key(Arc::clone(&store), key)) {
                Err(wrong @ (Error::WrongPassphrase(_) | Error::Damaged(_))) => error = wrong,
                opened => return opened,
            }
        }
        Err(error)
    }

    /// Opens a repository, or creates it if the store is empty. Only one caller at a time may do
    /// this for one repository.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_or_create(store: Arc<dyn Store>, passphrase: &str) -> Result<Self, Error> {
        match Self::open(Arc::clone(&store), passphrase) {
            Err(Error::NoRepository(_)) => {}
            opened => return opened,
        }
        if passphrase.is_empty() {
            return Err(Error::Invalid("the passphrase is empty".to_owned()));
        }
        if !store.list(FileKind::Snapshot)?.is_empty() || !store.list(FileKind::Index)?.is_empty() {
            let location = store.location();
            let text = format!("{location} is damaged: it has backups, but no file `config`");
            return Err(Error::Damaged(text));
        }
        // A creation that was cut off has left its key. restic would try that one and give up.
        for (name, _) in store.list(FileKind::Key)? {
            match unlock(&*store, &name, passphrase) {
                Ok(key) => return Self::create(store, &Credentials::Masterkey(key)),
                Err(Error::WrongPassphrase(_) | Error::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Self::create(store, &Credentials::password(passphrase))
    }

    /// Opens a repository with what [`Self::master_key`] gave.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_with_master_key(store: Arc<dyn Store>, json: &[u8]) -> Result<Self, Error> {
        Self::with_key(store, parse_master_key(json)?)
    }

    /// The key of this repository alone, as `restic cat masterkey` prints it.
    #[must_use]
    pub fn master_key(&self) -> Vec<u8> {
        serde_json::to_vec(&self.key).expect("a key has only strings")
    }

    /// The snapshots, oldest first. One whose own file is damaged is left out, so that the others
    /// can be restored. [`Self::check`] names it.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn snapshots(&self) -> Result<Vec<Snapshot>, Error> {
        let (whole, damaged) = self.session(&Progress::default()).snapshots()?;
        for error in damaged {
            tracing::warn!(%error, "a snapshot is left out");
        }
        Ok(whole.iter().map(Snapshot::of).collect())
    }

    /// The snapshot with this whole id.
    ///
    /// # Errors
    /// [`Error::NoSnapshot`], among others.
    pub fn snapshot(&self, id: &str) -> Result<Snapshot, Error> {
        let file = self.session(&Progress::default()).named_snapshot(id)?;
        Ok(Snapshot::of(&file))
    }

    /// Removes those of the snapshots that exist. Their data stays until a prune. One that is
    /// locked is an error, but does not keep the others.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn remove_snapshots(&self, ids: &[String]) -> Result<(), Error> {
        let mut outcome = Ok(());
        for id in ids {
            match self.store.remove(FileKind::Snapshot, id) {
                Err(locked @ StoreError::Locked(_)) => outcome = Err(Error::Store(locked)),
                removed => removed?,
            }
        }
        outcome
    }

    /// The packs that hold only directories. A backup reads no other pack.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn tree_packs(&self) -> Result<BTreeSet<String>, Error> {
        let session = self.session(&Progress::default());
        let open = session.open()?;
        let (mut trees, mut data) = (BTreeSet::<Id>::new(), BTreeSet::new());
        for id in session.backend.load_index()? {
            let index = match session.index_file(&open, id) {
                Err(Error::Damaged(_)) => continue,
                index => index?,
            };
            // A node can write an index that calls a pack of data a pack of trees.
            for pack in index.packs.iter().chain(&index.packs_to_delete) {
                for blob in &pack.blobs {
                    match blob.tpe {
                        BlobType::Tree => trees.insert(*pack.id),
                        BlobType::Data => data.insert(*pack.id),
                    };
                }
            }
        }
        Ok(trees.difference(&data).map(hex).collect())
    }

    pub(crate) fn session(&self, progress: &Progress) -> Session {
        Session::new(&self.store, &self.key, progress)
    }

    pub(crate) fn with_key(store: Arc<dyn Store>, key: MasterKey) -> Result<Self, Error> {
        let repository = Self { store, key };
        repository.session(&Progress::default()).open()?;
        Ok(repository)
    }

    pub(crate) fn create(store: Arc<dyn Store>, credentials: &Credentials) -> Result<Self, Error> {
        let mut config = ConfigOptions::default();
        config.set_datapack_size = PACK_BYTES.to_string().parse().ok();
        config.set_datapack_growfactor = Some(0);
        config.set_treepack_growfactor = Some(0);
        // The fastest level of zstd, because pods share the processors.
        config.set_compression = Some(1);
        let session = Session::new(&store, &MasterKey::new(), &Progress::default());
        let closed = session.closed()?;
        let open = session.call(|| closed.init(credentials, &KeyOptions::default(), &config))?;
        Self::with_key(store, open.key())
    }
}

/// The same repository, through another store of the same files.
#[must_use]
pub fn with_store(repository: &Repository, store: Arc<dyn Store>) -> Repository {
    let key = repository.key.clone();
    Repository { store, key }
}

pub(crate) fn parse_master_key(json: &[u8]) -> Result<MasterKey, Error> {
    serde_json::from_slice::<MasterKey>(json)
        .ok()
        .filter(|key| (key.encrypt.len(), key.mac.k.len(), key.mac.r.len()) == (32, 16, 16))
        .ok_or_else(|| Error::Invalid("the master key is not in restic's format".to_owned()))
}

/// The master key in a key file.
pub(crate) fn unlock(store: &dyn Store, name: &str, passphrase: &str) -> Result<MasterKey, Error> {
    let (bytes, location) = (store.read(FileKind::Key, name, None)?, store.location());
    let is_affordable = |file: &KeyFile| {
        let factors = [file.n, file.r, file.p].map(u64::from);
        (1..=SCRYPT_BYTES).contains(&factors.into_iter().fold(128, u64::saturating_mul))
    };
    let file = serde_json::from_slice::<KeyFile>(&bytes)
        .ok()
        .filter(|file| hex(&hash(&bytes)) == name && is_affordable(file))
        .ok_or_else(|| {
            Error::Damaged(format!(
                "{location} is damaged: key file {name} cannot be read"
            ))
        })?;
    let key = file
        .key_from_password(&passphrase)
        .map_err(|_| Error::WrongPassphrase(format!("the passphrase does not open {location}")))?;
    let mut master = MasterKey::new();
    (master.encrypt, master.mac.k, master.mac.r) = key.to_keys();
    Ok(master)
}
