//! The worker behind one probe of one running container: when it is due and what its answers add up to.
//!
//! Until its first success, a readiness or startup probe is also made between its periods. Such an
//! extra probe can only help: its success counts, and its failure does not.

use crate::input::{ProbeKind, ProbeOutcome};
use crate::limits::{
    EXTRA_EXEC_AGE_DIVISOR, EXTRA_PROBE_AGE_DIVISOR, EXTRA_PROBE_PAUSE_MIN,
    EXTRA_PROBE_REST_FACTOR, EXTRA_PROBES_FOR,
};
use crate::restart::{later, since};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Probe;
use std::time::Duration;

/// What a change of a probe's answer means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It crossed its success threshold.
    Passed,
    /// It crossed its failure threshold.
    Failed,
}

/// A probe that is under way.
#[derive(Clone, Copy, Debug)]
struct Flight {
    began: Timestamp,
    is_extra: bool,
}

/// The extra probes of one that has not succeeded yet.
#[derive(Clone, Copy, Debug)]
struct Extras {
    age_divisor: u32,
    /// When the first probe began.
    first: Option<Timestamp>,
    next: Option<Timestamp>,
}

impl Extras {
    /// Sets the next one after a probe that has not succeeded.
    fn schedule(&mut self, flight: Flight, now: Timestamp) {
        let age = since(now, *self.first.get_or_insert(flight.began));
        let pause = EXTRA_PROBE_PAUSE_MIN
            .max(age / self.age_divisor)
            .max(since(now, flight.began).saturating_mul(EXTRA_PROBE_REST_FACTOR));
        self.next = (age < EXTRA_PROBES_FOR).then(|| later(now, pause));
    }
}

/// One probe of one attempt.
#[derive(Clone, Debug)]
pub(crate) struct Prober {
    pub(crate) kind: ProbeKind,
    pub(crate) grace_seconds: Option<i64>,
    initial_delay: Duration,
    period: Duration,
    timeout: Duration,
    success_threshold: u32,
    failure_threshold: u32,
    /// When it is due; `None` while it is held back, or was answered for good.
    next: Option<Timestamp>,
    extras: Option<Extras>,
    in_flight: Option<Flight>,
    last: Option<bool>,
    run: u32,
    pub(crate) verdict: Option<Verdict>,
}

fn seconds(value: Option<i32>, default: u64, least: u64) -> Duration {
    let value = value.map_or(default, |v| u64::try_from(v).unwrap_or(0));
    Duration::from_secs(value.max(least))
}

fn count(value: Option<i32>, default: u32) -> u32 {
    value
        .and_then(|v| u32::try_from(v).ok())
        .filter(|v| *v > 0)
        .unwrap_or(default)
}

impl Prober {
    /// A probe with Kubernetes' defaults where the spec is silent; not due until [`Prober::begin`].
    pub(crate) fn new(kind: ProbeKind, spec: &Probe) -> Self {
        Self {
            kind,
            grace_seconds: spec.termination_grace_period_seconds,
            initial_delay: seconds(spec.initial_delay_seconds, 0, 0),
            period: seconds(spec.period_seconds, 10, 1),
            timeout: seconds(spec.timeout_seconds, 1, 1),
            success_threshold: count(spec.success_threshold, 1),
            failure_threshold: count(spec.failure_threshold, 3),
            next: None,
            extras: (kind != ProbeKind::Liveness).then_some(Extras {
                age_divisor: match spec.exec {
                    Some(_) => EXTRA_EXEC_AGE_DIVISOR,
                    None => EXTRA_PROBE_AGE_DIVISOR,
                },
                first: None,
                next: None,
            }),
            in_flight: None,
            last: None,
            run: 0,
            verdict: None,
        }
    }

    /// Whether it is made in a pod that is `up`, or on its way out, and of a container that is `stopping`, or not.
    pub(crate) fn goes_on(&self, up: bool, stopping: bool) -> bool {
        if up {
            !stopping
        } else {
            self.kind == ProbeKind::Readiness
        }
    }

