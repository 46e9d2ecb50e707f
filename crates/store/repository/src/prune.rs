//! Frees the room of data that no snapshot needs.

mod lock;

use crate::backend::hex;
use crate::backup::archiver::{Archiver, Data, Item};
use crate::check::verify;
use crate::limits::{MARKED_PACK_HOURS, UNUSED_PERCENT};
use crate::{Error, FileKind, NewSnapshot, Progress, Repository, StoreError};
use jiff::{Span, Timestamp};
use rustic_core::repofile::{Metadata, Node, NodeType};
use rustic_core::{LimitOption, PruneOptions};
use std::path::Path;

const EMPTY_DIRECTORY: &[u8] = b"{\"nodes\":[]}\n";

impl Repository {
    /// Marks the packs that no snapshot needs, and deletes those that were marked a day ago. A cut
    /// at any point does no harm.
    ///
    /// Only one prune may run on a repository. A backup that runs meanwhile loses nothing. But if it
    /// ends in the same second, its snapshot can be unreadable until the next prune.
    ///
    /// # Errors
    /// A repository that is [`Error::Damaged`] stays as it is. So does one that allows no deletion.
    pub fn prune(&self, progress: &Progress) -> Result<(), Error> {
        self.prune_marked_before(Span::new().hours(MARKED_PACK_HOURS), progress)
    }

    /// A prune that deletes all packs which are marked. No backup may run meanwhile, and a restore
    /// that began before the packs were marked can fail.
    ///
    /// # Errors
    /// As [`Self::prune`].
    pub fn delete_marked(&self, progress: &Progress) -> Result<(), Error> {
        self.prune_marked_before(Span::new(), progress)
    }

    fn prune_marked_before(&self, age: Span, progress: &Progress) -> Result<(), Error> {
        let options = PruneOptions::default()
            .keep_delete(age)
            .max_unused(LimitOption::Percentage(UNUSED_PERCENT))
            .max_repack(LimitOption::Unlimited);
        let this = lock::prunable(self)?;
        match this.prune_with(&options, progress) {
            // Rewriting packs needs room.
            Err(Error::Store(StoreError::Full(_))) => {
                this.prune_with(&options.max_repack(LimitOption::Percentage(0)), progress)
            }
            outcome => outcome,
        }
    }

    fn prune_with(&self, options: &PruneOptions, progress: &Progress) -> Result<(), Error> {
        let session = self.session(progress);
        session.backend.hold_index();
        session.backend.load_index()?;
        let open = session.open()?;
        let plan = session.call(|| open.prune_plan(options))?;
        session.call(|| open.prune(options, plan))?;
        let (snapshots, damaged) = session.snapshots()?;
        damaged.into_iter().try_for_each(Err)?;
        let mut archiver = Archiver::new(session.clone(), None)?;
        match verify(&session, &archiver.indexed, &snapshots) {
            Err(Error::Damaged(_)) => {
                add_twins(&mut archiver)?;
                verify(&session, &archiver.indexed, &snapshots)?
            }
            used => used?,
        };
        session.backend.commit()
    }
}

/// Gives each index file a new name. The removals that a deposed leader's prune still has in flight
/// then find nothing, whatever later backups rely on.
///
/// # Errors
/// See [`Error`].
pub fn rename_index(repository: &Repository, progress: &Progress) -> Result<(), Error> {
    let session = repository.session(progress);
    session.backend.hold_index();
    let (open, files) = (session.open()?, session.backend.load_index()?);
    for id in &files {
        session.write_json(FileKind::Index, &session.index_file(&open, *id)?)?;
    }
    session.backend.commit()?;
    for id in &files {
        repository.store.remove(FileKind::Index, &hex(id))?;
    }
    Ok(())
}

/// `rustic_core` takes a file and a directory with the same bytes for duplicates, and drops one of
/// them. This adds it again for the one pair that occurs by chance.
fn add_twins(archiver: &mut Archiver) -> Result<(), Error> {
    let item = |name: &str, kind| {
        Ok(Item {
            path: Path::new("/").join(name),
            node: Node::new_node(name.as_ref(), kind, Metadata::default()),
            contents: Some(Data::Stream(Box::new(EMPTY_DIRECTORY))),
        })
    };
    let items = [item("a", NodeType::Dir), item("b", NodeType::File)];
    let draft = NewSnapshot::new(Timestamp::UNIX_EPOCH, "", Vec::new());
    (archiver.pass(Path::new("/"), &draft, Box::new(items.into_iter()))).map(drop)
}
