//! `pontoon.v1.Backups`.

use crate::context::{Context, Right};
use crate::error::conflict;
use crate::limits::{FOLLOW, FOLLOW_PAUSE};
use crate::records::{self, Backup, Job, ONLY, Restore, Series, Setting, Stage, State, Task};
use crate::{Error, catalog, claims, compat, rehearsal, restore, rounds, status, target};
use pontoon_objects::internal::scratch::is_scratch;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct ForClients(pub(crate) Arc<Context>);

type Answer<T> = Result<Response<T>, Status>;

impl ForClients {
    async fn permitted<T: Send>(&self, request: Request<T>) -> Result<T, Status> {
        let identity = super::identity(&request)?;
        self.0.server.permit(&identity, Right::Administer).await?;
        Ok(request.into_inner())
    }

    /// The setting, if this cluster may write to its target.
    async fn own_setting(&self) -> Result<Setting, Error> {
        let (view, setting) = self.0.setting().await?;
        crate::recovery::refuse_in_trial(&view)?;
        if setting.cluster != self.0.cluster {
            return Err(Error::Refused(
                "this cluster was restored, and only reads the target of the cluster that it came \
                 from: run `pontoon backup target --take-over`, or name another target"
                    .into(),
            ));
        }
        Ok(setting)
    }
}

#[tonic::async_trait]
impl Backups for ForClients {
    async fn set_target(
        &self,
        request: Request<wire::SetBackupTargetRequest>,
    ) -> Answer<wire::SetBackupTargetResponse> {
        let asked = self.permitted(request).await?;
        Ok(Response::new(target::set(&self.0, asked).await?))
    }

    async fn remove_target(
        &self,
        request: Request<wire::RemoveBackupTargetRequest>,
    ) -> Answer<wire::RemoveBackupTargetResponse> {
        self.permitted(request).await?;
        target::remove(&self.0).await?;
        Ok(Response::new(wire::RemoveBackupTargetResponse {}))
    }

    async fn status(
        &self,
        request: Request<wire::BackupStatusRequest>,
    ) -> Answer<wire::BackupStatus> {
        let (identity, asked) = (super::identity(&request)?, request.into_inner());
        let (context, right) = (&self.0, Right::ListClaims(&asked.namespace));
        context.server.permit(&identity, right).await?;
        let view = context.replica.read().await.map_err(Error::from)?;
        let within = |scope| status::of(&view, &asked, &context.cluster, context.now(), scope);
        let mut status = within(&asked.namespace);
        // Whoever may ask for all namespaces gets the reasons in each.
        if !status.problems.is_empty()
            && !asked.namespace.is_empty()
            && context
                .server
                .permit(&identity, Right::ListClaims(""))
                .await
                .is_ok()
        {
            status = within("");
        }
        Ok(Response::new(status))
    }

    async fn list(
        &self,
        request: Request<wire::ListBackupsRequest>,
    ) -> Answer<wire::ListBackupsResponse> {
        let asked = self.permitted(request).await?;
        let (view, _) = self.0.setting().await?;
        let (mut backups, mut volumes) = (records::backups(&view), Vec::new());
        let mut images = Vec::new();
        if !asked.backup.is_empty() {
            let (id, backup) = catalog::choose(backups, &asked.backup)?;
            volumes.extend(
                Series::all(&view).filter_map(|(path, it)| catalog::volume(&path, &it, &id)),
            );
            images = crate::images::listed(&view, &id);
            backups = vec![(id, backup)];
        }
        catalog::recount(&view, &mut backups);
        let backups = backups
            .iter()
            .map(|(id, it)| catalog::summary(id, it, &self.0.cluster));
        Ok(Response::new(wire::ListBackupsResponse {
            backups: backups.collect(),
            images,
            volumes,
        }))
    }

