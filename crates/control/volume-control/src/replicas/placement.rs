//! Which nodes should keep a volume's images, and which should be its primary. It is pure.

use super::has_passed;
use super::nodes::{NodeState, is_gone};
use super::notes::shortened;
use super::workload::{Capacity, Workload};
use crate::limits::{CANDIDATE_PATIENCE, REBUILD_DELAY, REBUILDS_PER_NODE};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::volume;
use pontoon_objects::internal::find_readable;
use pontoon_objects::internal::replication::{ReplicatedVolume, capable_nodes};
use pontoon_objects::volumes::left_on;
use pontoon_replication::internal::{Activity, Nodes, Phase};
use pontoon_scheduler::suitability::{NodeRules, Suitability};
use pontoon_state::View;

/// How many of the requested replicas the cluster can keep.
pub(super) fn possible_copies(view: &View, requested: u8) -> u8 {
    let mut nodes = capable_nodes(view).filter(|it| !is_gone(view, it));
    if nodes.nth(2).is_some() { requested } else { 2 }
}

/// What is wrong with a replica, for people.
pub(super) fn error(view: &View, record: &ReplicatedVolume, node: &str) -> Option<String> {
    if !NodeState::get(view, node).is_healthy {
        return Some("its node is not ready".to_owned());
    }
    let fault = record
        .protocol
        .reports
        .get(node)
        .and_then(|it| it.fault.as_ref());
    let why = record
        .failures
        .get(node)
        .or(fault)
        .or(record.progress.errors.get(node));
    why.map(|it| shortened(it))
}

/// Whether a replica is current, and takes part in the present term.
pub(super) fn is_in_sync(record: &ReplicatedVolume, node: &str) -> bool {
    let config = record.config();
    config.current.contains(node)
        && !record.failures.contains_key(node)
        && record.protocol.reports.get(node).is_some_and(|it| {
            matches!(it.activity, Activity::Primary(_) | Activity::Connected)
                && it.fault.is_none()
                && it.config().is_some_and(|it| config.is_open(it.term))
        })
}

pub(super) fn is_redundant(record: &ReplicatedVolume) -> bool {
    record.degraded_since.is_none()
        && record
            .config()
            .current
            .iter()
            .all(|it| is_in_sync(record, it))
}

/// The nodes that should keep an image.
pub(super) fn replicas(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    copies: u8,
    now: i64,
) -> Nodes {
    let (view, config, copies) = (workload.view, record.config(), usize::from(copies));
    let mut nodes = config.replicas.clone();
    nodes.retain(|it| config.current.contains(it) || !is_gone(view, it));
    if nodes.len() > copies {
        let mut ranked = Vec::from_iter(nodes);
        ranked.sort_by_key(|it| {
            (
                *it != config.primary,
                !config.current.contains(it),
                !is_in_sync(record, it),
            )
        });
        return ranked.into_iter().take(copies).collect();
    }
    while nodes.len() < copies
        && let Some(node) = newcomer(workload, record, &nodes, None)
    {
        nodes.insert(node);
    }
    // Its pods are down until their volumes have a node in common.
    let is_apart = !workload.siblings.is_empty()
        && (workload.common_nodes(config).iter()).all(|it| error(view, record, it).is_some());
    for (lost, since) in &record.failing_since {
        let mut rest = nodes.clone();
        if (has_passed(*since, REBUILD_DELAY, now) || is_apart)
            && !config.current.contains(lost)
            && error(view, record, lost).is_some()
            && rest.remove(lost)
            && let Some(node) = newcomer(workload, record, &rest, None)
        {
            rest.insert(node);
            nodes = rest;
        }
    }
    if nodes == config.replicas {
        return beside_sibling(workload, record).unwrap_or(nodes);
    }
    nodes
}

/// The nodes that may become the primary, best first.
pub(super) fn candidates(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    capacity: &mut Capacity,
    now: i64,
) -> Vec<String> {
    let (view, config, reports) = (workload.view, record.config(), &record.protocol.reports);
    let mut nodes = config.current.clone();
    nodes.retain(|it| {
        NodeState::get(view, it).is_healthy
            && !record.failures.contains_key(it)
            && (workload.tied_pod.is_none() || *it == config.primary)
    });
    let mut ranked = Vec::from_iter(nodes.clone());
    if ranked.len() < 2 {
        return ranked;
    }
    let fitting = workload.fitting(capacity, nodes);
    let has_answered = |node: &str| {
        reports
            .get(node)
            .and_then(|it| it.config())
            .is_some_and(|it| it.epoch == config.epoch)
    };
    // The lease of a dead primary ends before its node is suspected.
    let is_primary_alive = has_answered(&config.primary)
        || reports
            .get(&config.primary)
            .is_some_and(|it| it.activity == Activity::Stopped);
    ranked.sort_by_cached_key(|node| {
        let was_primary = *node == config.primary;
        let mut siblings = workload.siblings.values().map(|it| it.config());
        [
            was_primary && !is_primary_alive,
            !NodeState::get(view, node).is_capable,
            record.switchover.as_ref().is_none_or(|it| it.to != *node),
            !siblings.any(|it| it.primary == *node && it.phase == Phase::Serving),
            !workload.has_siblings_on(node),
            !was_primary,
            !fitting.contains(node),
            NodeState::get(view, node).is_cordoned,
        ]
    });
    if is_patient(record, now) && !has_answered(&ranked[0]) {
        ranked.truncate(1);
    }
    ranked
}

