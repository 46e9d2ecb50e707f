//! The restore of a whole cluster from a target: the archive, and the writes that make the new
//! cluster get its volumes back. Everything here blocks, and nothing writes to the target.

mod copies;
mod deletions;

use crate::catalog::{self, ARCHIVE, Catalog, OBJECTS};
use crate::images::release;
use crate::records::{self, ONLY, Purpose, Restore, Series, Setting, Stage};
use crate::restore::copies::{Choice, of_cluster};
use crate::{Error, claims, target};
use bytes::Bytes;
use futures::FutureExt as _;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::Resource as _;
use pontoon_objects::internal::{restored, trial};
use pontoon_repository::{Repository, Target};
use pontoon_state::encoding::without_revision;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, Replica as _, Solo, Transaction, View, Write};
use pontoon_volume_control::internal::operations::volume_key;
use pontoon_wire::internal::compat::transcode;
use pontoon_wire::internal::pontoon::v1::S3Credentials;
use pontoon_wire::pontoon::v1 as wire;
use std::io::Read as _;

const SAME_MESSAGE: &str = "the released form of a message has a subset of its fields";

/// One backup of a target, read and checked.
pub struct Recovery {
    target: Target,
    passphrase: String,
    catalog: Catalog,
    summary: wire::BackupSummary,
    archive: Bytes,
    corrections: Vec<Write>,
    volumes: Vec<wire::VolumeBackup>,
}

impl std::fmt::Debug for Recovery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recovery")
            .field("backup", &self.summary.id)
            .finish_non_exhaustive()
    }
}

impl Recovery {
    /// Reads the backup with this id, or the last one until this time, or else the newest.
    ///
    /// # Errors
    /// When the target cannot be read, the passphrase is wrong, or the backup is missing or damaged.
    pub fn read(
        location: &str,
        s3: Option<wire::S3Credentials>,
        passphrase: &str,
        backup: &str,
    ) -> Result<Self, Error> {
        let s3 = s3.map(|it| transcode(&it).expect(SAME_MESSAGE));
        Self::fetch(location, s3, passphrase, backup, None)
    }

    /// As [`Self::read`], with all settings of S3. With `on_wait` it waits while the target fails.
    #[doc(hidden)]
    pub fn fetch(
        location: &str,
        s3: Option<S3Credentials>,
        passphrase: &str,
        backup: &str,
        on_wait: Option<fn(&pontoon_repository::StoreError)>,
    ) -> Result<Self, Error> {
        let target = target::for_recovery(location, s3, on_wait)?;
        let repository = Repository::open(target.store(OBJECTS)?, passphrase)?;
        let catalog = Catalog::read(&repository, &catalog::snapshots(&repository)?)?;
        let (id, backup) = catalog::choose(catalog.backups.clone().into_iter().collect(), backup)?;
        let mut archive = Vec::new();
        let file = repository.read_file(&backup.snapshot, ARCHIVE);
        let read = file
            .map_err(|it| catalog::unreadable(&id, it))?
            .read_to_end(&mut archive);
        read.map_err(|it| catalog::unreadable(&id, it))?;
        let series = catalog::objects_in(&archive[..], &id, |it| it.resource == Series::RESOURCE)?;
        let (mut volumes, mut corrections) = (Vec::new(), Vec::new());
        for (key, mut series) in series
            .iter()
            .filter_map(|it| Some((&it.key, Series::read(it)?)))
        {
            if catalog::drop_removed_copies(&target, &key.name, &mut series)? {
                corrections.push(Write::Put(key.clone(), series.encoded(&key.name)));
            }
            volumes.extend(catalog::volume(&key.name, &series, &id));
        }
        Ok(Self {
            target,
            passphrase: passphrase.to_owned(),
            summary: transcode(&catalog::summary(&id, &backup, &backup.cluster))
                .expect(SAME_MESSAGE),
            volumes: volumes
                .into_iter()
                .map(|it| transcode(&it).expect(SAME_MESSAGE))
                .collect(),
            catalog,
            archive: archive.into(),
            corrections,
        })
    }

    /// The backup.
    #[must_use]
    pub const fn summary(&self) -> &wire::BackupSummary {
        &self.summary
    }

    /// What it has of each claim.
    #[must_use]
    pub fn volumes(&self) -> &[wire::VolumeBackup] {
        &self.volumes
    }

    /// Its objects, in the format of `pontoon backup save`.
    #[must_use]
    pub fn archive(&self) -> Bytes {
        self.archive.clone()
    }

    /// What to commit before the copies are chosen: it drops those that the target lacks.
    #[doc(hidden)]
    #[must_use]
    pub fn corrections(&self) -> Vec<Transaction> {
        restored::batches(self.corrections.clone())
    }

