//! When a healthy primary hands its volume over, and to whom. It is pure.

use super::has_passed;
use super::images;
use super::images::PullResults;
use super::nodes::NodeState;
use super::placement::is_in_sync;
use super::workload::{Capacity, Workload};
use crate::limits::SWITCHOVER_TIMEOUT;
use pontoon_objects::internal::replication::{ReplicatedVolume, Switchover};
use pontoon_replication::internal::{Nodes, Phase};
use pontoon_successors::internal::pods::is_starting;
use std::cmp::Reverse;

/// Why a node does not become the primary.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("it has no current replica that is connected to a primary")]
    NotCurrent,
    #[error("it is cordoned, is not ready or cannot keep replicas")]
    Closed,
    #[error("it has no current replica of another volume of the same pod")]
    Sibling,
    #[error("pod {0} is tied to its node, by a local volume or by its controller")]
    Tied(String),
    #[error("pod {0} has no controller that would replace it; delete it first")]
    BarePod(String),
    #[error("the pods of the volume cannot be scheduled there")]
    Unschedulable,
    #[error("it cannot pull the images: {0}")]
    Images(String),
    #[error("the primary did not release the volume in time")]
    TimedOut,
}

/// The switchover that an administrator has asked for. `None` while the images are pulled.
pub(super) fn requested(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    capacity: &mut Capacity,
    pulls: &PullResults,
    to: &str,
    now: i64,
) -> Result<Option<Switchover>, Refusal> {
    if let Some(begun) = record
        .switchover
        .as_ref()
        .filter(|it| it.to == to && it.is_requested)
    {
        return check_begun(workload, record, begun, now).map(|()| Some(begun.clone()));
    }
    check(workload, record, to)?;
    for pull in images::wanted(workload, record)
        .iter()
        .filter(|it| it.node == to)
    {
        match pulls.get(pull) {
            Some(result) => result
                .clone()
                .map_err(|why| Refusal::Images(why.to_string()))?,
            None => return Ok(None),
        }
    }
    if workload
        .fitting(capacity, Nodes::from([to.to_owned()]))
        .is_empty()
    {
        return Err(Refusal::Unschedulable);
    }
    Ok(Some(Switchover {
        to: to.to_owned(),
        since: now,
        is_requested: true,
    }))
}

/// The switchover of a volume that no pod holds: for a drain, for a pod that does not fit on the
/// primary, or for a pod whose volumes have different primaries.
pub(super) fn automatic(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    capacity: &mut Capacity,
    now: i64,
) -> Option<Switchover> {
    let config = record.config();
    if !workload.pods_on(&config.primary).is_empty() {
        return None;
    }
    if let Some(begun) = record.switchover.as_ref().filter(|it| !it.is_requested) {
        return check_begun(workload, record, begun, now)
            .is_ok()
            .then(|| begun.clone());
    }
    let mut group = Vec::from_iter(workload.siblings.values().map(|it| it.config()));
    group.push(config);
    // A primary that has yet to report would seem unfit for its pods.
    if !is_due(workload, record)
        || !is_in_sync(record, &config.primary)
        || group.iter().any(|it| it.phase != Phase::Serving)
    {
        return None;
    }
    // All volumes of a pod follow the one that moved last.
    group.sort_by_key(|it| Reverse(it.term));
    let targets = targets(workload, record, capacity);
    let mut nodes = group.iter().map(|it| &it.primary).chain(&targets);
    let to = nodes.find(|it| targets.contains(*it))?.clone();
    (to != config.primary).then_some(Switchover {
        to,
        since: now,
        is_requested: false,
    })
}

/// Whether the volume should leave a primary that gets no orders, because its agent is gone. Pods
/// that may still run keep it, until somebody evicts them or asks for a switchover.
pub(super) fn is_stranded(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    capacity: &mut Capacity,
) -> bool {
    let primary = &record.config().primary;
    let is_evicted = || {
        let pods = workload.pods_on(primary);
        !pods.is_empty() && pods.iter().all(|it| it.meta().deleting)
    };
    NodeState::get(workload.view, primary).is_silent
        && (record.switchover.is_some() || is_evicted())
        && (targets(workload, record, capacity).iter()).any(|it| it != primary)
}

/// Whether another primary might let a pod start, or a drain end.
pub(super) fn is_due(workload: &Workload<'_>, record: &ReplicatedVolume) -> bool {
    let (primary, mut pods) = (&record.config().primary, workload.successors.iter());
    NodeState::get(workload.view, primary).is_cordoned
        || workload
            .siblings
            .values()
            .any(|it| it.config().primary != *primary)
        || pods.any(|(pod, _)| pod.meta().node.is_none() && !is_starting(pod))
}

/// The nodes that could serve the volume to its pods. The primary may be among them.
pub(super) fn targets(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    capacity: &mut Capacity,
) -> Nodes {
    let mut nodes = record.config().current.clone();
    nodes.retain(|it| check(workload, record, it).is_ok());
    workload.fitting(capacity, nodes)
}

fn check(workload: &Workload<'_>, record: &ReplicatedVolume, to: &str) -> Result<(), Refusal> {
    let holders = workload.pods_on(&record.config().primary);
    let bare = holders
        .iter()
        .find(|it| it.controller().is_none() && !it.meta().deleting);
    if !record.protocol.is_verified || !is_in_sync(record, to) {
        Err(Refusal::NotCurrent)
    } else if !NodeState::get(workload.view, to).is_open() {
        Err(Refusal::Closed)
    } else if !workload.has_siblings_on(to) {
        Err(Refusal::Sibling)
    } else if let Some(pod) = &workload.tied_pod {
        Err(Refusal::Tied(pod.clone()))
    } else if let Some(pod) = bare {
        Err(Refusal::BarePod(pod.key().name.to_string()))
    } else {
        Ok(())
    }
}

fn check_begun(
    workload: &Workload<'_>,
    record: &ReplicatedVolume,
    begun: &Switchover,
    now: i64,
) -> Result<(), Refusal> {
    if !record.config().current.contains(&begun.to) {
        Err(Refusal::NotCurrent)
    } else if !NodeState::get(workload.view, &begun.to).is_open() {
        Err(Refusal::Closed)
    } else if has_passed(begun.since, SWITCHOVER_TIMEOUT, now) {
        Err(Refusal::TimedOut)
    } else {
        Ok(())
    }
}