    /// Lets it run: first when the container has run for the initial delay.
    pub(crate) fn begin(&mut self, started_at: Timestamp, now: Timestamp) {
        if self.next.is_none() && self.in_flight.is_none() {
            self.next = Some(later(started_at, self.initial_delay).max(now));
        }
    }

    /// Takes it as due: returns the timeout to run it with.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> Option<Duration> {
        self.due().filter(|due| *due <= now)?;
        let is_extra = self.next.is_some_and(|next| next > now);
        self.in_flight = Some(Flight {
            began: now,
            is_extra,
        });
        if !is_extra {
            self.next = Some(later(now, self.period));
        }
        Some(self.timeout)
    }

    /// When it is due, unless it is under way.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let regular = self.next.filter(|_| self.in_flight.is_none())?;
        let extra = self.extras.and_then(|extras| extras.next);
        Some(extra.map_or(regular, |extra| extra.min(regular)))
    }

    /// Whether the probe under way is an extra one.
    pub(crate) fn is_extra(&self) -> bool {
        self.in_flight.is_some_and(|flight| flight.is_extra)
    }

    /// From here on it is made only once in each period.
    pub(crate) fn end_extras(&mut self) {
        self.extras = None;
    }

    /// Counts an answer; a verdict is returned each time a threshold is met.
    pub(crate) fn answered(&mut self, outcome: &ProbeOutcome, now: Timestamp) -> Option<Verdict> {
        let (is_extra, flight) = (self.is_extra(), self.in_flight.take());
        let success = *outcome == ProbeOutcome::Success;
        if success {
            self.end_extras();
        } else if let (Some(extras), Some(flight)) = (&mut self.extras, flight) {
            extras.schedule(flight, now);
        }
        match outcome {
            // The successes that a threshold asks for are whole periods apart.
            ProbeOutcome::Success if is_extra => self.next = Some(later(now, self.period)),
            ProbeOutcome::Failure(_) if is_extra => return None,
            ProbeOutcome::Unknown(_) => return None,
            ProbeOutcome::Success | ProbeOutcome::Failure(_) => {}
        }
        if self.last == Some(success) {
            self.run = self.run.saturating_add(1);
        } else {
            self.last = Some(success);
            self.run = 1;
        }
        let (threshold, verdict) = if success {
            (self.success_threshold, Verdict::Passed)
        } else {
            (self.failure_threshold, Verdict::Failed)
        };
        if self.run < threshold {
            return None;
        }
        self.verdict = Some(verdict);
        if self.kind == ProbeKind::Startup && success {
            self.next = None;
        }
        Some(verdict)
    }

    /// Counts an answer as Docker does. A check that cannot run has failed, and no failure counts
    /// in the start period before the first success.
    pub(crate) fn answered_as_health_check(
        &mut self,
        outcome: &ProbeOutcome,
        is_early: bool,
        now: Timestamp,
    ) -> Option<Verdict> {
        let counted = match outcome {
            ProbeOutcome::Success => ProbeOutcome::Success,
            _ if is_early && self.verdict.is_none() => ProbeOutcome::Unknown(String::new()),
            _ => ProbeOutcome::Failure(String::new()),
        };
        self.answered(&counted, now)
    }

    /// Treats it as passed, for a container that was ready before the agent restarted.
    pub(crate) fn assume_passed(&mut self) {
        self.end_extras();
        self.verdict = Some(Verdict::Passed);
    }

    pub(crate) fn passed(&self) -> bool {
        self.verdict == Some(Verdict::Passed)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn prober(kind: ProbeKind, spec: serde_json::Value) -> Prober {
        Prober::new(kind, &serde_json::from_value(spec).unwrap())
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn the_first_probe_waits_for_the_initial_delay_and_the_next_for_the_period() {
        let mut probe = prober(
            ProbeKind::Liveness,
            serde_json::json!({"initialDelaySeconds": 5, "periodSeconds": 3, "timeoutSeconds": 2}),
        );
        probe.begin(at(0), at(1));
        assert_eq!(probe.due(), Some(at(5)));
        assert_eq!(probe.take_due(at(4)), None);
        assert_eq!(probe.take_due(at(5)), Some(Duration::from_secs(2)));
        assert_eq!(probe.due(), None);
        probe.answered(&ProbeOutcome::Success, at(5));
        assert_eq!(probe.due(), Some(at(8)));
    }

    #[test]
    fn failures_have_to_follow_each_other() {
        let mut probe = prober(
            ProbeKind::Liveness,
            serde_json::json!({"failureThreshold": 2}),
        );
        let failure = ProbeOutcome::Failure(String::new());
        let mut answered = |outcome| probe.answered(outcome, at(0));
        let unknown = ProbeOutcome::Unknown(String::new());
        assert_eq!(answered(&failure), None);
        assert_eq!(answered(&ProbeOutcome::Success), Some(Verdict::Passed));
        assert_eq!(answered(&failure), None);
        assert_eq!(answered(&unknown), None);
        assert_eq!(answered(&failure), Some(Verdict::Failed));
    }

    /// Probes a program that starts at 0 ms and is well from `well_from` on, for an hour or until a
    /// verdict. Gives the times at which probes began, and the verdict.
    fn run(mut probe: Prober, well_from: i64, takes: u64) -> (Vec<i64>, Option<Verdict>) {
        let (mut times, mut now) = (Vec::new(), at(0));
        probe.begin(now, now);
        while now < at(3_600) {
            now = now.max(probe.due().unwrap());
            probe.take_due(now).unwrap();
            times.push(now.as_millisecond());
            let outcome = if now.as_millisecond() < well_from {
                ProbeOutcome::Failure(String::new())
            } else {
                ProbeOutcome::Success
            };
            now += Duration::from_millis(takes);
            if let Some(verdict) = probe.answered(&outcome, now) {
                return (times, Some(verdict));
            }
        }
        (times, None)
    }

    fn readiness(spec: serde_json::Value) -> Prober {
        let mut probe = prober(ProbeKind::Readiness, spec);
        probe.failure_threshold = u32::MAX;
        probe
    }

    #[test]
    fn a_program_is_found_well_within_100_ms_or_a_hundredth_of_its_start() {
        for well_from in [1, 500, 2_345, 9_999, 10_001, 60_001, 299_000] {
            let (times, verdict) = run(readiness(serde_json::json!({})), well_from, 0);
            assert_eq!(verdict, Some(Verdict::Passed));
            let late = times.last().unwrap() - well_from;
            assert!(
                late <= (well_from / 100).max(100),
                "{late} ms after {well_from}"
            );
        }
    }

    #[test]
    fn extra_probes_keep_the_initial_delay_and_the_periods_between_successes() {
        let spec = serde_json::json!({"initialDelaySeconds": 5, "successThreshold": 3});
        let (times, _) = run(readiness(spec), 5_150, 0);
        assert_eq!(times, [5_000, 5_100, 5_200, 15_200, 25_200]);
    }

    #[test]
    fn extra_failures_do_not_use_up_the_time_of_a_startup_probe() {
        let probe = prober(ProbeKind::Startup, serde_json::json!({}));
        let (times, verdict) = run(probe, i64::MAX, 0);
        assert_eq!(
            (times.last(), verdict),
            (Some(&20_000), Some(Verdict::Failed))
        );
    }

    #[test]
    fn a_liveness_probe_has_no_extra_ones() {
        let probe = prober(ProbeKind::Liveness, serde_json::json!({}));
        assert_eq!(run(probe, i64::MAX, 0).0, [0, 10_000, 20_000]);
    }

    #[test]
    fn a_program_that_is_never_well_costs_a_bounded_number_of_extra_probes() {
        let extra = |spec| run(readiness(spec), i64::MAX, 0).0.len() - 361;
        assert!((400..=450).contains(&extra(serde_json::json!({}))));
        assert!((40..=70).contains(&extra(serde_json::json!({"exec": {}}))));
        let (slow, _) = run(readiness(serde_json::json!({})), 6_000, 500);
        assert_eq!(slow, [0, 2_500, 5_000, 7_500]);
    }
}
