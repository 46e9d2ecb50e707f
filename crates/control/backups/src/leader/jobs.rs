//! When the leader gives up on a job. A new leader gives each job its whole time again.

use super::Presence;
use super::places::Activity;
use crate::limits::{JOB_BEGIN, JOB_STALL, JOB_TURN};
use crate::records::{Job, JobResult};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// A job with its id.
pub(super) type NamedJob = (String, Job);

/// Whether a job is begun and is in a hook, and its bytes that are done and to do.
type Mark = (bool, bool, u64, u64);

/// When the leader first saw a job, and when its group last got on, in monotonic time.
#[derive(Debug)]
struct Timing {
    mark: Mark,
    seen: Duration,
    advanced: Duration,
}

/// The timings of the open jobs.
#[derive(Debug, Default)]
pub(super) struct Stalls(HashMap<String, Timing>);

impl Stalls {
    /// Takes note of all open jobs. A member may wait for its group, and a job for the target: its
    /// node ends that wait.
    pub(super) fn observe(&mut self, jobs: &[NamedJob], now: Duration) {
        let known = std::mem::take(&mut self.0);
        for group in groups(jobs) {
            let stands = group.iter().all(|(id, job)| {
                job.target_error.is_empty() && known.get(id).is_some_and(|it| it.mark == mark(job))
            });
            for (id, job) in group {
                let before = known.get(id);
                let timing = Timing {
                    mark: mark(job),
                    seen: before.map_or(now, |it| it.seen),
                    advanced: before.filter(|_| stands).map_or(now, |it| it.advanced),
                };
                self.0.insert(id.clone(), timing);
            }
        }
    }

    fn age(&self, id: &str, now: Duration) -> Duration {
        now.saturating_sub(self.0.get(id).map_or(now, |it| it.advanced))
    }

    pub(super) fn activity(&self, group: &[&NamedJob], now: Duration) -> Activity {
        let seen = self.0.get(&group[0].0).map_or(now, |it| it.seen);
        if group.iter().any(|(_, job)| job.is_in_hook) {
            Activity::InHook
        } else if now.saturating_sub(seen) < JOB_TURN {
            Activity::Fresh
        } else {
            Activity::Slow
        }
    }

    /// How a job has ended, by its node's word or by its silence.
    pub(super) fn result(
        &self,
        (id, job): (&str, &Job),
        presence: Presence,
        now: Duration,
    ) -> Option<JobResult> {
        let (node, age) = (&job.node, self.age(id, now));
        let error = if let Some(result) = job.reported_result() {
            return Some(result.clone());
        } else if presence == Presence::Silent {
            silent(node)
        } else if !job.is_begun && age >= JOB_BEGIN {
            format!("node {node} takes no jobs; its agent may need an upgrade")
        } else if age >= JOB_STALL {
            format!(
                "node {node} did not get on for {} minutes",
                age.as_secs() / 60
            )
        } else {
            return None;
        };
        Some(JobResult {
            error,
            ..JobResult::default()
        })
    }
}

const fn mark(job: &Job) -> Mark {
    (
        job.is_begun,
        job.is_in_hook,
        job.done_bytes,
        job.total_bytes,
    )
}

/// No group is empty. A job that stands alone has its own.
pub(super) fn groups(jobs: &[NamedJob]) -> Vec<Vec<&NamedJob>> {
    let mut groups = BTreeMap::<&String, Vec<&NamedJob>>::new();
    for named in jobs {
        let first = named.1.group.first().unwrap_or(&named.0);
        groups.entry(first).or_default().push(named);
    }
    groups.into_values().collect()
}

pub(super) fn silent(node: &str) -> String {
    format!("node {node} is not connected")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_fails_when_nobody_begins_it_or_it_stands_still() {
        let mut stalls = Stalls::default();
        let mut job = Job::default();
        let mut fails = |job: &Job, now| {
            stalls.observe(&[("j".into(), job.clone())], now);
            stalls.result(("j", job), Presence::Heard, now).is_some()
        };
        assert!(!fails(&job, Duration::ZERO));
        assert!(fails(&job, JOB_BEGIN));
        job.is_begun = true;
        assert!(!fails(&job, JOB_BEGIN));
        job.done_bytes = 1;
        assert!(!fails(&job, JOB_STALL * 2));
        assert!(fails(&job, JOB_STALL * 3));
        job.target_error = "503 SlowDown".into();
        assert!(!fails(&job, JOB_STALL * 4));
    }

    #[test]
    fn a_member_may_wait_for_as_long_as_its_group_gets_on() {
        let member = Job {
            is_begun: true,
            group: vec!["a".into(), "b".into()],
            ..Job::default()
        };
        let mut jobs = ["a", "b"].map(|id| (id.to_owned(), member.clone()));
        let mut stalls = Stalls::default();
        stalls.observe(&jobs, Duration::ZERO);
        jobs[1].1.done_bytes = 1;
        stalls.observe(&jobs, JOB_STALL);
        let fails = |now| {
            stalls
                .result(("a", &member), Presence::Heard, now)
                .is_some()
        };
        assert!(!fails(JOB_STALL) && fails(JOB_STALL * 2));
    }
}
