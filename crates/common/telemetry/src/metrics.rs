//! The metrics registry, and its text for Prometheus.
//!
//! Crates count with the macros of `metrics`. The `metrics.rs` of each crate has the names and
//! descriptions. A name is `pontoon_<component>_<noun>_<unit>[_total]`.

use crate::process;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::OnceLock, time::Duration};

/// How often histogram samples are sorted into their buckets. Until then, each sample needs 8
/// bytes. At 100,000 samples per second this is 4 MB.
const UPKEEP_PERIOD: Duration = Duration::from_secs(5);

/// Upper bounds of the buckets for times, in seconds. They go from a read in memory (50 µs) to the
/// time after which clients give up. Each is about twice the previous one.
pub const LATENCY_SECONDS: [f64; 18] = [
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5,
    1.0, 2.5, 5.0, 10.0, 30.0,
];

/// Upper bounds of the buckets for sizes, in bytes: 64 B to 16 MiB, each four times the previous
/// one.
pub const SIZE_BYTES: [f64; 10] = [
    64.0,
    256.0,
    1_024.0,
    4_096.0,
    16_384.0,
    65_536.0,
    262_144.0,
    1_048_576.0,
    4_194_304.0,
    16_777_216.0,
];

/// Upper bounds of the buckets for everything else, such as batch lengths.
pub const COUNTS: [f64; 11] = [
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 1_024.0, 4_096.0,
];

type Collector = fn() -> String;

static COLLECTORS: Mutex<BTreeMap<&str, Collector>> = Mutex::new(BTreeMap::new());

/// Adds the text of `collector` to every [`Metrics::render`], once for each `name`. This is for
/// series that end with an object: the registry never drops one.
#[doc(hidden)]
pub fn register_collector(name: &'static str, collector: Collector) {
    COLLECTORS.lock().insert(name, collector);
}

/// The registry for all components. A clone is cheap.
#[derive(Clone)]
pub struct Metrics {
    handle: PrometheusHandle,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Metrics {
    /// The registry of the process, which the macros of `metrics` use. Later calls return the same
    /// one, so that several servers can run in one test process.
    ///
    /// The first caller must make sure that [`Metrics::upkeep`] runs.
    #[must_use]
    pub fn install() -> Self {
        static INSTALLED: OnceLock<PrometheusHandle> = OnceLock::new();
        let handle = INSTALLED.get_or_init(|| {
            let recorder = builder().build_recorder();
            let handle = recorder.handle();
            if metrics::set_global_recorder(recorder).is_err() {
                tracing::warn!("another metrics recorder is installed: /metrics stays empty");
            }
            process::describe();
            handle
        });
        Self {
            handle: handle.clone(),
        }
    }

    /// All metrics in the text format of Prometheus (version 0.0.4), and what the process uses at
    /// this moment.
    #[must_use]
    pub fn render(&self) -> String {
        process::record();
        let mut text = self.handle.render();
        crate::histogram::render(&mut text);
        text.extend(COLLECTORS.lock().values().map(|collect| collect()));
        text
    }

    /// Keeps the memory of the registry bounded. Run it as a task during the whole life of the
    /// process.
    pub async fn upkeep(self) {
        let mut period = tokio::time::interval(UPKEEP_PERIOD);
        loop {
            period.tick().await;
            self.handle.run_upkeep();
        }
    }
}

/// The media type of [`Metrics::render`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

fn builder() -> PrometheusBuilder {
    let known = "the bounds are not empty";
    PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &LATENCY_SECONDS)
        .and_then(|builder| {
            builder.set_buckets_for_metric(Matcher::Suffix("_bytes".to_owned()), &SIZE_BYTES)
        })
        .and_then(|builder| builder.set_buckets(&COUNTS))
        .expect(known)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(work: impl FnOnce()) -> String {
        let recorder = builder().build_recorder();
        let handle = recorder.handle();
        metrics::with_local_recorder(&recorder, work);
        handle.render()
    }

    #[track_caller]
    fn assert_has(text: &str, part: &str) {
        assert!(text.contains(part), "{part} in:\n{text}");
    }

    #[test]
    fn what_is_counted_is_rendered_with_its_description() {
        let text = rendered(|| {
            metrics::describe_counter!("pontoon_test_requests_total", "Requests served.");
            metrics::counter!("pontoon_test_requests_total", "verb" => "get").increment(3);
        });
        assert_has(&text, "# HELP pontoon_test_requests_total Requests served.");
        assert_has(&text, "pontoon_test_requests_total{verb=\"get\"} 3");
    }

    #[test]
    fn durations_fall_into_latency_buckets() {
        let text = rendered(|| metrics::histogram!("pontoon_test_request_seconds").record(0.000_2));
        for bucket in ["{le=\"0.0001\"} 0", "{le=\"0.00025\"} 1"] {
            assert_has(
                &text,
                &format!("pontoon_test_request_seconds_bucket{bucket}"),
            );
        }
    }

    #[test]
    fn the_process_is_measured_when_rendered() {
        let text = rendered(|| {
            process::describe();
            process::record();
        });
        for name in [
            "process_resident_memory_bytes",
            "process_virtual_memory_bytes",
            "process_cpu_seconds_total",
            "process_open_fds",
            "process_start_time_seconds",
            "process_threads",
        ] {
            let line = text
                .lines()
                .find(|line| line.starts_with(&format!("{name} ")));
            let value = line.and_then(|line| line.split(' ').nth(1)?.parse::<f64>().ok());
            assert!(
                value.is_some_and(|value| value >= 0.0),
                "{name} in:\n{text}"
            );
        }
        assert!(
            !text.contains("process_resident_memory_bytes 0\n"),
            "{text}"
        );
    }

    #[test]
    fn installing_twice_gives_the_same_registry() {
        let (one, other) = (Metrics::install(), Metrics::install());
        metrics::counter!("pontoon_test_installed_total").increment(1);
        assert!(one.render().contains("pontoon_test_installed_total 1"));
        assert!(other.render().contains("pontoon_test_installed_total 1"));
    }
}
