//! One operation on a repository: `rustic_core` over a [`Backend`], with errors in our words.

use crate::backend::{Backend, hash, hex};
use crate::progress::Bars;
use crate::{Error, FileKind, Progress, Store, StoreError};
use aes256ctr_poly1305aes::aead::{Aead, AeadInPlace};
use aes256ctr_poly1305aes::{Aes256CtrPoly1305Aes, Key, Nonce};
use bytes::Bytes;
use ring::rand::{SecureRandom, SystemRandom};
use rustic_core::repofile::{BlobType, IndexFile, MasterKey, SnapshotFile, SnapshotId};
use rustic_core::{
    Credentials, Id, IndexedFullStatus, OpenStatus, RepositoryBackends, RepositoryOptions,
    RusticResult,
};
use serde::Serialize;
use std::fmt::Display;
use std::num::NonZeroU32;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

pub(crate) type Open = rustic_core::Repository<OpenStatus>;
/// A repository with its index in memory.
pub(crate) type Indexed = rustic_core::Repository<IndexedFullStatus>;

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) backend: Arc<Backend>,
    key: MasterKey,
    /// Where `rustic_core` counts bytes.
    bars: Progress,
}

impl Session {
    pub(crate) fn new(store: &Arc<dyn Store>, key: &MasterKey, progress: &Progress) -> Self {
        Self {
            backend: Arc::new(Backend::new(Arc::clone(store), progress.clone())),
            key: key.clone(),
            bars: progress.clone(),
        }
    }

    /// For a caller that counts the progress itself.
    pub(crate) fn without_bars(mut self) -> Self {
        self.bars = Progress::default();
        self
    }

    pub(crate) fn location(&self) -> String {
        self.backend.store.location()
    }

    pub(crate) fn damaged(&self, what: impl Display) -> Error {
        Error::Damaged(format!("{} is damaged: {what}", self.location()))
    }

    /// Calls `rustic_core`. A failure of the store counts, also if the call ignored it. Any other
    /// error or panic comes from what the store holds.
    pub(crate) fn call<T>(&self, work: impl FnOnce() -> RusticResult<T>) -> Result<T, Error> {
        let outcome = catch_unwind(AssertUnwindSafe(work));
        self.backend.go_on()?;
        match outcome {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => {
                let text = error.display_log();
                let text = text.split(" (kind: ").next().unwrap_or_default();
                Err(self.damaged(text.trim_start_matches("Error: ").replace('\n', " ")))
            }
            Err(_) => Err(self.damaged("one of its files cannot be understood")),
        }
    }

    pub(crate) fn closed(&self) -> Result<rustic_core::Repository<()>, Error> {
        let backends = RepositoryBackends::new(Arc::clone(&self.backend) as _, None);
        let options = RepositoryOptions::default().no_cache(true);
        let bars = Bars(self.bars.clone());
        self.call(|| rustic_core::Repository::new_with_progress(&options, &backends, bars))
    }

    pub(crate) fn open(&self) -> Result<Open, Error> {
        let (closed, key) = (self.closed()?, Credentials::Masterkey(self.key.clone()));
        match self.call(|| closed.open(&key)) {
            Err(Error::Damaged(_)) => {
                let location = self.location();
                Err(if self.backend.list_stored(FileKind::Config)?.is_empty() {
                    Error::NoRepository(format!("there is no repository at {location}"))
                } else {
                    Error::WrongPassphrase(format!(
                        "the key does not open {location}: it is another repository, or its file `config` is damaged"
                    ))
                })
            }
            opened => opened,
        }
    }

    /// Reads the index as it is at this moment. Damaged index files are left out, so that they cost
    /// only the blobs that they list.
    pub(crate) fn indexed(&self) -> Result<Indexed, Error> {
        let files = self.backend.load_index()?;
        let open = self.open()?;
        match self.call(|| open.to_indexed()) {
            Err(Error::Damaged(_)) => {}
            indexed => return indexed,
        }
        let open = self.open()?;
        for id in files {
            if let Err(Error::Damaged(text)) = self.index_file(&open, id) {
                tracing::warn!("{text}");
                self.backend.hide_index(&id);
            }
        }
        self.call(|| open.to_indexed())
    }

    pub(crate) fn index_file(&self, open: &Open, id: Id) -> Result<IndexFile, Error> {
        self.naming(self.call(|| open.get_file(&id.into())), "index", &id)
    }

    /// `None` if there is no such snapshot.
    pub(crate) fn snapshot(&self, open: &Open, id: Id) -> Result<Option<SnapshotFile>, Error> {
        match self.call(|| open.get_file::<SnapshotFile>(&id.into())) {
            Ok(mut snapshot) => {
                snapshot.id = id.into();
                Ok(Some(snapshot))
            }
            Err(Error::Store(StoreError::NotFound(_))) => {
                self.backend.take_failure();
                Ok(None)
            }
            Err(error) => self.naming(Err(error), "snapshot", &id),
        }
    }