    async fn start(
        &self,
        request: Request<wire::StartBackupTaskRequest>,
    ) -> Answer<wire::StartBackupTaskResponse> {
        let asked = self.permitted(request).await?;
        let percent = asked
            .check_percent
            .map(|it| u8::try_from(it).unwrap_or(u8::MAX));
        if percent > Some(100) {
            return Err(Status::invalid_argument(
                "a check reads 100 percent at most",
            ));
        }
        let setting = self.own_setting().await?;
        let written = self.0.write(|draft| {
            target::require(draft, Some(&setting))?;
            Ok(records::change(draft, ONLY, |state: &mut State| {
                state.check_percent = state.check_percent.max(percent.unwrap_or(0));
                state.must_free |= asked.prune;
                let task = if percent.is_some() || asked.prune {
                    &mut state.check
                } else {
                    &mut state.backup
                };
                task.requested += 1;
                task.requested
            }))
        });
        let ticket = written.await?;
        Ok(Response::new(wire::StartBackupTaskResponse { ticket }))
    }

    async fn cancel(
        &self,
        request: Request<wire::CancelBackupRequest>,
    ) -> Answer<wire::CancelBackupResponse> {
        self.permitted(request).await?;
        let setting = self.own_setting().await?;
        let written = self.0.write(|draft| {
            target::require(draft, Some(&setting))?;
            if !compat::is_upgraded(draft.view) {
                return Err(conflict(
                    "a server of this cluster cannot cancel backups: upgrade all servers first",
                ));
            }
            Ok(rounds::cancel(draft, self.0.now()))
        });
        let round = written.await?;
        Ok(Response::new(wire::CancelBackupResponse {
            is_cancelled: round.is_some(),
            backup: round.unwrap_or_default(),
        }))
    }

    async fn remove(
        &self,
        request: Request<wire::RemoveBackupRequest>,
    ) -> Answer<wire::RemoveBackupResponse> {
        let id = self.permitted(request).await?.backup;
        let setting = self.own_setting().await?;
        let written = self.0.write(|draft| {
            target::require(draft, Some(&setting))?;
            if records::get::<Backup>(draft.view, &id).is_none() {
                return Err(conflict(format!("there is no backup with the id {id:?}")));
            }
            records::change(draft, &id, |backup: &mut Backup| backup.is_removed = true);
            records::change(draft, ONLY, |state: &mut State| state.must_thin = true);
            Ok(())
        });
        written.await?;
        Ok(Response::new(wire::RemoveBackupResponse {}))
    }

    async fn restore(&self, request: Request<wire::RestoreRequest>) -> Answer<wire::RestorePlan> {
        let identity = super::identity(&request)?;
        let asked = self.permitted(request).await?;
        Ok(Response::new(
            restore::begin(&self.0, &identity, asked).await?,
        ))
    }

    async fn cancel_restore(
        &self,
        request: Request<wire::CancelRestoreRequest>,
    ) -> Answer<wire::CancelRestoreResponse> {
        let asked = self.permitted(request).await?;
        restore::cancel(&self.0, &format!("{}/{}", asked.namespace, asked.claim)).await?;
        Ok(Response::new(wire::CancelRestoreResponse {}))
    }

    async fn rehearse(
        &self,
        request: Request<wire::RehearseRequest>,
    ) -> Answer<wire::RehearseResponse> {
        let asked = self.permitted(request).await?;
        let id = rehearsal::request::start(&self.0, &asked).await?;
        Ok(Response::new(wire::RehearseResponse { id }))
    }

    async fn cancel_rehearsal(
        &self,
        request: Request<wire::CancelRehearsalRequest>,
    ) -> Answer<wire::CancelRehearsalResponse> {
        let asked = self.permitted(request).await?;
        let is_cancelled = rehearsal::request::cancel(&self.0, &asked).await?;
        Ok(Response::new(wire::CancelRehearsalResponse {
            is_cancelled,
        }))
    }

