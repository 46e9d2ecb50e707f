//! One backup: it collects copies of volumes for a short time, and then stores the objects. Jobs
//! outlive it, and a follow-up collects their copies (ADR 46).

use super::volumes::Memory;
use super::{Leader, outcome};
use crate::claims::{self, Subject};
use crate::context::news;
use crate::error::conflict;
use crate::limits::{IDLE_TICK, RECORDS_PER_WRITE, TICK};
use crate::records::{self, Backup, ONLY, Run, Series, State};
use crate::{Error, catalog, rounds};
use futures::future::BoxFuture;
use jiff::Timestamp;
use pontoon_leader::internal::Next;
use pontoon_objects::{Draft, Stop};
use pontoon_repository::NewSnapshot;
use pontoon_state::records::Record as _;

impl Leader<'_> {
    /// Takes one step of the backup that runs.
    pub(super) async fn back_up(&self, run: &Run, memory: &mut Memory) -> Result<Next, Error> {
        if !run.is_sealed {
            let work = Box::pin(self.copy_volumes(run, memory));
            self.attempt(run, work).await?;
        } else if !run.completes.is_empty() && !run.has_news {
            self.finish(run, None).await?;
        } else if !records::state(&self.view()).is_checking_objects() {
            let made = self.attempt(run, Box::pin(self.store_objects(run))).await?;
            if let Some(backup) = made {
                self.finish(run, Some(&backup)).await?;
                let (copied, failed, pending) = (backup.copied, backup.failed, backup.pending);
                tracing::info!(backup = run.id, copied, failed, pending, "a backup is made");
            }
        }
        Ok(Next::within(TICK))
    }

    /// Begins a round, unless somebody has cancelled its request meanwhile.
    pub(super) async fn begin_round(&self) -> Result<(), Error> {
        let written = self.write(|draft| {
            rounds::begin(draft, self.setting.every_seconds, self.now());
            Ok(())
        });
        written.await
    }

    /// Between backups: begins a follow-up when a failed volume is due for another attempt.
    pub(super) async fn retry_volumes(&self, memory: &mut Memory) -> Result<Next, Error> {
        self.end_backup_jobs().await?;
        let follow_up = rounds::retry(&self.view(), self.now());
        if follow_up.is_some_and(|run| self.has_retry(&run, memory)) {
            let written = self.write(|draft| {
                if let Some(run) = rounds::retry(draft.view, self.now()) {
                    records::change(draft, ONLY, |it: &mut State| it.backup.running = Some(run));
                }
                Ok(())
            });
            written.await?;
        }
        Ok(Next::within(IDLE_TICK))
    }

    /// Writes only while this backup runs. The step may change the stored run.
    pub(super) async fn write_in(
        &self,
        run: &Run,
        mut step: impl FnMut(&mut Draft<'_>, &mut Run) + Send,
    ) -> Result<(), Error> {
        let written = self.write(|draft| {
            let before = require_running(draft, run)?;
            let mut after = before.clone();
            step(draft, &mut after);
            if after != before {
                records::change(draft, ONLY, |it: &mut State| {
                    it.backup.running = Some(after)
                });
            }
            Ok(())
        });
        written.await
    }

    /// `None` if the backup was cancelled meanwhile, or has failed at this work.
    async fn attempt<T: Send + Sync>(
        &self,
        run: &Run,
        work: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        let done = tokio::select! {
            biased;
            () = self.cancelled(run) => return Ok(None),
            done = work => outcome(done)?,
        };
        if let Err(error) = &done {
            tracing::warn!(backup = run.id, error, "a backup has failed");
            let written = self.write(|draft| {
                let (run, error) = (require_running(draft, run)?, error.clone());
                rounds::abort(draft, Run { error, ..run });
                Ok(())
            });
            written.await?;
        }
        Ok(done.ok())
    }

    async fn cancelled(&self, run: &Run) {
        let mut changed = self.changed.subscribe();
        while rounds::running(&self.view(), &run.id).is_some() {
            news(&mut changed, IDLE_TICK).await;
        }
    }

    async fn store_objects(&self, run: &Run) -> Result<Backup, Error> {
        self.ensure_access_to_objects().await?;
        let (repository, snapshots) = self.own_objects().await?;
        let is_ours = |it: &_| {
            catalog::tag(it, "backup") == run.id && catalog::epoch(it) == self.setting.epoch
        };
        let snapshot = match snapshots.into_iter().find(is_ours) {
            // The last leader came this far.
            Some(snapshot) => snapshot,
            None => {
                Box::pin(self.list_uncovered(run)).await?;
                self.fill_in(run).await?;
                Box::pin(self.name_images()).await?;
                let archive = self.server.archive().await?;
                let (mut time, mut tags) = (run.started, catalog::tags(&self.setting, &run.id));
                if !run.completes.is_empty() {
                    // A restore to a time must not get objects from hours later.
                    time = self.now();
                    tags.push(format!("completes={}", run.completes));
                }
                let time = Timestamp::from_second(time).unwrap_or_default();
                let new = NewSnapshot::new(time, "pontoon", tags);
                repository.add(archive, new).await?
            }
        };
        let mut backup = catalog::backup_of(&snapshot);
        for (_, series) in Series::all(&self.view()) {
            if let Some(entry) = series.entry(&run.id) {
                backup.count(entry);
            }
        }
        Ok(backup)
    }

    /// Gives every subject an entry, so that retention keeps the copy that the backup relies on.
    async fn fill_in(&self, run: &Run) -> Result<(), Error> {
        let view = self.view();
        let mut missing: Vec<Subject> = claims::subjects(&view).collect();
        missing.retain(|it| {
            records::get::<Series>(&view, &it.path).is_none_or(|it| it.entry(&run.id).is_none())
        });
        drop(view);
        for batch in missing.chunks(RECORDS_PER_WRITE) {
            let written = self.write_in(run, |draft, run| {
                for Subject { path, uid, .. } in batch {
                    records::change(draft, path, |it: &mut Series| it.fill_in(uid, run));
                }
            });
            written.await?;
        }
        Ok(())
    }

    async fn finish(&self, run: &Run, backup: Option<&Backup>) -> Result<(), Error> {
        let written = self.write(|draft| {
            let run = require_running(draft, run)?;
            rounds::finish(draft, run, backup, self.now());
            Ok(())
        });
        written.await
    }
}

fn require_running(draft: &mut Draft<'_>, run: &Run) -> Result<Run, Stop> {
    records::require(draft, &State::key(ONLY));
    // A seal whose write timed out may still have been stored.
    let stored = rounds::running(draft.view, &run.id).filter(|it| it.is_sealed == run.is_sealed);
    stored.ok_or_else(|| conflict("the backup has ended"))
}
