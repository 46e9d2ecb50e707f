//! The parts of a pod that quotas read. They cost a fraction of the whole pod to decode.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Affinity, PodAffinityTerm, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use pontoon_api::pod::{self, Amounts};
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct QuotaPod {
    metadata: Metadata,
    pub(super) spec: Spec,
    pub(super) status: Status,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    deletion_timestamp: Option<Time>,
    deletion_grace_period_seconds: Option<i64>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Spec {
    containers: Option<Vec<Container>>,
    init_containers: Option<Vec<Container>>,
    resources: Option<ResourceRequirements>,
    affinity: Option<Box<Affinity>>,
    pub(super) overhead: Option<BTreeMap<String, Quantity>>,
    pub(super) active_deadline_seconds: Option<i64>,
    pub(super) priority_class_name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    container_statuses: Option<Vec<Container>>,
    init_container_statuses: Option<Vec<Container>>,
    resources: Option<ResourceRequirements>,
    pub(super) phase: Option<String>,
    pub(super) qos_class: Option<String>,
}

/// A container or its status.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    resources: Option<ResourceRequirements>,
    restart_policy: Option<String>,
}

impl QuotaPod {
    /// Its requests or limits without the overhead: the most that runs at one time. What is being
    /// resized counts at least with what it still has.
    pub(super) fn held(&self, side: fn(Option<&ResourceRequirements>) -> Amounts) -> Amounts {
        let (spec, status) = (&self.spec, &self.status);
        let statuses = status.container_statuses.iter();
        let statuses = statuses.chain(&status.init_container_statuses).flatten();
        let actual = BTreeMap::from_iter(statuses.rev().map(|it| (&it.name, &it.resources)));
        let larger = |desired: &Option<_>, actual: Option<&Option<_>>| {
            let mut amounts = side(desired.as_ref());
            pod::raise(&mut amounts, side(actual.and_then(Option::as_ref)));
            amounts
        };
        let own = |it: &Container| larger(&it.resources, actual.get(&it.name).copied());
        let init = spec.init_containers.iter().flatten();
        let init = init.map(|it| (own(it), it.restart_policy.as_deref() == Some("Always")));
        let whole = spec.resources.is_some().then_some(&status.resources);
        let containers = spec.containers.iter().flatten().map(own);
        pod::at_one_time(init, containers, larger(&spec.resources, whole))
    }

    /// The cpu and memory that a quota limits and containers do not state.
    pub(super) fn unstated(&self, hard: &Amounts) -> Option<String> {
        let spec = &self.spec;
        if (spec.resources.iter()).any(|it| it.requests.is_some() || it.limits.is_some()) {
            return None;
        }
        let missing = hard.keys().filter_map(|name| {
            let (side, resource) = name.split_once('.').unwrap_or(("requests", name));
            let states = |it: &ResourceRequirements| match side {
                "limits" => it.limits.iter().any(|it| it.contains_key(resource)),
                _ => it.requests.iter().any(|it| it.contains_key(resource)),
            };
            let all = spec.containers.iter().chain(&spec.init_containers);
            let silent = all.flatten().filter(|it| !it.resources.iter().any(states));
            let silent = Vec::from_iter(silent.map(|it| &*it.name));
            (matches!(resource, "cpu" | "memory") && !silent.is_empty())
                .then(|| format!("{name} for: {}", silent.join(",")))
        });
        Some(missing.collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
    }

    /// From when a deleted pod does not count: a pod on a lost node must not block its replacement.
    pub(super) fn overdue_at(&self) -> Option<Timestamp> {
        let end = self.metadata.deletion_timestamp.as_ref()?.0;
        let grace = self.metadata.deletion_grace_period_seconds?;
        end.checked_add(SignedDuration::from_secs(grace)).ok()
    }

    pub(super) fn crosses_namespaces(&self) -> bool {
        let crosses = |term: &PodAffinityTerm| {
            term.namespaces.iter().any(|it| !it.is_empty()) || term.namespace_selector.is_some()
        };
        // Affinity and anti-affinity have the same fields in two types.
        macro_rules! any_term {
            ($side:expr) => {
                $side.iter().any(|it| {
                    let required = &it.required_during_scheduling_ignored_during_execution;
                    let preferred = &it.preferred_during_scheduling_ignored_during_execution;
                    let preferred = preferred.iter().flatten().map(|it| &it.pod_affinity_term);
                    required.iter().flatten().chain(preferred).any(crosses)
                })
            };
        }
        let affinity = self.spec.affinity.as_ref();
        affinity.is_some_and(|it| any_term!(it.pod_affinity) || any_term!(it.pod_anti_affinity))
    }
}