    /// What to commit, in this order, to a store with the objects of the archive. The setting keeps
    /// the former cluster's id, so the new one only reads the target.
    #[must_use]
    pub fn transactions(&self, view: &View, forgets_nodes: bool) -> Vec<Transaction> {
        let mut writes = self.catalog.puts();
        if let Some(mut setting) = records::get::<Setting>(view, ONLY) {
            (setting.target, setting.passphrase) = (self.target.clone(), self.passphrase.clone());
            writes.push(Write::Put(Setting::key(ONLY), setting.encoded(ONLY)));
        }
        let chosen = of_cluster(view, &self.summary.id);
        for claim in view.list(PersistentVolumeClaim::RESOURCE, None) {
            let path = claim.key.path();
            writes.extend(deletions::cancel(view, claim));
            let restore = restore_of(view, claim, chosen.get(&path));
            // It takes the record of a move, whose copy nobody will finish.
            let moving = records::get::<Restore>(view, &path)
                .filter(|it| restore.is_some() && it.purpose == Purpose::Move && !it.is_over());
            writes.extend(
                moving
                    .and_then(|it| view.get(&volume_key(&it.volume)))
                    .map(|it| Write::Delete(it.key.clone())),
            );
            writes.extend(restore.map(|it| Write::Put(Restore::key(&path), it.encoded(&path))));
        }
        writes.extend(release::of_cluster(view).iter().map(|it| it.put(view)));
        if forgets_nodes {
            writes.extend(restored::forget_nodes(view));
        }
        // A transaction must not write one key twice.
        let parts = [target::removals(view), writes];
        parts.into_iter().flat_map(restored::batches).collect()
    }

    /// A sentence for each PVC that gets no crash-consistent copy from this backup, and for each
    /// image without a copy. `view` is the one that [`Recovery::transactions`] takes.
    #[doc(hidden)]
    #[must_use]
    pub fn warnings(&self, view: &View) -> Vec<String> {
        let claims = view.list(PersistentVolumeClaim::RESOURCE, None);
        let chosen = of_cluster(view, &self.summary.id);
        let warnings = claims.filter_map(|claim| {
            let path = claims::subject(view, claim)?.path;
            let flaw = copies::flaw(view, &path, chosen.get(&path), &self.summary.id)?;
            Some(format!("PVC {path} {flaw}."))
        });
        let images = release::of_cluster(view).into_iter();
        let images =
            images.filter_map(|it| it.warning(|path| self.catalog.series.get(path).cloned()));
        let paths = crate::restore::host_paths::advice::of_cluster(view, &self.summary.id);
        let deleted = view
            .list(PersistentVolumeClaim::RESOURCE, None)
            .filter_map(|claim| deletions::warning(view, claim, &self.summary.id));
        warnings.chain(deleted).chain(images).chain(paths).collect()
    }

    /// The [`Recovery::warnings`] that a restore would give. It loads the objects into memory.
    ///
    /// # Errors
    /// When the archive is damaged.
    #[doc(hidden)]
    pub fn preview_warnings(&self) -> Result<Vec<String>, Error> {
        let (id, store, mut writes) = (&self.summary.id, Solo::new(), Vec::new());
        for object in catalog::objects_in(&self.archive[..], id, |_| true)? {
            let encoded = without_revision(&object.json, object.revision).ok_or_else(|| {
                catalog::unreadable(id, format!("{} has a wrong revision", object.key))
            })?;
            writes.push(Write::Put(object.key, encoded));
        }
        for transaction in restored::batches(writes)
            .into_iter()
            .chain(self.corrections())
        {
            let outcome = store.propose(transaction).now_or_never();
            outcome
                .expect("a store in memory does not wait")
                .map_err(|it| catalog::unreadable(id, it))?
                .committed()
                .map_err(|it| catalog::unreadable(id, it))?;
        }
        Ok(self.warnings(&store.view()))
    }
}

/// A trial writes to no target: the original's can have many names.
pub(crate) fn refuse_in_trial(view: &View) -> Result<(), Error> {
    if !trial::is_trial(view) {
        return Ok(());
    }
    Err(Error::Refused(
        "this cluster is a trial restore, and only reads the backup target. For a real cluster, \
         stop the original's servers and restore again without --trial"
            .into(),
    ))
}

/// The node gets a job for the claim's own volume. That does nothing where the volume still is.
fn restore_of(view: &View, claim: &Object, choice: Option<&Choice>) -> Option<Restore> {
    let path = claim.key.path();
    let Some(subject) = claims::subject(view, claim) else {
        // The claim was being restored, and what its node had filled may be lost.
        let pending = records::restore(view, &path).filter(|it| it.stage != Stage::GivenUp)?;
        return Some(Restore {
            purpose: Purpose::Create,
            stage: Stage::Open,
            wished_node: String::new(),
            ..pending
        });
    };
    let place = subject.place.ok()?;
    let volume = claims::volume_named(view, &place.volume)?;
    let source = choice?.source(&path, &volume);
    let restore = crate::restore::new_restore(Purpose::Recover, source, &place.node, place.volume);
    Some(Restore {
        claim_uid: subject.uid,
        node: Some(place.node),
        ..restore
    })
}
