//! The volumes of one backup. Each claim ends with one entry in its series, whatever its node does.

use super::jobs::{self, Stalls};
use super::{Leader, Presence};
use crate::claims::{self, Subject};
use crate::context::news;
use crate::error::stored;
use crate::limits::{BACKUP_JOBS, CLAIM_ROUNDS, JOBS_PER_NODE, RECORDS_PER_WRITE, TICK};
use crate::records::{self, Entry, Job, JobResult, ONLY, Outcome, Series, State, VolumeCopy};
use crate::{Error, catalog};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::Resource as _;
use pontoon_objects::Draft;
use pontoon_state::View;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// What is left of one look at all claims. It is made again from the records by the next leader.
#[derive(Default)]
struct Round {
    /// The claims that wait, by node.
    waiting: BTreeMap<String, Vec<Subject>>,
    /// Claims whose outcome needs no job.
    settled: Vec<(Subject, Outcome)>,
    total: u64,
    /// Nodes that took no job, and what was said of that.
    mute: HashMap<String, String>,
}

impl Round {
    fn of(view: &View, backup: &str, jobs: &[(String, Job)]) -> Self {
        let mut round = Self::default();
        let busy: BTreeSet<&str> = jobs.iter().map(|(_, job)| job.claim.as_str()).collect();
        for claim in view.list(PersistentVolumeClaim::RESOURCE, None) {
            let Some(subject) = claims::subject(view, claim) else {
                continue;
            };
            round.total += 1;
            let series = records::get::<Series>(view, &subject.path);
            if series.is_some_and(|it| it.entry(backup).is_some()) || busy.contains(&*subject.path)
            {
                continue;
            }
            match subject.place.clone() {
                Ok(place) => round.waiting.entry(place.node).or_default().push(subject),
                Err(outcome) => round.settled.push((subject, outcome)),
            }
        }
        round
    }

    fn left(&self) -> usize {
        self.waiting.values().map(Vec::len).sum::<usize>() + self.settled.len()
    }
}

