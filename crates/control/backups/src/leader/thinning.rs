//! Removes the backups that retention does not keep: first their objects, then their copies. So a
//! backup that can be found is whole. Each step can be repeated.

use super::{Leader, outcome};
use crate::records::{self, Backup, Entry, ONLY, Restore, Series, State};
use crate::repositories::{Repository, Snapshot};
use crate::{Error, catalog, claims, retention};
use pontoon_repository::Error as RepositoryError;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::collections::BTreeSet;

impl Leader<'_> {
    pub(super) async fn thin(&self) -> Result<(), Error> {
        let error = outcome(Box::pin(self.thin_all()).await)?.err();
        let written = self.write(|draft| {
            let has_more = error.is_none() && Backup::all(draft.view).any(|(_, it)| it.is_removed);
            records::change(draft, ONLY, |state: &mut State| {
                state.must_thin = has_more;
                // A backup that failed has told of the same fault.
                let is_news = (state.backup.last.as_ref()).is_none_or(|run| run.error.is_empty());
                state.thinning_error = error.clone().filter(|_| is_news).unwrap_or_default();
            });
            Ok(())
        });
        written.await
    }

    async fn thin_all(&self) -> Result<(), Error> {
        let (repository, snapshots) = self.own_objects().await?;
        let doomed = self.doom().await?;
        let view = self.confirmed_view().await?;
        let is_doomed = |it: &_| doomed.iter().any(|id| id == catalog::tag(it, "backup"));
        let snapshots: Vec<String> = (snapshots.into_iter())
            .filter(|it| is_doomed(it) || self.is_abandoned(&view, it))
            .map(|it| it.id)
            .collect();
        drop(view);
        repository.remove(snapshots).await?;
        let written = self.write(|draft| {
            (doomed.iter()).for_each(|id| records::remove::<Backup>(draft, id));
            Ok(())
        });
        written.await?;

        let view = self.view();
        let names = |resource| view.list(resource, None).map(|it| it.key.name.to_string());
        let backups: BTreeSet<String> = names(Backup::RESOURCE).collect();
        let paths: BTreeSet<String> = names(Series::RESOURCE).collect();
        let read: BTreeSet<String> = Restore::all(&view)
            .map(|(_, it)| it.source.series)
            .collect();
        drop(view);
        let mut first_error = Ok(());
        for path in paths.difference(&read) {
            match Box::pin(self.thin_series(path, &backups)).await {
                Err(error) if error.is_general() => return Err(error),
                done => first_error = first_error.and(done),
            }
        }
        first_error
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
            let own: Vec<_> = own.map(|(id, it)| (id.as_str(), it.time)).collect();
            let kept = self.setting.keep.kept(&own);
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

    async fn thin_series(&self, path: &str, backups: &BTreeSet<String>) -> Result<(), Error> {
        let view = self.confirmed_view().await?;
        let Some(series) = records::get::<Series>(&view, path) else {
            return Ok(());
        };
        let claim_exists = view.get(&claims::key(path)).is_some();
        drop(view);
        let kept = retention::kept_entries(&series.entries, backups, claim_exists);
        if kept.len() == series.entries.len() && !kept.is_empty() {
            return Ok(());
        }
        let is_empty = series.is_removed || self.remove_copies(path, &series, &kept).await?;
        if kept.is_empty() && is_empty {
            return self.empty_repository(path).await;
        }
        let written = self.write(|draft| {
            if kept.is_empty() {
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
        tracing::info!(claim = path, "the last backup of a claim is removed");
        let written = self.write(|draft| {
            records::remove::<Series>(draft, path);
            Ok(())
        });
        written.await
    }
}

pub(super) fn snapshots(entries: &[Entry]) -> BTreeSet<String> {
    let copies = entries.iter().filter_map(Entry::copy);
    copies.map(|copy| copy.snapshot.clone()).collect()
}
