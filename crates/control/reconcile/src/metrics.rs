//! Metrics of the control loop.

use metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use std::time::Duration;

const PLAN_SECONDS: &str = "pontoon_reconcile_plan_seconds";
const KEYS: &str = "pontoon_reconcile_keys_total";
const LOST_SIGNALS: &str = "pontoon_reconcile_lost_signals_total";
const KEYS_WAITING: &str = "pontoon_reconcile_keys_waiting";
const EVENTS_DROPPED: &str = "pontoon_reconcile_events_dropped_total";
const PODS: &str = "pontoon_scheduler_pods_total";
const ROUND_SECONDS: &str = "pontoon_scheduler_round_seconds";
const PODS_WAITING: &str = "pontoon_scheduler_pods_waiting";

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