impl Leader<'_> {
    pub(super) async fn copy_volumes(&self, backup: &str) -> Result<(), Error> {
        let mut changed = self.changed.subscribe();
        let mut stalls = Stalls::default();
        for _ in 0..CLAIM_ROUNDS {
            let mut round = Round::of(&self.view(), backup, &self.backup_jobs());
            if round.left() + self.backup_jobs().len() == 0 {
                break;
            }
            let mut told: Option<(u64, usize)> = None;
            loop {
                self.end_jobs(backup, &mut round, &mut stalls).await?;
                self.start_jobs(backup, &mut round, &stalls).await?;
                for settled in std::mem::take(&mut round.settled).chunks(RECORDS_PER_WRITE) {
                    let written = self.write(|draft| {
                        for (claim, outcome) in settled {
                            add_entry(draft, backup, (&claim.path, &claim.uid), outcome);
                        }
                        Ok(())
                    });
                    written.await?;
                }
                let left = round.left() + self.backup_jobs().len();
                if left == 0 {
                    break;
                }
                let second = self.monotonic().as_secs();
                if told.is_none_or(|(then, known)| then != second && known != left) {
                    told = Some((second, left));
                    self.tell_progress(round.total, left).await?;
                }
                news(&mut changed, TICK).await;
            }
        }
        Ok(())
    }

    async fn tell_progress(&self, total: u64, left: usize) -> Result<(), Error> {
        let written = self.write(|draft| {
            records::change(draft, ONLY, |state: &mut State| {
                if let Some(run) = &mut state.backup.running {
                    (run.done, run.total) = (total.saturating_sub(left as u64), total);
                }
            });
            Ok(())
        });
        written.await
    }

    async fn end_jobs(
        &self,
        backup: &str,
        round: &mut Round,
        stalls: &mut Stalls,
    ) -> Result<(), Error> {
        let (jobs, now) = (self.backup_jobs(), self.monotonic());
        stalls.observe(&jobs, now);
        for (id, job) in &jobs {
            let Some(result) = stalls.result((id, job), self.presence(&job.node), now) else {
                continue;
            };
            if !job.is_begun && job.result.is_none() {
                round.mute.insert(job.node.clone(), result.error.clone());
            }
            let outcome = self.verify(job, result).await?;
            if let Outcome::Failed(error) = &outcome {
                tracing::warn!(claim = job.claim, error, "a volume is not copied");
            }
            let written = self.write(|draft| {
                records::remove::<Job>(draft, id);
                add_entry(draft, backup, (&job.claim, &job.claim_uid), &outcome);
                Ok(())
            });
            written.await?;
        }
        Ok(())
    }

    /// A copy counts when the server finds its snapshot in the target.
    async fn verify(&self, job: &Job, result: JobResult) -> Result<Outcome, Error> {
        if !result.error.is_empty() {
            return Ok(Outcome::Failed(result.error));
        }
        let found = async {
            let name = catalog::repository_of(&job.series);
            let repository = self.open(&name, &job.master_key).await?;
            let snapshot = repository.get(result.snapshot).await?;
            Ok::<_, Error>(Outcome::Copied(VolumeCopy {
                snapshot: snapshot.id,
                bytes: snapshot.bytes,
                added_bytes: snapshot.added_bytes,
                not_at_one_moment: result.not_at_one_moment,
                warning: result.warning,
            }))
        };
        match found.await {
            Err(error) if !error.is_general() => Ok(Outcome::Failed(stored(error))),
            other => other,
        }
    }

    async fn start_jobs(
        &self,
        backup: &str,
        round: &mut Round,
        stalls: &Stalls,
    ) -> Result<(), Error> {
        let (jobs, now) = (self.backup_jobs(), self.monotonic());
        let mut running = (jobs.iter())
            .filter(|(id, job)| stalls.has_turn(id, job, now))
            .count();
        for (node, waiting) in &mut round.waiting {
            let presence = self.presence(node);
            let is_gone = self.view().get(&claims::node_key(node)).is_none();
            let silent = (presence == Presence::Silent || is_gone).then(|| jobs::silent(node));
            if let Some(error) = silent.or_else(|| round.mute.get(node).cloned()) {
                let failed = waiting.drain(..);
                (round.settled).extend(failed.map(|it| (it, Outcome::Failed(error.clone()))));
            }
            let mut here = jobs.iter().filter(|(_, job)| job.node == *node).count();
            while presence == Presence::Heard
                && running < BACKUP_JOBS
                && here < JOBS_PER_NODE
                && let Some(claim) = waiting.pop()
            {
                match Box::pin(self.start_job(backup, &claim)).await {
                    Ok(()) => (running, here) = (running + 1, here + 1),
                    Err(error) if error.is_general() => return Err(error),
                    Err(error) => round.settled.push((claim, Outcome::Failed(stored(error)))),
                }
            }
        }
        round.waiting.retain(|_, waiting| !waiting.is_empty());
        Ok(())
    }

    /// Makes the repository of a claim if it has none, and gives its master key.
    pub(super) async fn ensure_repository(&self, path: &str) -> Result<String, Error> {
        let series: Series = records::get(&self.view(), path).unwrap_or_default();
        let (target, name) = (&self.target(), catalog::repository_of(path));
        if !series.is_removed && !series.master_key.is_empty() {
            // The passphrase costs a third of a second, and the master key nothing.
            match self.open(&name, &series.master_key).await {
                Err(error) if error.is_general() => return Err(error),
                Err(error) => tracing::warn!(%error, "a repository is not as it was"),
                Ok(_) => return Ok(series.master_key),
            }
        }
        // Another leader may have made it meanwhile.
        self.confirmed_view().await?;
        if series.is_removed {
            self.repositories.empty(target, &name).await?;
        }
        let passphrase = &self.setting.passphrase;
        self.repositories.create(target, &name, passphrase).await
    }

    /// Gives a job to the claim's node. A claim that has changed meanwhile is left to the next round.
    async fn start_job(&self, backup: &str, claim: &Subject) -> Result<(), Error> {
        let master_key = self.ensure_repository(&claim.path).await?;
        let suffix = self.world.entropy().u64();
        let id = format!("{}{backup}-{suffix:016x}", self.job_prefix());
        let written = self.write(|draft| {
            records::change(draft, &claim.path, |it: &mut Series| {
                it.set_repository(&master_key)
            });
            let present = draft.view.get(&claims::key(&claim.path));
            let present = present.and_then(|it| claims::subject(draft.view, it));
            if let Some(Ok(place)) = present.filter(|it| it == claim).map(|it| it.place) {
                let job = Job {
                    node: place.node,
                    volume: place.volume,
                    claim: claim.path.clone(),
                    claim_uid: claim.uid.clone(),
                    series: claim.path.clone(),
                    master_key: master_key.clone(),
                    ..Job::default()
                };
                records::put(draft, &id, &job);
            }
            Ok(())
        });
        written.await
    }
}

fn add_entry(draft: &mut Draft<'_>, backup: &str, (path, uid): (&str, &str), outcome: &Outcome) {
    records::change(draft, path, |series: &mut Series| {
        series.entries.retain(|entry| entry.backup != backup);
        series.entries.push(Entry {
            backup: backup.to_owned(),
            claim_uid: uid.to_owned(),
            outcome: outcome.clone(),
        });
    });
}
