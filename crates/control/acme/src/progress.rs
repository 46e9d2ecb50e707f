//! The attempts for one certificate, and when the next may begin. A Secret keeps them for the next leader.

use crate::limits::{BACKOFF_MINUTES, REPLACEMENTS_COUNT, RESUMES_COUNT, WEEK};
use crate::wishes::Wish;
use crate::{Store, StoreError, secret};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The label of these Secrets.
pub(crate) const LABEL: &str = "acme.pontoon/order";
const KEY: &str = "progress";

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Progress {
    circumstances: String,
    /// Since the last success. Those that are not failures run, or were interrupted.
    attempts: usize,
    pub(crate) failures: usize,
    not_before: Timestamp,
    /// Why the last attempt failed.
    problem: Option<String>,
    /// An order that may still give a certificate.
    pub(crate) order: Option<OpenOrder>,
    /// When the last certificate was due for renewal.
    renewal: Timestamp,
    /// When certificates were replaced before they were due.
    replaced: Vec<Timestamp>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct OpenOrder {
    pub(crate) url: String,
    /// The private key of the certificate in PEM.
    pub(crate) key: String,
}

impl Progress {
    pub(crate) fn of(object: &Value) -> Self {
        let stored = secret::get(object, KEY).and_then(|json| serde_json::from_str(&json).ok());
        stored.unwrap_or_default()
    }

    /// The stored progress. In other circumstances only the open order is left of it.
    pub(crate) fn load(store: &dyn Store, wish: &Wish) -> Self {
        let stored = Self::of(&secret::own(store, &wish.id(), LABEL));
        let circumstances = wish.circumstances();
        if stored.circumstances == circumstances {
            return stored;
        }
        Self {
            circumstances,
            order: stored.order,
            ..Self::default()
        }
    }

    pub(crate) async fn save(&self, store: &dyn Store, wish: &Wish) -> Result<(), StoreError> {
        let mut object = secret::own(store, &wish.id(), LABEL);
        secret::set(&mut object, KEY, &json!(self).to_string());
        store.put(object).await
    }

    /// Until when no attempt may begin, and why.
    pub(crate) fn wait(&self, now: Timestamp) -> Option<(Timestamp, &str)> {
        let wait = match &self.problem {
            Some(problem) => (self.not_before, problem.as_str()),
            None if self.attempts > self.failures + RESUMES_COUNT => (
                self.not_before,
                "the leader changed during several attempts",
            ),
            None if self.replaced.len() >= REPLACEMENTS_COUNT => (
                self.renewal.min(self.replaced[0] + WEEK),
                "its Secret was deleted or overwritten too often this week",
            ),
            None => return None,
        };
        // No wait exceeds a week. One far beyond that was set by a clock that was ahead.
        (now < wait.0 && wait.0.duration_since(now) < WEEK * 2).then_some(wait)
    }

    pub(crate) fn is_stale(&self, now: Timestamp) -> bool {
        now.duration_since(self.not_before) > WEEK
    }

    pub(crate) fn begin(&mut self, now: Timestamp) {
        self.attempts += 1;
        self.problem = None;
        self.not_before = now + self.backoff();
    }

    pub(crate) fn fail(&mut self, problem: String, retry_at: Option<Timestamp>, now: Timestamp) {
        self.failures += 1;
        self.problem = Some(problem);
        self.not_before = (now + self.backoff()).max(retry_at.unwrap_or(now));
    }

    pub(crate) fn succeed(&mut self, renewal: Timestamp, now: Timestamp) {
        self.replaced
            .retain(|then| now.duration_since(*then) < WEEK);
        self.replaced.extend((now < self.renewal).then_some(now));
        (self.attempts, self.failures, self.renewal) = (0, 0, renewal);
    }

    fn backoff(&self) -> SignedDuration {
        SignedDuration::from_mins(
            BACKOFF_MINUTES[self.attempts.clamp(1, BACKOFF_MINUTES.len()) - 1],
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The minutes at which six attempts begin that all end in this way.
    fn minutes(end: impl Fn(&mut Progress, Timestamp)) -> [i64; 6] {
        let (mut progress, mut now) = (Progress::default(), Timestamp::UNIX_EPOCH);
        std::array::from_fn(|_| {
            now = progress.wait(now).map_or(now, |(until, _)| until);
            progress.begin(now);
            end(&mut progress, now);
            now.as_second() / 60
        })
    }

    #[test]
    fn failures_stay_below_five_an_hour_and_heed_retry_after() {
        assert_eq!(
            minutes(|it, now| it.fail("no".into(), None, now)),
            [0, 1, 5, 21, 81, 321]
        );
        let hour = SignedDuration::from_hours(1);
        assert_eq!(
            minutes(|it, now| it.fail("no".into(), Some(now + hour), now))[..3],
            [0, 60, 120]
        );
    }

    #[test]
    fn a_failure_under_a_clock_that_was_far_ahead_delays_no_renewal() {
        let (mut progress, now) = (Progress::default(), Timestamp::UNIX_EPOCH);
        progress.fail("expired".into(), None, now + WEEK * 52);
        assert_eq!(progress.wait(now), None);
    }

    #[test]
    fn leaders_that_change_all_the_time_back_off_too() {
        assert_eq!(minutes(|_, _| ()), [0, 0, 0, 0, 60, 300]);
    }

    #[test]
    fn a_secret_that_is_always_deleted_gets_four_certificates_a_week() {
        assert_eq!(
            minutes(|it, now| it.succeed(now + WEEK * 8, now))[3..5],
            [0, WEEK.as_mins()]
        );
    }
}
