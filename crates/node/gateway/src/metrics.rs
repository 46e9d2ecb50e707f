//! What the gateway counts. The agent fetches the counts and shows them among its own metrics.

use metrics::{counter, describe_counter, describe_gauge, gauge};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const REQUESTS: &str = "pontoon_gateway_requests_total";
const TIME: &str = "pontoon_gateway_request_microseconds_total";
const SLOW: &str = "pontoon_gateway_slow_requests_total";
const RETRIES: &str = "pontoon_gateway_retries_total";
const CONNECTIONS: &str = "pontoon_gateway_connections_count";
const LINES_DROPPED: &str = "pontoon_gateway_log_lines_dropped_total";

const SLOW_MILLIS: [u32; 4] = [10, 100, 1_000, 10_000];

/// The label of requests that match no route.
pub(crate) const UNROUTED: &str = "none";

pub(crate) static ROUTE_TOTALS: Mutex<RouteTotals> = Mutex::new(RouteTotals(BTreeMap::new()));

/// The series of the routes that exist. It displays in the text format of Prometheus.
pub(crate) struct RouteTotals(BTreeMap<String, Counts>);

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
    /// All routes of the table, also idle ones.
    #[serde(default)]
    pub(crate) existing: BTreeSet<String>,
    pub(crate) requests: Vec<(pontoon_routes::Target, u64)>,
    #[serde(default)]
    pub(crate) traffic: crate::traffic::TrafficSamples,
    pub(crate) retries: u64,
    pub(crate) lines_dropped: u64,
    pub(crate) connections: usize,
}

/// Describes the metrics of the whole gateway.
pub fn describe() {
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

    fn all(&self) -> impl Iterator<Item = &AtomicU64> {
        self.classes.iter().chain(&self.slow).chain([&self.micros])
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
        ROUTE_TOTALS.lock().update(self);
    }
}

impl RouteTotals {
    fn update(&mut self, tally: Tally) {
        for (route, counts) in tally.routes {
            for (total, count) in self.0.entry(route).or_default().all().zip(counts.all()) {
                total.fetch_add(count.load(Relaxed), Relaxed);
            }
        }
        self.0
            .retain(|route, _| route == UNROUTED || tally.existing.contains(route));
    }
}

impl Display for RouteTotals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return Ok(());
        }
        describe_counter(
            f,
            REQUESTS,
            "Requests from outside, by route and class of status.",
        )?;
        for (route, counts) in &self.0 {
            for (count, class) in counts.classes.iter().zip(1..) {
                let count = count.load(Relaxed);
                writeln!(
                    f,
                    "{REQUESTS}{{route={route:?},code=\"{class}xx\"}} {count}"
                )?;
            }
        }
        describe_counter(f, SLOW, "Requests that took longer than over_ms, by route.")?;
        for (route, counts) in &self.0 {
            for (count, millis) in counts.slow.iter().zip(SLOW_MILLIS) {
                let count = count.load(Relaxed);
                writeln!(f, "{SLOW}{{route={route:?},over_ms=\"{millis}\"}} {count}")?;
            }
        }
        describe_counter(f, TIME, "Time that these requests took, by route.")?;
        for (route, counts) in &self.0 {
            writeln!(
                f,
                "{TIME}{{route={route:?}}} {}",
                counts.micros.load(Relaxed)
            )?;
        }
        Ok(())
    }
}

fn describe_counter(f: &mut fmt::Formatter<'_>, name: &str, help: &str) -> fmt::Result {
    writeln!(f, "# HELP {name} {help}\n# TYPE {name} counter")
}

/// The series of each route, as of the last [`crate::Supervisor::check`], for Prometheus.
#[doc(hidden)]
pub fn route_metrics() -> String {
    ROUTE_TOTALS.lock().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_route_keeps_its_series_and_a_deleted_one_loses_them() {
        let mut totals = RouteTotals(BTreeMap::new());
        let mut check = |asked: &[&str], existing: &[&str]| {
            let routes = asked.iter().map(|route| {
                let counts = Counts::default();
                counts.add(200, Duration::from_millis(20));
                (route.to_string(), counts)
            });
            totals.update(Tally {
                routes: routes.collect(),
                existing: existing.iter().map(ToString::to_string).collect(),
                ..Tally::default()
            });
            totals.to_string()
        };
        check(&["web"], &["web"]);
        assert!(check(&["web", "review"], &["web", "review"]).contains("review"));
        let text = check(&["review"], &["web"]);
        assert!(text.contains("{route=\"web\",code=\"2xx\"} 2\n"), "{text}");
        assert!(text.contains("{route=\"web\"} 40000\n"), "{text}");
        assert!(!text.contains("review"), "{text}");
    }
}
