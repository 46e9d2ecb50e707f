//! Finds out whether snapshots can be restored.

use crate::backend::hash;
use crate::node::holes::FileSize;
use crate::session::{Indexed, Session};
use crate::{Error, FileKind, Progress, Repository};
use rustic_core::repofile::{IndexPack, Node, SnapshotFile};
use rustic_core::{Id, PackedId};
use std::collections::{BTreeMap, BTreeSet};

impl Repository {
    /// Checks that everything is there that the snapshots need, and reads a random share of their
    /// packs: at least one, unless `data_percent` is zero.
    ///
    /// # Errors
    /// [`Error::Damaged`] names the first damage.
    pub fn check(&self, data_percent: u8, progress: &Progress) -> Result<(), Error> {
        let session = self.session(progress);
        let (snapshots, damaged) = session.snapshots()?;
        damaged.into_iter().try_for_each(Err)?;
        let indexed = session.indexed()?;
        let mut used = verify(&session, &indexed, &snapshots)?;
        let (open, mut packs) = (session.open()?, Vec::new());
        for id in session.backend.load_index()? {
            for pack in session.index_file(&open, id)?.packs {
                match used.remove(&*pack.id) {
                    Some(size) if size == u64::from(pack.pack_size()) => packs.push(pack),
                    Some(_) => {
                        let text = format!("pack {:?} has the wrong size", *pack.id);
                        return Err(session.damaged(text));
                    }
                    None => {}
                }
            }
        }
        packs.sort_by_cached_key(|_| Id::random());
        packs.truncate((packs.len() * usize::from(data_percent)).div_ceil(100));
        progress.set_total(packs.iter().map(|it| u64::from(it.pack_size())).sum());
        packs
            .iter()
            .try_for_each(|pack| read(&session, &indexed, pack))
    }
}

fn read(session: &Session, indexed: &Indexed, pack: &IndexPack) -> Result<(), Error> {
    let window = session.backend.window(*pack.id, None)?;
    if hash(&window.bytes) != *pack.id {
        return Err(session.damaged(format_args!("pack {:?} has other contents", *pack.id)));
    }
    for blob in &pack.blobs {
        session.blob(indexed, blob.tpe, &blob.id)?;
    }
    session.backend.progress.add(window.bytes.len() as u64);
    Ok(())
}

/// Sees that each blob of the snapshots is in the index, and in a pack that the store has. It reads
/// no pack of data. Gives the sizes of the packs that are in use.
pub(crate) fn verify(
    session: &Session,
    indexed: &Indexed,
    snapshots: &[SnapshotFile],
) -> Result<BTreeMap<Id, u64>, Error> {
    verify_each(session, indexed, snapshots, |_, _| Ok(()))
}

/// Like [`verify`], and shows each node to `visit`. Equal directories are visited once.
pub(crate) fn verify_each(
    session: &Session,
    indexed: &Indexed,
    snapshots: &[SnapshotFile],
    mut visit: impl FnMut(&Node, FileSize) -> Result<(), Error>,
) -> Result<BTreeMap<Id, u64>, Error> {
    let mut packs = Packs {
        session,
        indexed,
        stored: session.backend.list_stored(FileKind::Pack)?,
        used: BTreeMap::new(),
    };
    let mut seen = BTreeSet::new();
    for snapshot in snapshots {
        let mut waiting = vec![snapshot.tree];
        while let Some(tree) = waiting.pop() {
            if !seen.insert(tree) {
                continue;
            }
            packs.need(&tree, "a directory")?;
            for node in session.call(|| indexed.get_tree(&tree))? {
                waiting.extend(node.subtree);
                visit(
                    &node,
                    FileSize::of(&node, |blob| packs.need(blob, &node.name))?,
                )?;
            }
        }
    }
    Ok(packs.used)
}

struct Packs<'a> {
    session: &'a Session,
    indexed: &'a Indexed,
    stored: BTreeMap<Id, u64>,
    used: BTreeMap<Id, u64>,
}

impl Packs<'_> {
    /// Gives the length of the blob's contents.
    fn need(&mut self, blob: &impl PackedId, of: &str) -> Result<u64, Error> {
        let damaged = |text| self.session.damaged(text);
        let entry = self
            .indexed
            .get_index_entry(blob)
            .map_err(|_| damaged(format!("the index lacks a part of {of}")))?;
        let pack = *entry.pack;
        let end = u64::from(entry.location.offset) + u64::from(entry.location.length);
        match self.stored.get(&pack) {
            Some(size) if *size > end => self.used.insert(pack, *size),
            Some(_) => return Err(damaged(format!("pack {pack:?} is too short"))),
            None => return Err(damaged(format!("pack {pack:?} is missing"))),
        };
        self.session.call(|| Ok(u64::from(entry.data_length())))
    }
}
