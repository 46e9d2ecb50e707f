//! Removes the backups that retention does not keep: first their objects, then their copies. So a
//! backup that can be found is whole. Each step can be repeated.

use super::{Leader, outcome};
use crate::limits::LOCKED_BACKUPS;
use crate::records::{self, Backup, Entry, Job, ONLY, Series, Source, Stage, State};
use crate::repositories::{Repository, Snapshot};
use crate::{Error, catalog, claims, retention};
use pontoon_repository::Error as RepositoryError;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::collections::{BTreeMap, BTreeSet};

/// The backups whose entries stay.
struct Needed {
    listed: BTreeSet<String>,
    /// By series: those in which it was captured with a copy that stays.
    captured: BTreeMap<String, BTreeSet<String>>,
}

impl Needed {
    fn of(view: &View) -> Self {
        let stored = view.list(Backup::RESOURCE, None);
        let mut listed: BTreeSet<String> = stored.map(|it| it.key.name.to_string()).collect();
        listed.extend(records::state(view).backup.running.map(|run| run.id));
        let mut captured = BTreeMap::<String, BTreeSet<String>>::new();
        for (path, series) in Series::all(view) {
            let exists = claims::uid(view, &path).is_some();
            let kept = retention::kept_entries(&series, |id| listed.contains(id), exists);
            for entry in kept.iter().filter(|it| !listed.contains(&it.backup)) {
                for other in entry.copy().into_iter().flat_map(|it| &it.captured_with) {
                    let backups = captured.entry(other.clone()).or_default();
                    backups.insert(entry.backup.clone());
                }
            }
        }
        Self { listed, captured }
    }

    fn has(&self, path: &str, backup: &str) -> bool {
        self.listed.contains(backup)
            || self
                .captured
                .get(path)
                .is_some_and(|it| it.contains(backup))
    }
}

