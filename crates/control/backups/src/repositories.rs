//! The port from a server to the repositories of a target, and its adapter to restic's format.
//! The simulation has a target of its own.
//!
//! The adapter waits for a target that fails, until the future of the call is dropped.

use crate::context::blocking;
use crate::{Error, catalog};
use pontoon_leader::internal::async_trait;
use pontoon_repository::internal::{
    Access, Patience, empty_repository, ensure_access, patient, rename_index, verify_snapshot,
    with_store,
};
use pontoon_repository::{self as restic, NewSnapshot, Progress, Target};
use pontoon_state::Object;
use std::io::Read;

/// What backups read of a [`restic::Snapshot`], which only its own crate can make.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// Its name in the repository.
    pub id: String,
    /// In seconds since 1970.
    pub time: i64,
    /// Each as `NAME=VALUE`.
    pub tags: Vec<String>,
    /// The size of its files.
    pub bytes: u64,
    /// What it added to the repository.
    pub added_bytes: u64,
}

/// Chooses objects by their resource, namespace and name.
pub type Wanted = Box<dyn Fn([&str; 3]) -> bool + Send>;

/// The repositories of targets, by name.
#[async_trait]
pub trait Repositories: Send + Sync {
    /// Opens one with its master key.
    async fn open(&self, at: &Target, name: &str, key: &str) -> Result<Box<dyn Repository>, Error>;
    /// Makes one unless it exists, and gives its master key.
    async fn create(&self, at: &Target, name: &str, passphrase: &str) -> Result<String, Error>;
    /// Sees that the passphrase opens one, and gives the proof. The default suits a target without
    /// key files.
    async fn ensure_access(
        &self,
        _at: &Target,
        _name: &str,
        access: Access,
    ) -> Result<String, Error> {
        Ok(access.proof)
    }
    /// Removes all snapshots and data of one. It keeps its key.
    async fn empty(&self, at: &Target, name: &str) -> Result<(), Error>;
}

/// The methods of [`restic::Repository`] that a server calls.
#[async_trait]
pub trait Repository: Send + Sync {
    /// All snapshots, the oldest first.
    async fn list(&self) -> Result<Vec<Snapshot>, Error>;
    /// One snapshot.
    async fn get(&self, id: String) -> Result<Snapshot, Error>;
    /// Sees that all files of a snapshot are there, and reads so many bytes of them. Gives the least
    /// that they take of a disk. The default suits a target that keeps a snapshot in one piece.
    async fn verify(&self, id: String, _bytes: u64) -> Result<u64, Error> {
        Ok(self.get(id).await?.bytes)
    }
    /// The wanted objects of the archive of a backup, which is in this snapshot.
    async fn objects(
        &self,
        backup: String,
        snapshot: String,
        wants: Wanted,
    ) -> Result<Vec<Object>, Error>;
    /// Stores an archive of the cluster's objects.
    async fn add(&self, file: Box<dyn Read + Send>, new: NewSnapshot) -> Result<Snapshot, Error>;
    /// Removes those of the snapshots that exist.
    async fn remove(&self, ids: Vec<String>) -> Result<(), Error>;
    /// Looks for damage, and reads this share of the data.
    async fn check(&self, percent: u8) -> Result<(), Error>;
    /// Marks the data that no snapshot needs, and deletes what was marked a day ago.
    async fn prune(&self) -> Result<(), Error>;
    /// Deletes all marked data.
    async fn delete_marked(&self) -> Result<(), Error>;
    /// Puts the index, if there is one, out of the reach of a prune that was cut off.
    async fn rename_index(&self) -> Result<(), Error> {
        Ok(())
    }
}

pub(crate) struct Restic;

struct Opened {
    repository: restic::Repository,
    target: Target,
    name: String,
}

impl From<restic::Snapshot> for Snapshot {
    fn from(it: restic::Snapshot) -> Self {
        Self {
            id: it.id,
            time: it.time.as_second(),
            tags: it.tags,
            bytes: it.bytes,
            added_bytes: it.added_bytes,
        }
    }
}

