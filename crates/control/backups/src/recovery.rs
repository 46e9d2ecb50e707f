//! The restore of a whole cluster from a target: the archive, and the writes that make the new
//! cluster get its volumes back. Everything here blocks, and nothing writes to the target.

use crate::catalog::{self, ARCHIVE, Catalog, OBJECTS};
use crate::error::readable;
use crate::limits::RECORDS_PER_WRITE;
use crate::records::{self, ONLY, Purpose, Restore, Series, Setting, Stage};
use crate::{Error, claims, target};
use bytes::Bytes;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use pontoon_api::Resource as _;
use pontoon_objects::summaries::PodSummary;
use pontoon_repository::{Repository, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{Object, Stored, Transaction, View, Write, encode};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::json;
use std::io::Read as _;

/// One backup of a target, read and checked.
pub struct Recovery {
    target: Target,
    passphrase: String,
    catalog: Catalog,
    summary: wire::BackupSummary,
    archive: Bytes,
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
        let target = target::parse(location, s3)?;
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
        let volumes = series
            .iter()
            .filter_map(|it| catalog::volume(&it.key.name, &Series::read(it)?, &id));
        Ok(Self {
            target,
            passphrase: passphrase.to_owned(),
            summary: catalog::summary(&id, &backup, &backup.cluster),
            volumes: volumes.collect(),
            catalog,
            archive: archive.into(),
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

    /// Its objects, in the format of `pontoon cluster backup`.
    #[must_use]
    pub fn archive(&self) -> Bytes {
        self.archive.clone()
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
        for claim in view.list(PersistentVolumeClaim::RESOURCE, None) {
            let path = claim.key.path();
            let restore = restore_of(view, claim);
            writes.extend(restore.map(|it| Write::Put(Restore::key(&path), it.encoded(&path))));
        }
        let mut pods = Vec::new();
        if forgets_nodes {
            writes.extend(
                view.of::<Node>()
                    .list(None)
                    .map(|it| Write::Delete(it.key().clone())),
            );
            pods.extend(view.of::<Pod>().list(None).filter_map(release));
        }
        let removals = target::removals(view);
        let batches = [&removals, &writes]
            .into_iter()
            .flat_map(|it| it.chunks(RECORDS_PER_WRITE));
        // A pod may be as large as any object.
        let batches = batches.chain(pods.chunks(4));
        let transaction = |writes: &[Write]| Transaction {
            writes: writes.to_vec(),
            ..Transaction::default()
        };
        batches.map(transaction).collect()
    }
}

/// The node gets a job for the claim's own volume. That does nothing where the volume still is.
fn restore_of(view: &View, claim: &Object) -> Option<Restore> {
    let path = claim.key.path();
    let Some(subject) = claims::subject(view, claim) else {
        // The claim was being restored, and what its node had filled may be lost.
        let pending =
            records::get::<Restore>(view, &path).filter(|it| it.stage != Stage::GivenUp)?;
        return Some(Restore {
            purpose: Purpose::Create,
            stage: Stage::Open,
            wished_node: String::new(),
            ..pending
        });
    };
    let place = subject.place.ok()?;
    let volume = claims::volume_named(view, &place.volume)?;
    let source = claims::source(&path, &records::get(view, &path)?, &subject.uid, &volume)?;
    let restore = Restore::new(Purpose::Recover, source, &place.node, place.volume);
    Some(Restore {
        claim_uid: subject.uid,
        node: Some(place.node),
        ..restore
    })
}

/// Takes a pod off its lost node. Its controller makes another, or else it is placed again.
fn release(pod: Stored<'_, Pod>) -> Option<Write> {
    pod.meta().node.as_ref()?;
    if readable(pod.summary::<PodSummary>())?.is_terminal() {
        return None;
    }
    if pod.controller().is_some() || pod.meta().deleting {
        return Some(Write::Delete(pod.key().clone()));
    }
    let mut value = readable(pod.object().value())?;
    value["spec"].as_object_mut()?.remove("nodeName");
    value["metadata"].as_object_mut()?.remove("resourceVersion");
    value["status"] = json!({"phase": "Pending", "qosClass": value["status"]["qosClass"]});
    Some(Write::Put(pod.key().clone(), encode(&value).ok()?))
}
