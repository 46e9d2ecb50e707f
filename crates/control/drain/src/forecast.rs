//! What would hold a drain up, and what it would cost. It is pure.

use crate::check::{has_empty_dir, is_open};
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_objects::disruption::Budget;
use pontoon_objects::internal::readable;
use pontoon_scheduler::Decision;
use pontoon_state::{Stored, View};
use pontoon_successors::internal::placement::{cluster, nodes_that, try_place};
use pontoon_successors::internal::pods::{is_active, is_ready, replacement};
use pontoon_wire::internal::pontoon::v1::DrainRequest;
use std::collections::BTreeMap;

/// What each budget allows, by `NAMESPACE/NAME`, so that each is counted once.
pub type Allowances = BTreeMap<String, usize>;

/// The budgets that do not let these pods stop at once. Each has how many it allows, and of how many.
pub fn exceeded_budgets<'v>(
    view: &View,
    pods: impl IntoIterator<Item = Stored<'v, Pod>>,
    allowances: &mut Allowances,
) -> Vec<(String, usize, usize)> {
    let mut stopping = BTreeMap::<String, usize>::new();
    for pod in pods {
        for budget in Budget::of(view, &pod.object()) {
            let allowed = allowances.entry(budget.key.path());
            allowed.or_insert_with(|| budget.count(view).map_or(0, |it| it.allowed()));
            *stopping.entry(budget.key.path()).or_default() += 1;
        }
    }
    let all = stopping
        .into_iter()
        .map(|(name, count)| (allowances[&name], name, count));
    let exceeded = all.filter(|(allowed, _, count)| count > allowed);
    exceeded
        .map(|(allowed, name, count)| (name, allowed, count))
        .collect()
}

/// Volumes, devices and preemption do not count for where a replacement fits.
pub(crate) fn warnings(
    view: &View,
    asked: &DrainRequest,
    leaving: &[Stored<'_, Pod>],
) -> Vec<String> {
    let leaving = Vec::from_iter(leaving.iter().copied().filter(is_active));
    let ready = leaving.iter().copied().filter(is_ready);
    let budgets = exceeded_budgets(view, ready, &mut Allowances::new()).into_iter();
    let mut warnings = Vec::from_iter(budgets.map(|(name, allowed, count)| {
        format!("disruption budget {name} allows {allowed} of {count} evictions now, so the drain may wait or time out")
    }));
    let is_last = !view
        .of::<Node>()
        .list(None)
        .any(|it| is_open(view, asked, &it.key().name));
    if is_last {
        warnings.push("no other node takes pods, so the evicted ones stay Pending".to_owned());
    }
    let mut cluster = cluster(view);
    leaving
        .iter()
        .for_each(|it| _ = cluster.remove_pod(&it.key().path()));
    let open = nodes_that(
        view,
        |it| is_open(view, asked, &it.key.name),
        "node(s) take no pods",
    );
    for pod in leaving {
        let path = pod.key().path();
        if pod.controller().is_none() {
            warnings.push(format!(
                "pod {path} has no controller, so nothing replaces it"
            ));
        }
        if readable(pod.content()).is_some_and(|it| has_empty_dir(&it)) {
            warnings.push(format!("pod {path} loses the data of its emptyDir volumes"));
        }
        let next = replacement(view, pod).filter(|_| !is_last);
        if let Some(Decision::Unschedulable { why, .. }) =
            next.and_then(|it| try_place(&mut cluster, &it, vec![open.clone()]))
        {
            warnings.push(format!("pod {path} would fit on no other node: {why}"));
        }
    }
    warnings
}