/// Runs work on the repository `name`, on a thread that waits while the target fails.
async fn patiently<T: Send + 'static>(
    at: &Target,
    name: &str,
    work: impl FnOnce(&Target, &str, &Progress) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (at, name) = (at.clone(), name.to_owned());
    let done = blocking(move |progress| {
        let patience = Patience {
            progress: progress.clone(),
            on_wait: |error| tracing::warn!(%error, "the server waits for the backup target"),
        };
        work(&patient(&at, patience), &name, progress)
    });
    done.await
}

#[async_trait]
impl Repositories for Restic {
    async fn open(&self, at: &Target, name: &str, key: &str) -> Result<Box<dyn Repository>, Error> {
        let key = key.to_owned();
        let opened = patiently(at, name, move |at, name, _| catalog::open(at, name, &key));
        Ok(Box::new(Opened {
            repository: opened.await?,
            target: at.clone(),
            name: name.to_owned(),
        }))
    }

    async fn create(&self, at: &Target, name: &str, passphrase: &str) -> Result<String, Error> {
        let passphrase = passphrase.to_owned();
        let key = patiently(at, name, move |at, name, _| {
            let made = restic::Repository::open_or_create(at.store(name)?, &passphrase)?;
            Ok(catalog::master_key(&made))
        });
        key.await
    }

    async fn ensure_access(
        &self,
        at: &Target,
        name: &str,
        access: Access,
    ) -> Result<String, Error> {
        patiently(at, name, move |at, name, _| {
            Ok(ensure_access(&at.store(name)?, &access)?)
        })
        .await
    }

    async fn empty(&self, at: &Target, name: &str) -> Result<(), Error> {
        patiently(at, name, |at, name, _| Ok(empty_repository(at, name)?)).await
    }
}

impl Opened {
    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&restic::Repository, &Progress) -> Result<T, restic::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let repository = self.repository.clone();
        // The store that opened it was cancelled when that call ended.
        let done = patiently(&self.target, &self.name, move |at, name, progress| {
            Ok(work(&with_store(&repository, at.store(name)?), progress)?)
        });
        done.await
    }
}

#[async_trait]
impl Repository for Opened {
    async fn list(&self) -> Result<Vec<Snapshot>, Error> {
        self.call(|it, _| catalog::snapshots(it)).await
    }

    async fn get(&self, id: String) -> Result<Snapshot, Error> {
        Ok(self.call(move |it, _| it.snapshot(&id)).await?.into())
    }

    async fn verify(&self, id: String, bytes: u64) -> Result<u64, Error> {
        self.call(move |it, progress| verify_snapshot(it, &id, bytes, progress))
            .await
    }

    async fn objects(
        &self,
        id: String,
        snapshot: String,
        wants: Wanted,
    ) -> Result<Vec<Object>, Error> {
        let read = self.call(move |it, _| {
            let wants =
                |it: &pontoon_archive::Object| wants([&it.resource, &it.namespace, &it.name]);
            Ok(catalog::read_objects(it, (&id, &snapshot), wants))
        });
        read.await?
    }

    async fn add(&self, file: Box<dyn Read + Send>, new: NewSnapshot) -> Result<Snapshot, Error> {
        let added = self
            .call(move |it, progress| it.back_up_stream(catalog::ARCHIVE, file, &new, progress));
        Ok(added.await?.into())
    }

    async fn remove(&self, ids: Vec<String>) -> Result<(), Error> {
        self.call(move |it, _| it.remove_snapshots(&ids)).await
    }

    async fn check(&self, percent: u8) -> Result<(), Error> {
        self.call(move |it, progress| it.check(percent, progress))
            .await
    }

    async fn prune(&self) -> Result<(), Error> {
        self.call(restic::Repository::prune).await
    }

    async fn delete_marked(&self) -> Result<(), Error> {
        self.call(restic::Repository::delete_marked).await
    }

    async fn rename_index(&self) -> Result<(), Error> {
        self.call(rename_index).await
    }
}