    async fn list_rehearsals(
        &self,
        request: Request<wire::ListRehearsalsRequest>,
    ) -> Answer<wire::ListRehearsalsResponse> {
        let asked = self.permitted(request).await?;
        let view = self.0.replica.read().await.map_err(Error::from)?;
        let namespaces = rehearsal::status::list(&view, &asked.namespace, self.0.now());
        Ok(Response::new(wire::ListRehearsalsResponse { namespaces }))
    }

    async fn follow(
        &self,
        request: Request<wire::FollowBackupsRequest>,
    ) -> Answer<wire::BackupProgress> {
        let asked = self.permitted(request).await?;
        let mut changed = self.0.changed.subscribe();
        let end = tokio::time::Instant::now() + FOLLOW;
        loop {
            if asked.seen.is_some() {
                tokio::time::sleep(FOLLOW_PAUSE).await;
            }
            let progress = progress(&self.0.setting().await?.0, &asked.namespace);
            if asked.seen.as_ref() != Some(&progress)
                || tokio::time::Instant::now() >= end
                || tokio::time::timeout_at(end, changed.changed())
                    .await
                    .is_err()
            {
                return Ok(Response::new(progress));
            }
        }
    }
}

fn progress(view: &View, namespace: &str) -> wire::BackupProgress {
    let state = records::state(view);
    let mut backup = task(state.backup);
    if let Some(verdict) = state.verdict {
        (backup.id, backup.error) = (verdict.backup, verdict.error);
        backup.failed_volumes = verdict.failed_volumes;
    }
    for (_, job) in Job::all(view).filter(|(_, job)| job.fill.is_none()) {
        backup.done_bytes = backup.done_bytes.saturating_add(job.done_bytes);
        backup.total_bytes = backup.total_bytes.saturating_add(job.total_bytes);
        if backup.target_error.is_empty() {
            backup.target_error = job.target_error;
        }
    }
    let is_shown =
        |it: &Restore| it.is_restore() && (it.stage != Stage::Done || !it.waiting.is_empty());
    let restores = Restore::all(view).filter_map(|(path, mut it)| {
        if it.failed_restore.is_empty() {
            return is_shown(&it).then_some((path, it));
        }
        (it.stage, it.waiting) = (Stage::GivenUp, String::new());
        it.error = std::mem::take(&mut it.failed_restore);
        Some((path, it))
    });
    let restores = restores.filter_map(|(path, restore)| {
        let (own, claim) = claims::split(&path);
        let total_bytes = restore.source.copy.bytes;
        let mut waiting = restore.waiting;
        let done_bytes = match &restore.stage {
            _ if own != namespace && (!namespace.is_empty() || is_scratch(own)) => return None,
            Stage::Filling(id) => {
                let job: Job = records::get(view, id).unwrap_or_default();
                if !job.target_error.is_empty() {
                    waiting = format!("the target fails: {}", job.target_error);
                }
                job.done_bytes
            }
            Stage::Switched { .. } | Stage::Done => total_bytes,
            Stage::Open | Stage::Stopped | Stage::GivenUp => 0,
        };
        Some(wire::RestoreProgress {
            misfit: if restore.stage == Stage::Done {
                waiting.clone()
            } else {
                String::new()
            },
            namespace: own.to_owned(),
            claim: claim.to_owned(),
            done_bytes: done_bytes.min(total_bytes),
            total_bytes,
            waiting,
            error: restore.error,
            is_given_up: restore.stage == Stage::GivenUp,
        })
    });
    wire::BackupProgress {
        backup: Some(backup),
        check: Some(task(state.check)),
        restores: restores.collect(),
    }
}

fn task(task: Task) -> wire::BackupTaskProgress {
    let (running, last) = (
        task.running.unwrap_or_default(),
        task.last.unwrap_or_default(),
    );
    wire::BackupTaskProgress {
        served: task.served,
        id: last.id,
        error: last
            .locked
            .filter(|_| last.error.is_empty())
            .unwrap_or(last.error),
        done: running.done,
        total: running.total,
        target_error: task.target_error,
        ..wire::BackupTaskProgress::default()
    }
}
