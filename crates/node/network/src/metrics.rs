//! What the data plane measures.

use std::time::Duration;

/// How long it took to give a pod its namespace and address, in seconds.
pub const ATTACH_SECONDS: &str = "pontoon_network_attach_seconds";
/// How long one transaction of rules took, in seconds.
pub const RULES_SECONDS: &str = "pontoon_network_rules_seconds";
/// Floating addresses that this process holds.
pub const ADDRESSES_COUNT: &str = "pontoon_network_floating_addresses_count";
/// Attached pods.
pub const PODS_COUNT: &str = "pontoon_network_pods_count";
/// Services with rules.
pub const SERVICES_COUNT: &str = "pontoon_network_services_count";
/// Repairs of what another program had changed.
pub const REPAIRS_TOTAL: &str = "pontoon_network_repairs_total";
/// Entries of the conntrack table.
const CONNTRACK_COUNT: &str = "pontoon_network_conntrack_entries_count";
/// The most that it takes.
const CONNTRACK_LIMIT_COUNT: &str = "pontoon_network_conntrack_limit_count";

/// Says what each metric is. Called once at start.
pub fn describe() {
    metrics::describe_histogram!(
        ATTACH_SECONDS,
        "Time to give a pod its namespace and address."
    );
    metrics::describe_histogram!(RULES_SECONDS, "Time one change of service rules took.");
    metrics::describe_gauge!(
        ADDRESSES_COUNT,
        "Floating addresses that this process holds."
    );
    metrics::describe_gauge!(PODS_COUNT, "Pods that are attached to the network.");
    metrics::describe_gauge!(SERVICES_COUNT, "Services that have rules.");
    metrics::describe_gauge!(CONNTRACK_COUNT, "Entries of the conntrack table.");
    metrics::describe_gauge!(CONNTRACK_LIMIT_COUNT, "The limit of the conntrack table.");
    metrics::describe_counter!(
        REPAIRS_TOTAL,
        "Repairs of what another program had changed."
    );
}

pub(crate) fn repaired() {
    metrics::counter!(REPAIRS_TOTAL).increment(1);
}

pub(crate) fn conntrack(entries: usize, limit: usize) {
    metrics::gauge!(CONNTRACK_COUNT).set(entries as f64);
    metrics::gauge!(CONNTRACK_LIMIT_COUNT).set(limit as f64);
}

pub(crate) fn addresses_count(addresses: usize) {
    metrics::gauge!(ADDRESSES_COUNT).set(addresses as f64);
}

pub(crate) fn attached(took: Duration, pods: usize) {
    metrics::histogram!(ATTACH_SECONDS).record(took.as_secs_f64());
    pods_count(pods);
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a node holds fewer than 2^52 pods"
)]
pub(crate) fn pods_count(pods: usize) {
    metrics::gauge!(PODS_COUNT).set(pods as f64);
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a cluster holds fewer than 2^52 services"
)]
pub(crate) fn rules(took: Duration, services: usize) {
    metrics::histogram!(RULES_SECONDS).record(took.as_secs_f64());
    metrics::gauge!(SERVICES_COUNT).set(services as f64);
}
