//! Turns the jobs that have ended into entries of their series, a whole group in one write.

use super::jobs::{self, NamedJob};
use super::volumes::Memory;
use super::{Leader, Presence};
use crate::Error;
use crate::claims::{self, Subject};
use crate::error::stored;
use crate::groups::{self, Captured};
use crate::limits::{GROUP_REPORT_SECONDS, RECORDS_PER_WRITE};
use crate::records::{self, Entry, Job, JobResult, Origin, Outcome, Run, Series, VolumeCopy};
use crate::schedule::has_passed;
use pontoon_objects::Draft;

impl Leader<'_> {
    pub(super) async fn end_jobs(&self, run: &Run, memory: &mut Memory) -> Result<(), Error> {
        let (open, now) = (self.backup_jobs(), self.monotonic());
        memory.stalls.observe(&open, now);
        for group in jobs::groups(&open) {
            let mut results = Vec::new();
            for (id, job) in &group {
                let presence = self.presence(&job.node);
                let result = memory.stalls.result((id, job), presence, now);
                if let Some(result) = &result
                    && presence == Presence::Heard
                    && !job.is_begun
                    && job.reported_result().is_none()
                {
                    memory.mute.insert(job.node.clone(), result.error.clone());
                }
                results.push(result);
            }
            let Some(outcomes) = Box::pin(self.outcomes(&group, results)).await? else {
                continue;
            };
            let written = self.write_in(run, |draft, run| {
                for (id, _) in &group {
                    records::remove::<Job>(draft, id);
                }
                for ((_, job), outcome) in group.iter().zip(&outcomes) {
                    let mut entry = entry(run, &job.claim_uid, outcome);
                    if !job.round.is_empty() && job.round != run.round() {
                        entry.origin = Origin::Late(job.round.clone());
                    }
                    self.add_result(draft, run, (&job.series, &job.node), entry);
                }
            });
            written.await?;
        }
        Ok(())
    }

    /// Records outcomes that needed no job.
    pub(super) async fn settle(&self, run: &Run, all: &[(Subject, Outcome)]) -> Result<(), Error> {
        for batch in all.chunks(RECORDS_PER_WRITE) {
            let written = self.write_in(run, |draft, run| {
                for (subject, outcome) in batch {
                    let entry = entry(run, &subject.uid, outcome);
                    let node = subject.node().unwrap_or_default();
                    self.add_result(draft, run, (&subject.path, node), entry);
                }
            });
            written.await?;
        }
        Ok(())
    }

    fn add_result(
        &self,
        draft: &mut Draft<'_>,
        run: &mut Run,
        (path, node): (&str, &str),
        entry: Entry,
    ) {
        if entry.outcome.is_failure() {
            tracing::warn!(claim = path, outcome = ?entry.outcome, "a volume has no good copy");
        }
        let is_news = records::change(draft, path, |series: &mut Series| {
            let is_news = series.add_result(entry, run.round(), self.now());
            // However long its node was away, the volume is tried soon after the return.
            if self.is_down(node) {
                series.failures = 0;
            }
            is_news
        });
        run.has_news |= is_news;
    }

    /// `None` while the group works. One with a deleted PVC ends without outcomes, so the other
    /// members begin again.
    async fn outcomes(
        &self,
        group: &[&NamedJob],
        results: Vec<Option<JobResult>>,
    ) -> Result<Option<Vec<Outcome>>, Error> {
        let has_subject =
            |job: &Job| claims::uid(&self.view(), &job.series) == Some(&*job.claim_uid);
        if !group.iter().all(|it| has_subject(&it.1)) {
            return Ok(Some(Vec::new()));
        }
        let paths: Vec<&str> = group.iter().map(|it| &*it.1.series).collect();
        let mut errors: Vec<Option<String>> = results.iter().map(error_of).collect();
        if results.contains(&None) {
            // The member that caused the failure may not be the first to report.
            let has_waited = group.iter().zip(&errors).any(|(it, error)| {
                error.is_some() && has_passed(it.1.reported, GROUP_REPORT_SECONDS, self.now())
            });
            return Ok(groups::failed(&paths, &errors).filter(|_| has_waited));
        }
        let mut copies = Vec::new();
        for (at, result) in results.into_iter().flatten().enumerate() {
            if errors.iter().all(Option::is_none) {
                match self.verify(&group[at].1, result).await {
                    Ok(copy) => copies.push(copy),
                    Err(error) if error.is_general() => return Err(error),
                    Err(error) => errors[at] = Some(stored(error)),
                }
            }
        }
        Ok(Some(groups::failed(&paths, &errors).unwrap_or_else(|| {
            let outsider = groups::outsider(&self.view(), &group[0].1.node, &paths);
            groups::copied(&paths, copies, outsider.as_deref())
        })))
    }

    /// A copy counts when the server finds its snapshot in the target.
    async fn verify(&self, job: &Job, result: JobResult) -> Result<Captured, Error> {
        if result.is_not_directory && job.host_path.is_some() {
            return Ok(Captured::default());
        }
        let repository = self.open_series(&job.series, &job.master_key).await?;
        let snapshot = repository.get(result.snapshot).await?;
        Ok(Captured {
            copy: Some(VolumeCopy {
                snapshot: snapshot.id,
                bytes: snapshot.bytes,
                added_bytes: snapshot.added_bytes,
                not_at_one_moment: result.not_at_one_moment,
                warning: result.warning,
                captured_with: Vec::new(),
                pause_micros: result.pause_micros,
            }),
            capture: result.capture,
        })
    }
}

fn error_of(result: &Option<JobResult>) -> Option<String> {
    let error = &result.as_ref()?.error;
    (!error.is_empty()).then(|| error.clone())
}

fn entry(run: &Run, uid: &str, outcome: &Outcome) -> Entry {
    Entry {
        backup: run.id.clone(),
        claim_uid: uid.to_owned(),
        outcome: outcome.clone(),
        origin: Origin::Own,
    }
}
