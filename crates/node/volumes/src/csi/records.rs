//! What drivers were asked to mount: a file for each pod and volume, in `csi/` of the agent's
//! directory. A record is enough to unmount, with no server and no pod.

use super::{Csi, blocking};
use parking_lot::Mutex;
use pontoon_csi::PodMount;
use pontoon_csi::notes::{PodVolume, unique_name};
use pontoon_files::{Durability, PUBLIC};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The furthest step that may have had an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Step {
    Granted,
    Stage,
    Publish,
}

/// How to tell later that a published volume is still there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Proof {
    pub(super) boot: String,
    pub(super) is_mount: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) owner: PodVolume,
    pub(super) driver: String,
    pub(super) place: PodMount,
    pub(super) is_attached: bool,
    pub(super) step: Step,
    /// Set while the pod can use the volume.
    pub(super) proof: Option<Proof>,
    pub(super) republishes: bool,
    /// The size that this node has seen to.
    pub(super) bytes: i64,
}

/// The records by their target paths.
pub(super) struct Records {
    directory: PathBuf,
    known: Mutex<BTreeMap<PathBuf, Record>>,
}

impl Record {
    pub(super) fn volume(&self) -> String {
        unique_name(&self.driver, &self.place.handle)
    }
}

impl Records {
    pub(super) async fn of(csi: &Csi) -> io::Result<&Self> {
        let directory = csi.config.directory.join("csi");
        csi.records
            .get_or_try_init(|| blocking(|| Self::read(directory)))
            .await
    }

    /// A damaged record is an error: without it, a mounted volume would count as free.
    fn read(directory: PathBuf) -> io::Result<Self> {
        let mut known = BTreeMap::new();
        for path in crate::files::entries(&directory)? {
            if path.extension().is_some_and(|it| it == "json") {
                let damaged =
                    |error| io::Error::other(format!("{} is damaged: {error}", path.display()));
                let record: Record = serde_json::from_slice(&fs::read(&path)?).map_err(damaged)?;
                known.insert(record.place.target.clone(), record);
            }
        }
        Ok(Self {
            directory,
            known: Mutex::new(known),
        })
    }

    pub(super) fn get(&self, target: &Path) -> Option<Record> {
        self.known.lock().get(target).cloned()
    }

    pub(super) fn select(&self, wanted: impl Fn(&Record) -> bool) -> Vec<Record> {
        self.known
            .lock()
            .values()
            .filter(|it| wanted(it))
            .cloned()
            .collect()
    }

    /// The other uses of a record's volume.
    pub(super) fn sharing(&self, own: &Record) -> Vec<Record> {
        self.select(|it| {
            it.driver == own.driver
                && it.place.handle == own.place.handle
                && it.place.target != own.place.target
        })
    }

    pub(super) async fn put(&self, record: &Record) -> io::Result<()> {
        let (path, json) = (self.file(record), serde_json::to_vec(record)?);
        let directory = self.directory.clone();
        blocking(move || {
            fs::create_dir_all(&directory)?;
            pontoon_files::replace(&path, &json, PUBLIC, Durability::Synced)
        })
        .await?;
        self.remember(record);
        Ok(())
    }

    /// Changes a record for this process only.
    pub(super) fn remember(&self, record: &Record) {
        self.known
            .lock()
            .insert(record.place.target.clone(), record.clone());
    }

    pub(super) async fn remove(&self, record: &Record) -> io::Result<()> {
        let path = self.file(record);
        blocking(move || super::paths::remove(&path)).await?;
        self.known.lock().remove(&record.place.target);
        Ok(())
    }

    fn file(&self, record: &Record) -> PathBuf {
        let digest = Sha256::digest(record.place.target.as_os_str().as_encoded_bytes());
        self.directory.join(format!("{}.json", hex::encode(digest)))
    }
}
