//! When the leader gives up on a job. A new leader gives each job its whole time again.

use super::Presence;
use crate::limits::{JOB_BEGIN, JOB_STALL, JOB_TURN};
use crate::records::{Job, JobResult};
use std::collections::HashMap;
use std::time::Duration;

/// Whether a job is begun, and its bytes that are done and to do.
type Mark = (bool, u64, u64);

/// Since when each job has not got on, in monotonic time.
#[derive(Debug, Default)]
pub(super) struct Stalls(HashMap<String, (Mark, Duration)>);

impl Stalls {
    /// Takes note of all open jobs.
    pub(super) fn observe(&mut self, jobs: &[(String, Job)], now: Duration) {
        let known = std::mem::take(&mut self.0);
        for (id, job) in jobs {
            let mark = (job.is_begun, job.done_bytes, job.total_bytes);
            let same = known.get(id).copied().filter(|(known, _)| *known == mark);
            self.0.insert(id.clone(), same.unwrap_or((mark, now)));
        }
    }

    fn age(&self, id: &str, now: Duration) -> Duration {
        let since = self.0.get(id).map_or(now, |(_, since)| *since);
        now.saturating_sub(since)
    }

    /// Whether a job counts among those that run at once.
    pub(super) fn has_turn(&self, id: &str, job: &Job, now: Duration) -> bool {
        job.is_begun || self.age(id, now) < JOB_TURN
    }

    /// How a job has ended, by its node's word or by its silence.
    pub(super) fn result(
        &self,
        (id, job): (&str, &Job),
        presence: Presence,
        now: Duration,
    ) -> Option<JobResult> {
        let (node, age) = (&job.node, self.age(id, now));
        let error = if job.result.is_some() {
            return job.result.clone();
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
    }
}
