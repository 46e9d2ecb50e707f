//! `topology-mode: Auto`: zones get a service's endpoints in proportion to their CPUs (KEP-2433).

use super::hints::is_automatic;
use super::members::{Member, ZONE};
use crate::summaries::{May as _, may_differ};
use k8s_openapi::api::core::v1::{Node, Service};
use pontoon_api::quantity::Quantity;
use pontoon_state::{Change, DecodeError, Key, Object, Summary, View};
use pontoon_types::internal::conditions::Conditions as _;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most load that hints may give an endpoint, against an even share. Kubernetes has the same.
const LOAD_PERCENT: u128 = 120;

/// A node with such a taint runs few clients.
const CONTROL_PLANE: [&str; 2] = [
    "node-role.kubernetes.io/control-plane",
    "node-role.kubernetes.io/master",
];

/// Why a service gets no hints.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoHints {
    #[error("a node has no label {}, or no allocatable CPU", ZONE)]
    UnknownNode,
    #[error("fewer than two zones have ready nodes")]
    OneZone,
    #[error("the ready pods cannot be shared evenly among the zones: add replicas")]
    TooFewEndpoints,
}

#[derive(PartialEq)]
struct NodeWeight {
    counts: bool,
    zone: Option<Arc<str>>,
    cpu_millis: u64,
}

struct IsAutomatic(bool);

impl Summary for NodeWeight {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let node: Node = object.content()?;
        let taints = node.spec.and_then(|it| it.taints).unwrap_or_default();
        let status = node.status.unwrap_or_default();

        let cpu = status
            .allocatable
            .as_ref()
            .and_then(|it| it.get("cpu")?.0.parse::<Quantity>().ok());
        Ok(Self {
            counts: status.conditions.is_true("Ready")
                && !taints
                    .iter()
                    .any(|it| CONTROL_PLANE.contains(&it.key.as_str())),
            zone: object
                .meta
                .labels
                .get(ZONE)
                .filter(|it| !it.is_empty())
                .cloned(),
            cpu_millis: cpu.map_or(0, |it| it.millis().unsigned_abs()),
        })
    }
}

impl Summary for IsAutomatic {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        Ok(Self(is_automatic(&object.content::<Service>()?)))
    }
}

/// Wakes all such services when a node's change moves the weights of the zones.
pub(super) fn wake(change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
    if may_differ::<NodeWeight>(view, change) {
        for service in view.of::<Service>().list(None) {
            if service.may(|it: &IsAutomatic| it.0) {
                wake(service.key().clone());
            }
        }
    }
}

/// Gives each ready member the zone that it serves, or none of them. A member serves another zone
/// than its own only if that has too few.
pub(super) fn assign(view: &View, members: &mut [Member]) -> Result<(), NoHints> {
    let mut by_zone: BTreeMap<Arc<str>, Vec<&mut Member>> = BTreeMap::new();
    for member in members.iter_mut().filter(|it| it.ready) {
        let zone = member.zone.clone().filter(|it| !it.is_empty());
        by_zone
            .entry(zone.ok_or(NoHints::UnknownNode)?)
            .or_default()
            .push(member);
    }
    if by_zone.is_empty() {
        return Ok(());
    }
    let minimums = minimums(view, by_zone.values().map(Vec::len).sum())?;
    for (zone, minimum) in &minimums {
        while by_zone.get(zone).map_or(0, Vec::len) < *minimum {
            let richest = by_zone.iter_mut().max_by_key(|(zone, own)| {
                own.len()
                    .saturating_sub(minimums.get(*zone).copied().unwrap_or(0))
            });
            let lent = richest.and_then(|it| it.1.pop());
            let lent = lent.expect("the minimums add up to no more than the members");
            by_zone.entry(zone.clone()).or_default().push(lent);
        }
    }
    for (zone, own) in by_zone {
        for member in own {
            member.served_zone = Some(zone.clone());
        }
    }
    Ok(())
}

/// How many of `count` endpoints each zone needs.
fn minimums(view: &View, count: usize) -> Result<BTreeMap<Arc<str>, usize>, NoHints> {
    let mut cpus: BTreeMap<Arc<str>, u128> = BTreeMap::new();
    for node in view.of::<Node>().list(None) {
        let node = node
            .summary::<NodeWeight>()
            .map_err(|_| NoHints::UnknownNode)?;
        if node.counts {
            let zone = node.zone.clone().filter(|_| node.cpu_millis > 0);
            *cpus.entry(zone.ok_or(NoHints::UnknownNode)?).or_default() +=
                u128::from(node.cpu_millis);
        }
    }
    if cpus.len() < 2 {
        return Err(NoHints::OneZone);
    }
    let total: u128 = cpus.values().sum();
    let needed = |cpu: u128| (cpu * count as u128 * 100).div_ceil(total * LOAD_PERCENT) as usize;
    let all: BTreeMap<_, _> = cpus
        .into_iter()
        .map(|(zone, cpu)| (zone, needed(cpu)))
        .collect();
    if all.values().sum::<usize>() > count {
        return Err(NoHints::TooFewEndpoints);
    }
    Ok(all)
}
