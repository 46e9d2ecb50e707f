//! What the gateway counts. The agent fetches the counts and shows them among its own metrics.

use metrics::{counter, describe_counter, describe_gauge, gauge};
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const REQUESTS: &str = "pontoon_gateway_requests_total";
const TIME: &str = "pontoon_gateway_request_microseconds_total";
const SLOW: &str = "pontoon_gateway_slow_requests_total";
const RETRIES: &str = "pontoon_gateway_retries_total";
const CONNECTIONS: &str = "pontoon_gateway_connections_count";
const LINES_DROPPED: &str = "pontoon_gateway_log_lines_dropped_total";

const SLOW_MILLIS: [u32; 4] = [10, 100, 1_000, 10_000];

/// The counts of one route since they were last taken.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// By the first digit of the status.
    classes: [AtomicU64; 5],
    slow: [AtomicU64; SLOW_MILLIS.len()],
    micros: AtomicU64,
}

/// All counts since they were last taken.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) routes: Vec<(String, Counts)>,
    pub(crate) requests: Vec<(pontoon_routes::Target, u64)>,
    pub(crate) retries: u64,
    pub(crate) lines_dropped: u64,
    pub(crate) connections: usize,
}

/// Describes every metric.
pub fn describe() {
    describe_counter!(
        REQUESTS,
        "Requests from outside, by route and class of status."
    );
    describe_counter!(TIME, "Time that these requests took, by route.");
    describe_counter!(SLOW, "Requests that took longer than over_ms, by route.");
    describe_counter!(RETRIES, "Tries of requests after their first.");
    describe_gauge!(CONNECTIONS, "Open connections of clients.");
    describe_counter!(
        LINES_DROPPED,
        "Lines of the access log that were not written."
    );
}

impl Counts {
    pub(crate) fn add(&self, status: u16, took: Duration) {
        self.classes[usize::from(status / 100).clamp(1, 5) - 1].fetch_add(1, Relaxed);
        self.micros.fetch_add(took.as_micros() as u64, Relaxed);
        for (count, millis) in self.slow.iter().zip(SLOW_MILLIS) {
            if took.as_millis() >= millis.into() {
                count.fetch_add(1, Relaxed);
            }
        }
    }

    pub(crate) fn take(&self) -> Option<Self> {
        let take = |count: &AtomicU64| AtomicU64::new(count.swap(0, Relaxed));
        let used = self.classes.iter().any(|count| count.load(Relaxed) > 0);
        used.then(|| Self {
            classes: self.classes.each_ref().map(take),
            slow: self.slow.each_ref().map(take),
            micros: take(&self.micros),
        })
    }
}

impl Tally {
    pub(crate) fn record(self) {
        counter!(RETRIES).increment(self.retries);
        counter!(LINES_DROPPED).increment(self.lines_dropped);
        gauge!(CONNECTIONS).set(self.connections as f64);
        for (route, counts) in self.routes {
            for (count, class) in counts.classes.into_iter().zip(1..) {
                counter!(REQUESTS, "route" => route.clone(), "code" => format!("{class}xx"))
                    .increment(count.into_inner());
            }
            for (count, millis) in counts.slow.into_iter().zip(SLOW_MILLIS) {
                counter!(SLOW, "route" => route.clone(), "over_ms" => millis.to_string())
                    .increment(count.into_inner());
            }
            counter!(TIME, "route" => route).increment(counts.micros.into_inner());
        }
    }
}
