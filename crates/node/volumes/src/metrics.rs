//! Counts work on volumes, under kubelet's names.

use metrics::counter;
use pontoon_telemetry::Histogram;
use std::time::Instant;

const STORAGE_ERRORS: &str = "storage_operation_errors_total";
const STORAGE_SECONDS: &str = "storage_operation_duration_seconds";

/// Kubelet's buckets for storage, in seconds, after its default ones for shorter times.
pub const OPERATION_SECONDS: &[f64] = &[
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 15.0, 25.0, 50.0, 120.0, 300.0,
    600.0,
];

/// Work on a volume, which is counted when it ends.
pub(crate) struct Operation(Instant);

impl Operation {
    pub(crate) fn begin() -> Self {
        Self(Instant::now())
    }

    pub(crate) fn end_of_mount<T, E>(self, plugin: &'static str, result: &Result<T, E>) {
        self.end_of_storage("volume_mount", plugin, result.is_err());
    }

    pub(crate) fn end_of_unmount<T, E>(self, plugin: &'static str, result: &Result<T, E>) {
        self.end_of_storage("volume_unmount", plugin, result.is_err());
    }

    fn end_of_storage(self, name: &'static str, plugin: &'static str, has_failed: bool) {
        let status = if has_failed {
            "fail-unknown"
        } else {
            "success"
        };
        let labels = [
            ("operation_name", name),
            ("volume_plugin", plugin),
            ("status", status),
        ];
        let seconds = self.0.elapsed().as_secs_f64();
        Histogram::register(STORAGE_SECONDS, &labels, OPERATION_SECONDS).record(seconds);
        counter!(STORAGE_ERRORS, "operation_name" => name, "volume_plugin" => plugin)
            .increment(u64::from(has_failed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_operations_that_fail_are_errors() {
        let registry = pontoon_telemetry::Metrics::install();
        for result in [Ok(()), Ok(()), Err(())] {
            Operation::begin().end_of_mount("x", &result);
        }
        let text = registry.render();
        for series in [
            r#"errors_total{operation_name="volume_mount",volume_plugin="x"} 1"#,
            r#"_count{operation_name="volume_mount",volume_plugin="x",status="success"} 2"#,
        ] {
            assert!(text.contains(series), "{series} in {text}");
        }
    }
}
