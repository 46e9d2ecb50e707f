//! Stores single blobs, for which `rustic_core` has no call. Packs and index files are as restic's
//! design document gives them for version 2 of a repository.

use crate::backend::hash;
use crate::limits::{INDEX_BLOBS_COUNT, PACK_BYTES};
use crate::session::{Indexed, Session};
use crate::{Error, FileKind};
use parking_lot::Mutex;
use rustic_core::repofile::BlobType;
use rustic_core::{DataId, Id, TreeId};
use serde::Serialize;
use std::collections::HashSet;
use std::sync::Arc;
use std::thread::JoinHandle;

/// It fills one pack while it uploads the one before. After an error it is of no use.
pub(super) struct Packer {
    session: Session,
    indexed: Arc<Indexed>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    added: HashSet<(BlobType, Id)>,
    added_bytes: u64,
    pack: Pack,
    upload: Option<JoinHandle<Result<PackEntry, Error>>>,
    /// The stored packs that no index file lists yet.
    index: Index,
}

#[derive(Default)]
struct Pack {
    bytes: Vec<u8>,
    header: Vec<u8>,
    blobs: Vec<BlobEntry>,
}

#[derive(Default, Serialize)]
struct Index {
    packs: Vec<PackEntry>,
}

#[derive(Serialize)]
struct PackEntry {
    id: Id,
    blobs: Vec<BlobEntry>,
    time: String,
}

#[derive(Serialize)]
struct BlobEntry {
    id: Id,
    #[serde(rename = "type")]
    kind: BlobType,
    offset: usize,
    length: u32,
    uncompressed_length: u32,
}

impl Packer {
    pub(super) fn new(session: &Session, indexed: &Arc<Indexed>) -> Self {
        Self {
            session: session.clone(),
            indexed: Arc::clone(indexed),
            state: Mutex::default(),
        }
    }

    /// Adds a blob. It asks for the contents only if the repository lacks their digest.
    pub(super) fn add<B: AsRef<[u8]>>(
        &self,
        kind: BlobType,
        digest: [u8; 32],
        contents: impl FnOnce() -> B,
    ) -> Result<Id, Error> {
        let id = Id::new(digest);
        let is_stored = match kind {
            BlobType::Data => self.indexed.get_index_entry(&DataId::from(id)).is_ok(),
            BlobType::Tree => self.indexed.get_index_entry(&TreeId::from(id)).is_ok(),
        };
        if is_stored || !self.state.lock().added.insert((kind, id)) {
            return Ok(id);
        }
        let level = self.indexed.config().compression.unwrap_or(0);
        let contents = contents();
        let bytes = contents.as_ref();
        let compressed = zstd::bulk::compress(bytes, level).map_err(unpackable)?;
        let encrypted = self.session.encrypt(&compressed);
        let mut state = self.state.lock();
        // A node can read packs of trees, so these hold no data.
        if state.pack.blobs.first().is_some_and(|it| it.kind != kind)
            || state.pack.bytes.len() as u64 >= PACK_BYTES
            || state.pack.blobs.len() >= INDEX_BLOBS_COUNT
        {
            state.begin_upload(&self.session)?;
        }
        state.added_bytes += encrypted.len() as u64;
        state.pack.add(kind, digest, &encrypted, bytes.len())?;
        Ok(id)
    }

    /// Stores and indexes the rest, and gives the bytes that all blobs have added.
    pub(super) fn finish(&self) -> Result<u64, Error> {
        let mut state = self.state.lock();
        state.begin_upload(&self.session)?;
        state.end_upload(&self.session, 1)?;
        Ok(state.added_bytes)
    }
}

impl State {
    fn begin_upload(&mut self, session: &Session) -> Result<(), Error> {
        self.end_upload(session, INDEX_BLOBS_COUNT)?;
        let (pack, session) = (std::mem::take(&mut self.pack), session.clone());
        if !pack.blobs.is_empty() {
            let upload = std::thread::Builder::new().spawn(move || pack.store(&session));
            self.upload = Some(upload.map_err(unpackable)?);
        }
        Ok(())
    }

    /// Waits for the upload, and writes an index file if that would list at least so many blobs.
    fn end_upload(&mut self, session: &Session, blobs: usize) -> Result<(), Error> {
        if let Some(upload) = self.upload.take() {
            let stored = upload
                .join()
                .map_err(|_| unpackable("a thread has crashed"))?;
            self.index.packs.push(stored?);
        }
        let unlisted: usize = self.index.packs.iter().map(|it| it.blobs.len()).sum();
        if unlisted >= blobs {
            session.write_json(FileKind::Index, &std::mem::take(&mut self.index))?;
        }
        Ok(())
    }
}

impl Drop for State {
    /// No write outlives a backup that has failed.
    fn drop(&mut self) {
        if let Some(upload) = self.upload.take() {
            let _ = upload.join();
        }
    }
}

impl Pack {
    fn add(
        &mut self,
        kind: BlobType,
        digest: [u8; 32],
        encrypted: &[u8],
        length: usize,
    ) -> Result<(), Error> {
        let blob = BlobEntry {
            id: Id::new(digest),
            kind,
            offset: self.bytes.len(),
            length: u32::try_from(encrypted.len()).map_err(unpackable)?,
            uncompressed_length: u32::try_from(length).map_err(unpackable)?,
        };
        // The types of compressed blobs.
        self.header.push(match kind {
            BlobType::Data => 2,
            BlobType::Tree => 3,
        });
        self.header.extend(blob.length.to_le_bytes());
        self.header.extend(blob.uncompressed_length.to_le_bytes());
        self.header.extend(digest);
        self.bytes.extend_from_slice(encrypted);
        self.blobs.push(blob);
        Ok(())
    }

    fn store(mut self, session: &Session) -> Result<PackEntry, Error> {
        let header = session.encrypt(&self.header);
        self.bytes.extend_from_slice(&header);
        self.bytes.extend((header.len() as u32).to_le_bytes());
        let (id, is_tree) = (hash(&self.bytes), self.blobs[0].kind == BlobType::Tree);
        (session.backend).write(FileKind::Pack, &id, is_tree, self.bytes.into())?;
        Ok(PackEntry {
            id,
            blobs: self.blobs,
            time: jiff::Timestamp::now().to_string(),
        })
    }
}

pub(super) fn unpackable(error: impl std::fmt::Display) -> Error {
    Error::Files(format!("a part of the backup cannot be packed: {error}"))
}
