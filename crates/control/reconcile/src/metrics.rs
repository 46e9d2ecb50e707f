//! Metrics of the control loop.

use metrics::{
    Counter, Gauge, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};
use pontoon_telemetry::Histogram;
use std::time::Duration;

const PLAN_SECONDS: &str = "pontoon_reconcile_plan_seconds";
const KEYS: &str = "pontoon_reconcile_keys_total";
const LOST_SIGNALS: &str = "pontoon_reconcile_lost_signals_total";
const KEYS_WAITING: &str = "pontoon_reconcile_keys_waiting";
const EVENTS_DROPPED: &str = "pontoon_reconcile_events_dropped_total";
const PODS: &str = "pontoon_scheduler_pods_total";
const ROUND_SECONDS: &str = "pontoon_scheduler_round_seconds";
const PODS_WAITING: &str = "pontoon_scheduler_pods_waiting";

/// The buckets of Kubernetes' work queues, from the microsecond in which the queue counts.
const QUEUE_SECONDS: &[f64] = &[1e-6, 1e-5, 1e-4, 0.001, 0.01, 0.1, 1.0, 10.0];

/// One controller's part of the queue, under the names of Kubernetes' work queues.
#[derive(Debug)]
pub(crate) struct WorkQueue {
    adds: Counter,
    retries: Counter,
    depth: Gauge,
    waited: Histogram,
    worked: Histogram,
}

impl WorkQueue {
    pub(crate) fn new(name: &'static str) -> Self {
        let seconds = |metric| Histogram::register(metric, &[("name", name)], QUEUE_SECONDS);
        Self {
            adds: counter!("workqueue_adds_total", "name" => name),
            retries: counter!("workqueue_retries_total", "name" => name),
            depth: gauge!("workqueue_depth", "name" => name),
            waited: seconds("workqueue_queue_duration_seconds"),
            worked: seconds("workqueue_work_duration_seconds"),
        }
    }

    pub(crate) fn added(&self) {
        self.adds.increment(1);
        self.depth.increment(1.0);
    }

    pub(crate) fn taken(&self, waited: Duration) {
        self.depth.decrement(1.0);
        self.waited.record(waited.as_secs_f64());
    }

    pub(crate) fn done(&self, worked: Duration, is_retried: bool) {
        self.worked.record(worked.as_secs_f64());
        self.retries.increment(u64::from(is_retried));
    }
}

impl Drop for WorkQueue {
    /// The queue ends with the leadership.
    fn drop(&mut self) {
        self.depth.set(0.0);
    }
}

/// Says what each metric is. Called once at start.
pub fn describe() {
    describe_histogram!(PLAN_SECONDS, "Time to make one plan, by controller.");
    describe_counter!(KEYS, "Keys that were planned, by controller and result.");
    describe_counter!(
        LOST_SIGNALS,
        "Keys with work that only a full pass found, by controller."
    );
    describe_gauge!(KEYS_WAITING, "Keys that wait to be planned.");
    describe_counter!(
        EVENTS_DROPPED,
        "Events given up because too many were waiting."
    );
    describe_counter!(PODS, "Pods that were placed, or found no node, by result.");
    describe_histogram!(ROUND_SECONDS, "Time of one round of placing pods.");
    describe_gauge!(PODS_WAITING, "Pods that wait for a node.");
}

/// A plan was made.
pub(crate) fn planned(controller: &'static str, took: Duration) {
    histogram!(PLAN_SECONDS, "controller" => controller).record(took.as_secs_f64());
}

/// A plan or proposal ended; `result` is `done`, `unchanged`, `conflict`, `fenced`, `failed` or `panicked`.
pub(crate) fn ended(controller: &'static str, result: &'static str) {
    counter!(KEYS, "controller" => controller, "result" => result).increment(1);
}

/// A full pass found work that no signal had announced.
pub(crate) fn lost_signal(controller: &'static str) {
    counter!(LOST_SIGNALS, "controller" => controller).increment(1);
}

/// Keys waiting to be planned.
pub(crate) fn waiting(keys: usize) {
    gauge!(KEYS_WAITING).set(u32::try_from(keys).unwrap_or(u32::MAX));
}

/// An event was dropped because too many were waiting.
pub(crate) fn event_dropped() {
    counter!(EVENTS_DROPPED).increment(1);
}

/// A scheduling round placed and refused so many pods.
pub(crate) fn scheduled(placed: usize, refused: usize, took: Duration) {
    counter!(PODS, "result" => "placed").increment(placed as u64);
    counter!(PODS, "result" => "unschedulable").increment(refused as u64);
    histogram!(ROUND_SECONDS).record(took.as_secs_f64());
}

/// Pods that wait for a node.
pub(crate) fn unscheduled(pods: usize) {
    gauge!(PODS_WAITING).set(u32::try_from(pods).unwrap_or(u32::MAX));
}
