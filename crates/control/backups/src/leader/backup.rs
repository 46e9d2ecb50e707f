//! One backup: the volumes, then the objects.

use super::{Leader, outcome};
use crate::records::{self, Backup, ONLY, Run, Series, State};
use crate::{Error, catalog, schedule};
use jiff::Timestamp;
use pontoon_repository::NewSnapshot;
use pontoon_state::records::Record as _;

impl Leader<'_> {
    /// Makes a backup, or continues that of the last leader.
    pub(super) async fn back_up(&self) -> Result<(), Error> {
        let run = self.begin_backup().await?;
        let made = outcome(Box::pin(self.make(&run)).await)?;
        self.end_backup_jobs().await?;
        match &made {
            Ok(Backup { copied, failed, .. }) => {
                tracing::info!(backup = run.id, copied, failed, "a backup is made");
            }
            Err(error) => tracing::warn!(backup = run.id, error, "a backup has failed"),
        }
        let written = self.write(|draft| {
            if let Ok(backup) = &made {
                records::put(draft, &run.id, backup);
            }
            records::change(draft, ONLY, |state: &mut State| {
                state.must_thin = true;
                state.backup.served = run.serves;
                state.backup.running = None;
                state.backup.last = Some(Run {
                    error: made.clone().err().unwrap_or_default(),
                    ..run.clone()
                });
            });
            Ok(())
        });
        written.await
    }

    async fn begin_backup(&self) -> Result<Run, Error> {
        let started = self.now();
        let written = self.write(|draft| {
            let newest = draft.view.list(Backup::RESOURCE, None).last();
            let newest = newest.map_or("", |it| &*it.key.name);
            Ok(records::change(draft, ONLY, |state: &mut State| {
                let task = &mut state.backup;
                let last = task.last.as_ref().map_or("", |run| &run.id);
                let run = Run {
                    id: schedule::id_after(newest.max(last), started),
                    serves: task.requested,
                    started,
                    ..Run::default()
                };
                task.running.get_or_insert(run).clone()
            }))
        });
        written.await
    }

    async fn make(&self, run: &Run) -> Result<Backup, Error> {
        let (repository, snapshots) = self.own_objects().await?;
        let is_ours = |it: &_| {
            catalog::tag(it, "backup") == run.id && catalog::epoch(it) == self.setting.epoch
        };
        let snapshot = match snapshots.into_iter().find(is_ours) {
            // The last leader came this far.
            Some(snapshot) => snapshot,
            None => {
                Box::pin(self.copy_volumes(&run.id)).await?;
                let archive = self.server.archive().await?;
                let time = Timestamp::from_second(run.started).unwrap_or_default();
                let new = NewSnapshot::new(time, "pontoon", catalog::tags(&self.setting, &run.id));
                repository.add(archive, new).await?
            }
        };
        let mut backup = catalog::backup_of(&snapshot);
        for (_, series) in Series::all(&self.view()) {
            if let Some(entry) = series.entry(&run.id) {
                backup.count(&entry.outcome);
            }
        }
        Ok(backup)
    }
}