/// Whether the best candidate still has time to report.
pub(super) fn is_patient(record: &ReplicatedVolume, now: i64) -> bool {
    record
        .sealed_since
        .is_some_and(|it| !has_passed(it, CANDIDATE_PATIENCE, now))
}

/// Moves one replica to the nodes of the pod's next volume, in the order of their numbers of replicas
/// and then of their names. A pod can fail over only to a node that has all its volumes.
fn beside_sibling(workload: &Workload<'_>, record: &ReplicatedVolume) -> Option<Nodes> {
    let config = record.config();
    let siblings = workload.siblings.iter();
    let (_, leading) = siblings
        .map(|(name, it)| ((it.config().replicas.len(), name.as_str()), it))
        .filter(|it| it.0 > (config.replicas.len(), workload.name))
        .min_by_key(|it| it.0)?;
    let goal = &leading.config().replicas;
    if !(is_redundant(record) && is_redundant(leading)) {
        return None;
    }
    let mut nodes = config.replicas.clone();
    nodes.remove(
        config
            .replicas
            .difference(goal)
            .find(|it| **it != config.primary)?,
    );
    let node = newcomer(workload, record, &nodes, Some(goal))?;
    nodes.insert(node);
    Some(nodes)
}

/// The best node for a further replica. A busy one is awaited, because the choice lasts.
fn newcomer(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    beside: &Nodes,
    among: Option<&Nodes>,
) -> Option<String> {
    let view = workload.view;
    let rules = Vec::from_iter(workload.successors.iter().map(|it| NodeRules::of(&it.1)));
    let zones = Vec::from_iter(
        beside
            .iter()
            .filter_map(|it| NodeState::get(view, it).zone()),
    );
    let class = volume::class_of_volume(workload.volume);
    let class: StorageClass = find_readable(view, "", class).unwrap_or_default();
    let mut ranked = Vec::new();
    for name in capable_nodes(view).filter(|it| among.is_none_or(|among| among.contains(*it))) {
        let node = NodeState::get(view, name);
        let taken = [beside, &record.config().replicas, &record.retired];
        let suits =
            |it: &NodeRules| it.judge(name, &node.labels, &node.taints) == Suitability::Suited;
        // Without a pod, nothing says that a taint is tolerated.
        let is_tolerated =
            !rules.is_empty() || node.taints.iter().all(|it| it.effect == "PreferNoSchedule");
        if node.is_open()
            && taken.iter().all(|it| !it.contains(name))
            && allows(&class, &node)
            && is_tolerated
            && rules.iter().all(suits)
        {
            let siblings = workload.siblings.values();
            let rank = (
                record.replaced.contains(name),
                siblings
                    .filter(|it| !it.config().replicas.contains(name))
                    .count(),
                node.zone().is_some_and(|it| zones.contains(&it)),
                ReplicatedVolume::rebuilds_on(view, name) >= REBUILDS_PER_NODE,
            );
            ranked.push((rank, ReplicatedVolume::images_on(view, name), name));
        }
    }
    ranked.sort_unstable();
    let bytes = i64::try_from(record.bytes).unwrap_or(i64::MAX);
    for ((has_image, .., is_busy), _, name) in ranked {
        if is_busy {
            break;
        }
        if has_image || left_on(view, name).is_none_or(|left| bytes <= left) {
            return Some(name.to_owned());
        }
    }
    None
}

fn allows(class: &StorageClass, node: &NodeState) -> bool {
    let terms = class.allowed_topologies.as_deref().unwrap_or_default();
    terms.is_empty()
        || terms.iter().any(|term| {
            term.match_label_expressions.iter().flatten().all(|rule| {
                let label = node.labels.get(rule.key.as_str());
                label.is_some_and(|label| rule.values.iter().any(|it| **it == **label))
            })
        })
}
