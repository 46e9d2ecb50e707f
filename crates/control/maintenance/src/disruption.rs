//! What a run takes down, and the budgets that forbid it. It is pure.

use crate::limits::{PLACEMENT_PREVIEWS, WARNINGS};
use crate::run::{Goal, Run};
use k8s_openapi::api::core::v1::Pod;
use pontoon_node_service::internal::{may_have_spare, movable_pods};
use pontoon_objects::disruption::Budget;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Stored, View};
use std::collections::BTreeMap;

/// The PDBs that do not let all ready pods of a node stop at once.
pub(crate) fn exceeded_budgets(view: &View, run: &Run, node: &str) -> Vec<String> {
    exceeded(view, run, node, &serving(view, node), &mut BTreeMap::new())
}

/// The sentences of a preview.
pub(crate) fn warnings(view: &View, run: &Run, voters: usize) -> Vec<String> {
    let mut warnings = Vec::new();
    if voters < 3 && run.machines.iter().any(|it| it.member.is_some()) {
        warnings.push(
            "The API is down while a server restarts: the cluster has fewer than three voters."
                .to_owned(),
        );
    }
    let (mut allowances, mut is_spread, mut previews) = (BTreeMap::new(), BTreeMap::new(), 0);
    for machine in run
        .machines
        .iter()
        .filter(|it| it.is_node && run.goal == Goal::Reboot)
    {
        let node = &machine.name;
        let (spared, mut stopping): (Vec<_>, Vec<_>) = serving(view, node)
            .into_iter()
            .partition(|it| may_have_spare(view, *it));
        previews += usize::from(!spared.is_empty());
        if !spared.is_empty() && previews <= PLACEMENT_PREVIEWS {
            let movable = movable_pods(view, node);
            stopping.extend(
                spared
                    .into_iter()
                    .filter(|it| !movable.contains(&it.meta().uid.to_string())),
            );
        }
        for pod in &stopping {
            let serves_elsewhere = pod.controller().is_some_and(|owner| {
                *is_spread.entry(owner.uid.clone()).or_insert_with(|| {
                    let mut siblings = view.of::<Pod>().owned_by(&owner.uid);
                    siblings.any(|it| it.meta().node != pod.meta().node && is_serving(&it))
                })
            });
            if !serves_elsewhere {
                let (namespace, name) = (&pod.key().namespace, &pod.key().name);
                warnings.push(format!(
                    "Pod {namespace}/{name} goes down with {node}: it has no replica elsewhere, and gets no spare."
                ));
            }
        }
        let budgets = exceeded(view, run, node, &stopping, &mut allowances);
        warnings.extend(
            budgets
                .iter()
                .map(|it| format!("The reboot will wait for {it}.")),
        );
    }
    if warnings.len() > WARNINGS {
        let more = warnings.split_off(WARNINGS).len();
        warnings.push(format!("{more} more warnings are not shown."));
    }
    if previews > PLACEMENT_PREVIEWS {
        warnings.push(format!(
            "Only for {PLACEMENT_PREVIEWS} nodes was it checked that their spares fit elsewhere. Name machines to check others."
        ));
    }
    warnings
}

/// `allowances` keeps what each budget allows, so that each is counted once.
fn exceeded(
    view: &View,
    run: &Run,
    node: &str,
    pods: &[Stored<'_, Pod>],
    allowances: &mut BTreeMap<String, usize>,
) -> Vec<String> {
    let mut stopping = BTreeMap::<String, usize>::new();
    for pod in pods {
        if run.ignored_namespaces.contains(&*pod.key().namespace) {
            continue;
        }
        let object = pod.object();
        for budget in Budget::of(view, &object) {
            let name = format!("{}/{}", budget.key.namespace, budget.key.name);
            allowances
                .entry(name.clone())
                .or_insert_with(|| budget.count(view).map_or(0, |it| it.allowed()));
            *stopping.entry(name).or_default() += 1;
        }
    }
    let mut exceeded = Vec::new();
    for (name, count) in stopping {
        let allowed = allowances[&name];
        if count > allowed {
            exceeded.push(format!("PodDisruptionBudget {name}, which lets {allowed} of its {count} pods on {node} stop"));
        }
    }
    exceeded
}

fn serving<'a>(view: &'a View, node: &str) -> Vec<Stored<'a, Pod>> {
    view.of::<Pod>().on_node(node).filter(is_serving).collect()
}

fn is_serving(pod: &Stored<'_, Pod>) -> bool {
    !pod.meta().deleting && pod.summary::<PodSummary>().is_ok_and(|it| it.is_ready)
}