    pub(crate) fn named_snapshot(&self, id: &str) -> Result<SnapshotFile, Error> {
        let missing = || Error::NoSnapshot(format!("{} has no snapshot {id:?}", self.location()));
        let id = id.parse().map_err(|_| missing())?;
        self.snapshot(&self.open()?, id)?.ok_or_else(missing)
    }

    /// The snapshots, oldest first, and the error of each one that is damaged.
    pub(crate) fn snapshots(&self) -> Result<(Vec<SnapshotFile>, Vec<Error>), Error> {
        let open = self.open()?;
        let (mut whole, mut damaged) = (Vec::new(), Vec::new());
        for id in self.backend.list_stored(FileKind::Snapshot)?.into_keys() {
            match self.snapshot(&open, id) {
                Ok(snapshot) => whole.extend(snapshot),
                Err(error @ Error::Damaged(_)) => damaged.push(error),
                Err(error) => return Err(error),
            }
        }
        whole.sort_by_key(|snapshot| (snapshot.time.timestamp(), snapshot.id));
        Ok((whole, damaged))
    }

    /// The contents of a blob. `rustic_core` does not compare them with its id.
    pub(crate) fn blob(&self, indexed: &Indexed, kind: BlobType, id: &Id) -> Result<Bytes, Error> {
        let bytes = self.call(|| indexed.cat_blob(kind, &hex(id)))?;
        if hash(&bytes) != *id {
            return Err(self.damaged(format_args!("blob {id:?} has other contents")));
        }
        Ok(bytes)
    }

    /// A blob from its bytes in a pack, or `None` if those are damaged. `length` is that of a
    /// compressed blob's contents. [`Self::blob`] is slower, because it decompresses in small steps.
    pub(crate) fn unpack(
        &self,
        id: &Id,
        packed: &[u8],
        length: Option<NonZeroU32>,
    ) -> Option<Vec<u8>> {
        let mut bytes = self.decrypt(packed)?;
        if let Some(length) = length.map(|it| it.get() as usize) {
            let mut plain = Vec::new();
            plain.try_reserve_exact(length).ok()?;
            let count = zstd::zstd_safe::decompress(&mut plain, &bytes).ok()?;
            bytes = (count == length).then_some(plain)?;
        }
        (hash(&bytes) == *id).then_some(bytes)
    }

    fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = encrypted.split_first_chunk::<16>()?;
        self.cipher().decrypt(&Nonce::from(*nonce), rest).ok()
    }

    fn cipher(&self) -> Aes256CtrPoly1305Aes {
        let key = [
            &self.key.encrypt[..],
            &self.key.mac.k[..],
            &self.key.mac.r[..],
        ]
        .concat();
        Aes256CtrPoly1305Aes::new(&key.into_iter().collect::<Key>())
    }

    /// Whether a file was encrypted with this key.
    pub(crate) fn can_decrypt(&self, file: &[u8]) -> bool {
        self.decrypt(file).is_some()
    }

    /// restic's form of encrypted bytes: a random nonce, the ciphertext and its MAC.
    pub(crate) fn encrypt(&self, plain: &[u8]) -> Vec<u8> {
        let cipher = self.cipher();
        let mut nonce = [0_u8; 16];
        (SystemRandom::new().fill(&mut nonce)).expect("the kernel has random numbers");
        let mut bytes = Vec::with_capacity(plain.len() + 32);
        bytes.extend_from_slice(&nonce);
        bytes.extend_from_slice(plain);
        let mac = cipher
            .encrypt_in_place_detached(&Nonce::from(nonce), &[], &mut bytes[nonce.len()..])
            .expect("it fails only with associated data");
        bytes.extend(mac);
        bytes
    }

    /// Writes an index or a snapshot, and gives its id.
    pub(crate) fn write_json(&self, kind: FileKind, file: &impl Serialize) -> Result<Id, Error> {
        let bytes = self.encrypt(&serde_json::to_vec(file).expect("its keys are strings"));
        let id = hash(&bytes);
        self.backend.write(kind, &id, false, bytes.into())?;
        Ok(id)
    }

    /// Holds a changed snapshot back under its new id.
    pub(crate) fn hold_snapshot(&self, snapshot: &mut SnapshotFile) -> Result<(), Error> {
        snapshot.id = SnapshotId::default();
        snapshot.id = self.write_json(FileKind::Snapshot, &*snapshot)?.into();
        Ok(())
    }

    fn naming<T>(&self, outcome: Result<T, Error>, kind: &str, id: &Id) -> Result<T, Error> {
        outcome.map_err(|error| match error {
            Error::Damaged(_) => self.damaged(format_args!("{kind} file {id:?} cannot be read")),
            other => other,
        })
    }
}