impl Leader<'_> {
    pub(super) async fn thin(&self) -> Result<(), Error> {
        let done = outcome(Box::pin(self.thin_all()).await)?;
        let written = self.write(|draft| {
            let has_more = done.as_ref().is_ok_and(|locked| {
                Backup::all(draft.view).any(|(id, it)| it.is_removed && !locked.contains(&id))
            });
            records::change(draft, ONLY, |state: &mut State| {
                state.must_thin = has_more;
                // A backup that failed has told of the same fault.
                let is_news = (state.backup.last.as_ref()).is_none_or(|run| run.error.is_empty());
                state.thinning_error = done.clone().err().filter(|_| is_news).unwrap_or_default();
            });
            Ok(())
        });
        written.await
    }

    /// Gives the backups that stay because the target has locked them.
    async fn thin_all(&self) -> Result<BTreeSet<String>, Error> {
        let locked = Box::pin(self.remove_archives()).await?;
        let view = self.view();
        let needed = Needed::of(&view);
        let paths = Vec::from_iter(
            view.list(Series::RESOURCE, None)
                .map(|it| it.key.name.clone()),
        );
        let used = in_use(&view);
        drop(view);
        let mut first_error = Ok(());
        for path in &paths {
            if used.contains(&**path) {
                continue;
            }
            match Box::pin(self.thin_series(path, &needed)).await {
                Err(error) if error.is_locked() => {}
                Err(error) if error.is_general() => return Err(error),
                done => first_error = first_error.and(done),
            }
        }
        first_error.map(|()| locked)
    }

    async fn remove_archives(&self) -> Result<BTreeSet<String>, Error> {
        let (repository, mut archives) = self.own_objects().await?;
        let doomed = self.doom().await?;
        let view = self.confirmed_view().await?;
        archives.retain(|it| {
            doomed.iter().any(|id| id == catalog::tag(it, "backup")) || self.is_abandoned(&view, it)
        });
        drop(view);
        let mut locked = BTreeSet::<String>::new();
        for (at, archive) in archives.iter().enumerate() {
            match repository.remove(vec![archive.id.clone()]).await {
                Err(error) if error.is_locked() => {
                    tracing::info!(%error, "expired backups stay until the target unlocks them");
                    // Locks end in the order of age.
                    let younger = archives[at..].iter().rev().take(LOCKED_BACKUPS);
                    locked.extend(younger.map(|it| catalog::tag(it, "backup").to_owned()));
                    break;
                }
                removed => removed?,
            }
        }
        let written = self.write(|draft| {
            for id in doomed.iter().filter(|id| !locked.contains(*id)) {
                records::remove::<Backup>(draft, id);
            }
            Ok(())
        });
        written.await?;
        Ok(locked)
    }

    /// Whether this is the archive of a failed backup: its upload reported an error, but arrived.
    /// A change of the target removes the records of sound backups too.
    pub(super) fn is_abandoned(&self, view: &View, archive: &Snapshot) -> bool {
        let id = catalog::tag(archive, "backup");
        records::get(view, ONLY).as_ref() == Some(&self.setting)
            && catalog::tag(archive, "cluster") == self.setting.cluster
            && catalog::epoch(archive) == self.setting.epoch
            && view.get(&Backup::key(id)).is_none()
            && (records::state(view).backup.running).is_none_or(|run| run.id != id)
    }

    /// Marks the backups that go, so that no restore begins from them.
    async fn doom(&self) -> Result<Vec<String>, Error> {
        let written = self.write(|draft| {
            let all: Vec<(String, Backup)> = Backup::all(draft.view).collect();
            let is_own = |backup: &Backup| backup.cluster == self.setting.cluster;
            let own = all.iter().filter(|(_, it)| is_own(it) && !it.is_removed);
            let own: Vec<_> = own.map(|(id, it)| (id.as_str(), it)).collect();
            let kept = (self.setting.keep)
                .kept_of_rounds(&own, |id, last| is_within(draft.view, id, last));
            let mut doomed = Vec::new();
            for (id, backup) in &all {
                if backup.is_removed || (is_own(backup) && !kept.contains(id.as_str())) {
                    records::change(draft, id, |backup: &mut Backup| backup.is_removed = true);
                    doomed.push(id.clone());
                }
            }
            Ok(doomed)
        });
        written.await
    }

    async fn thin_series(&self, path: &str, needed: &Needed) -> Result<(), Error> {
        let view = self.confirmed_view().await?;
        let Some(series) = records::get::<Series>(&view, path) else {
            return Ok(());
        };
        let claim_exists = claims::uid(&view, path).is_some();
        drop(view);
        let kept = retention::kept_entries(&series, |id| needed.has(path, id), claim_exists);
        // What a cancelled first copy has stored serves the next one, or a prune removes it.
        if kept.len() == series.entries.len() && (claim_exists || !kept.is_empty()) {
            return Ok(());
        }
        // A restore may have begun since this thinning did.
        if is_read(&self.view(), path) {
            return Ok(());
        }
        let removed = match series.is_removed {
            true => Ok(true),
            false => self.remove_copies(path, &series, &kept).await,
        };
        // Without their entries, locked snapshots are strays, which each prune tries to remove.
        let is_locked = removed.as_ref().is_err_and(Error::is_locked);
        let is_empty = !is_locked && removed?;
        if kept.is_empty() && is_empty {
            return self.empty_repository(path).await;
        }
        let written = self.write(|draft| {
            if kept.is_empty() && !is_locked {
                records::remove::<Series>(draft, path);
            } else {
                records::change(draft, path, |it: &mut Series| it.entries = kept.clone());
            }
            Ok(())
        });
        written.await
    }

    /// Tells whether the repository is left without a snapshot. One that no record knows stays.
    async fn remove_copies(
        &self,
        path: &str,
        series: &Series,
        kept: &[Entry],
    ) -> Result<bool, Error> {
        let (needed, known) = (snapshots(kept), snapshots(&series.entries));
        let doomed: Vec<String> = known.difference(&needed).cloned().collect();
        if series.master_key.is_empty() || (doomed.is_empty() && !kept.is_empty()) {
            return Ok(false);
        }
        let name = catalog::repository_of(path);
        let repository = match self.open(&name, &series.master_key).await {
            Err(Error::Target(RepositoryError::NoRepository(_))) => return Ok(false),
            opened => opened?,
        };
        repository.remove(doomed).await?;
        Ok(kept.is_empty() && self.remove_strays(&*repository, &needed).await? == 0)
    }

    /// Removes the snapshots of this epoch's jobs whose result was lost. Gives how many others stay.
    pub(super) async fn remove_strays(
        &self,
        repository: &dyn Repository,
        needed: &BTreeSet<String>,
    ) -> Result<usize, Error> {
        let (mut snapshots, prefix) = (repository.list().await?, self.job_prefix());
        let strays = snapshots.extract_if(.., |it| {
            catalog::tag(it, "job").starts_with(&prefix) && !needed.contains(&it.id)
        });
        let strays = strays.map(|it| it.id).collect();
        // To a deposed leader, the snapshots of its successor look like strays.
        self.confirmed_view().await?;
        repository.remove(strays).await?;
        Ok(snapshots.len())
    }

    async fn empty_repository(&self, path: &str) -> Result<(), Error> {
        let marked = self.write(|draft| {
            records::change(draft, path, |series: &mut Series| {
                (series.is_removed, series.entries) = (true, Vec::new());
            });
            Ok(())
        });
        marked.await?;
        let (target, name) = (&self.target(), catalog::repository_of(path));
        self.repositories.empty(target, &name).await?;
        tracing::info!(claim = path, "the last backup of a PVC is removed");
        let written = self.write(|draft| {
            records::remove::<Series>(draft, path);
            Ok(())
        });
        written.await
    }
}

/// Whether a copy is safe also from a thinning that does not know of its restore.
pub(super) fn is_retained(view: &View, source: &Source) -> bool {
    let (path, needed) = (&source.series, Needed::of(view));
    let series: Series = records::get(view, path).unwrap_or_default();
    let exists = claims::uid(view, path).is_some();
    let kept = retention::kept_entries(&series, |id| needed.has(path, id), exists);
    snapshots(&kept).contains(&source.copy.snapshot)
}

/// Whether a restore reads the repository of a series.
pub(super) fn is_read(view: &View, path: &str) -> bool {
    records::restores(view).any(|(_, it)| it.source.series == path && it.stage != Stage::GivenUp)
}

/// The series whose repositories a job, a restore or a check uses.
fn in_use(view: &View) -> BTreeSet<String> {
    let restores = records::restores(view).filter(|(_, it)| it.stage != Stage::GivenUp);
    let mut used: BTreeSet<String> = restores.map(|(_, it)| it.source.series).collect();
    used.extend(Job::all(view).map(|(_, job)| job.series));
    used.extend(records::state(view).checked().map(str::to_owned));
    used
}

/// Whether a later backup has all copies of this one.
fn is_within(view: &View, backup: &str, later: &str) -> bool {
    Series::all(view).all(|(_, series)| {
        let [own, other] = [backup, later].map(|id| Some(&series.entry(id)?.copy()?.snapshot));
        own.is_none() || own == other
    })
}

pub(super) fn snapshots(entries: &[Entry]) -> BTreeSet<String> {
    let copies = entries.iter().filter_map(Entry::copy);
    copies.map(|copy| copy.snapshot.clone()).collect()
}
