//! A backup target in memory. A call takes time, and may fail before or after its effect. It has
//! snapshots and no packs: the tests of `repository` cover those.

use super::facts::Table;
use super::{Flaw, SharedSite, Site, TICK, travel};
use async_trait::async_trait;
use pontoon_backups::Error;
use pontoon_backups::internal::{Repositories, Repository, Snapshot, Wanted};
use pontoon_repository::Error::{NoRepository, NoSnapshot, WrongPassphrase};
use pontoon_repository::{NewSnapshot, StoreError, Target};
use pontoon_state::{Key, Meta, Object};
use std::collections::BTreeMap;
use std::io::Read;

/// Longer than an election.
const SLOW_CHECK_TICKS: u32 = 50;

/// One repository.
#[derive(Debug)]
pub struct Contents {
    key: String,
    /// The oldest first. One of the objects has the series that the cluster knew.
    snapshots: Vec<(Snapshot, Table)>,
}

#[derive(Clone)]
pub struct SimTarget(pub SharedSite);

struct Opened {
    target: SimTarget,
    name: String,
    key: String,
}

pub fn first_repositories() -> BTreeMap<String, Contents> {
    let (key, snapshots) = ("first".into(), Vec::new());
    [("cluster".into(), Contents { key, snapshots })].into()
}

impl Site {
    /// What a snapshot holds, if the target has it.
    pub fn snapshot(&self, repository: &str, id: &str) -> Option<&Table> {
        let mut all = self.repositories.get(repository)?.snapshots.iter();
        all.find(|it| it.0.id == id).map(|it| &it.1)
    }

    /// Gives a snapshot its id, and stores it.
    pub fn add(
        &mut self,
        (name, key): (&str, &str),
        mut new: Snapshot,
        series: Table,
    ) -> Result<Snapshot, Error> {
        new.id = format!("{:x}", self.chance.number());
        self.open(name, key)?.push((new.clone(), series));
        self.trace.event(&format!("{name} gets {new:?}"));
        Ok(new)
    }

    fn open(&mut self, name: &str, key: &str) -> Result<&mut Vec<(Snapshot, Table)>, Error> {
        match self.repositories.get_mut(name) {
            Some(it) if it.key == key => Ok(&mut it.snapshots),
            Some(_) => Err(WrongPassphrase(format!("{name} has another key")).into()),
            None => Err(NoRepository(format!("{name} does not exist")).into()),
        }
    }
}

impl SimTarget {
    async fn call<T>(
        &self,
        millis: u64,
        effect: impl FnOnce(&mut Site) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let succeeds = travel(&self.0, millis).await;
        let mut site = self.0.lock();
        site.is_changed = true;
        let done = (succeeds || site.chance.percent(50)).then(|| effect(&mut site));
        let lost = || StoreError::Unavailable("the target does not answer".into());
        done.filter(|_| succeeds).ok_or_else(lost)?
    }
}

#[async_trait]
impl Repositories for SimTarget {
    async fn open(&self, _: &Target, name: &str, key: &str) -> Result<Box<dyn Repository>, Error> {
        self.call(10, |site| site.open(name, key).map(drop)).await?;
        let (target, name, key) = (self.clone(), name.into(), key.into());
        Ok(Box::new(Opened { target, name, key }))
    }

    async fn create(&self, _: &Target, name: &str, _: &str) -> Result<String, Error> {
        let key = self.call(30, |site| {
            let (key, snapshots) = (site.chance.number().to_string(), Vec::new());
            let entry = site.repositories.entry(name.into());
            Ok(entry.or_insert(Contents { key, snapshots }).key.clone())
        });
        key.await
    }

    async fn empty(&self, _: &Target, name: &str) -> Result<(), Error> {
        let removed = self.call(30, |site| {
            if let Some(contents) = site.repositories.get_mut(name) {
                contents.snapshots.clear();
            }
            site.count("repository emptied");
            Ok(())
        });
        removed.await
    }
}

#[async_trait]
impl Repository for Opened {
    async fn list(&self) -> Result<Vec<Snapshot>, Error> {
        let all = self.target.call(10, |site| {
            let all = site.open(&self.name, &self.key)?;
            Ok(all.iter().map(|it| it.0.clone()).collect())
        });
        all.await
    }

    async fn get(&self, id: String) -> Result<Snapshot, Error> {
        let found = self.list().await?.into_iter().find(|it| it.id == id);
        Ok(found.ok_or(NoSnapshot(id))?)
    }

    async fn objects(&self, _: String, id: String, wants: Wanted) -> Result<Vec<Object>, Error> {
        let read = |site: &mut Site| {
            Ok(site
                .snapshot(&self.name, &id)
                .ok_or_else(|| NoSnapshot(id.clone()))?
                .clone())
        };
        let all = self.target.call(50, read).await?.into_iter();
        let wanted = all.filter_map(|(name, object)| {
            let parts: [&str; 3] = Vec::from_iter(name.splitn(3, '/')).try_into().ok()?;
            let json = wants(parts).then(|| object.to_string())?;
            Some(Object {
                key: Key::new(parts[0], parts[1], parts[2]),
                revision: pontoon_api::Revision(super::facts::revision(&object)),
                meta: Meta::read(parts[0], json.as_bytes()).ok()?,
                json: json.into(),
            })
        });
        Ok(wanted.collect())
    }

    async fn add(&self, file: Box<dyn Read + Send>, new: NewSnapshot) -> Result<Snapshot, Error> {
        let series = serde_json::from_reader(file).expect("the simulation made the archive");
        let new = Snapshot {
            time: new.time.as_second(),
            tags: new.tags,
            ..Snapshot::default()
        };
        let add = |site: &mut Site| site.add((&self.name, &self.key), new, series);
        self.target.call(100, add).await
    }

    async fn remove(&self, ids: Vec<String>) -> Result<(), Error> {
        for id in ids {
            let removed = self.target.call(10, |site| {
                site.trace.event(&format!("{} loses {id}", self.name));
                site.open(&self.name, &self.key)?.retain(|it| it.0.id != id);
                Ok(())
            });
            removed.await?;
        }
        Ok(())
    }

    /// A real check can take hours. One that outlasts its term ends at the worst moment: when the
    /// next leader has recorded a new snapshot here.
    async fn check(&self, _: u8) -> Result<(), Error> {
        let shared = &self.target.0;
        let newest = || {
            let site = shared.lock();
            Some(
                site.repositories
                    .get(&self.name)?
                    .snapshots
                    .last()?
                    .0
                    .id
                    .clone(),
            )
        };
        let (known, (term, is_slow)) = (newest(), {
            let site = shared.lock();
            (site.term, site.chance.percent(site.slow_percent * 20))
        });
        for tick in 0.. {
            let is_deposed = shared.lock().term != term;
            if newest() != known || !(is_deposed || is_slow && tick < SLOW_CHECK_TICKS) {
                break;
            }
            tokio::time::sleep(TICK).await;
        }
        if newest() != known {
            tokio::time::sleep(TICK * 8).await;
        }
        self.target.call(30, |_| Ok(())).await
    }

    async fn prune(&self) -> Result<(), Error> {
        let pruned = self.target.call(20, |site| {
            if site.flaw == Some(Flaw::PrunesSnapshot) && self.name != "cluster" {
                site.open(&self.name, &self.key)?.pop();
            }
            site.count("repository pruned");
            Ok(())
        });
        pruned.await
    }

    async fn delete_marked(&self) -> Result<(), Error> {
        self.prune().await
    }
}
