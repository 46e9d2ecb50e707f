//! What a run takes down, and the budgets that forbid it. It is pure.

use crate::limits::{PLACEMENT_PREVIEWS, WARNINGS};
use crate::run::{Goal, Run};
use k8s_openapi::api::core::v1::Pod;
use pontoon_drain::internal as drain;
use pontoon_objects::internal::operation::split;
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{Owner, Stored, View};
use pontoon_successors::internal::{may_have_spare, shutdown::replaceable};
use std::collections::{BTreeMap, BTreeSet};

/// The PDBs that do not let all ready pods of a node stop at once.
pub(crate) fn exceeded_budgets(view: &View, run: &Run, node: &str) -> Vec<String> {
    exceeded(view, run, node, &serving(view, node), &mut BTreeMap::new())
}

/// The restore or move that a node's turn waits for. An upgrade stops no pod, so it waits only for
/// one that has.
pub(crate) fn awaited_operation(view: &View, run: &Run, node: &str) -> Option<String> {
    let (path, operation) = drain::operations_on(view, node)
        .into_iter()
        .find(|(path, it)| {
            let concerns = match run.goal {
                Goal::Reboot => true,
                Goal::Upgrade => it.has_stopped_pods(view, path),
                Goal::Undo | Goal::Finish => false,
            };
            concerns && !run.ignored_namespaces.contains(split(path).0)
        })?;
    Some(format!("PVC {path}, which {operation}"))
}

/// The Jobs that a reboot of the node waits for.
pub(crate) fn running_jobs(view: &View, run: &Run, node: &str) -> Vec<String> {
    let pods = running(view, node).into_iter();
    pods.filter_map(|it| {
        awaited_job(
            &run.ignored_namespaces,
            &it.key().namespace,
            it.controller()?,
        )
    })
    .collect()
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
            let movable = replaceable(view, node);
            stopping.extend(
                spared
                    .into_iter()
                    .filter(|it| !movable.contains(&it.meta().uid.to_string())),
            );
        }
        let mut interrupted = BTreeSet::new();
        for pod in running(view, node) {
            let (namespace, name) = (&pod.key().namespace, &pod.key().name);
            let warning = match pod.controller() {
                Some(owner) if is_job(owner) => {
                    match awaited_job(&run.ignored_namespaces, namespace, owner) {
                        Some(job) => format!("The reboot of {node} will wait for {job}."),
                        None => format!(
                            "Pod {namespace}/{name} ends with {node}, so its Job may fail for good."
                        ),
                    }
                }
                None if pod.content().is_ok_and(never_restarts) => {
                    format!(
                        "Pod {namespace}/{name} ends with {node} for good: its restartPolicy is Never."
                    )
                }
                _ => continue,
            };
            if warnings.last() != Some(&warning) {
                warnings.push(warning);
            }
            interrupted.insert(pod.meta().uid.clone());
        }
        for pod in &stopping {
            let serves_elsewhere = pod.controller().is_some_and(|owner| {
                *is_spread.entry(owner.uid.clone()).or_insert_with(|| {
                    let mut siblings = view.of::<Pod>().owned_by(&owner.uid);
                    siblings.any(|it| it.meta().node != pod.meta().node && is_serving(&it))
                })
            });
            if !serves_elsewhere && !interrupted.contains(&pod.meta().uid) {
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
    let pods = pods.iter().copied();
    let pods = pods.filter(|it| !run.ignored_namespaces.contains(&*it.key().namespace));
    let exceeded = drain::exceeded_budgets(view, pods, allowances).into_iter();
    let sentence = |(name, allowed, count)| {
        format!(
            "PodDisruptionBudget {name}, which lets {allowed} of its {count} pods on {node} stop"
        )
    };
    exceeded.map(sentence).collect()
}

fn serving<'a>(view: &'a View, node: &str) -> Vec<Stored<'a, Pod>> {
    view.of::<Pod>().on_node(node).filter(is_serving).collect()
}

fn is_serving(pod: &Stored<'_, Pod>) -> bool {
    !pod.meta().deleting && pod.summary::<PodSummary>().is_ok_and(|it| it.is_ready)
}

fn running<'a>(view: &'a View, node: &str) -> Vec<Stored<'a, Pod>> {
    view.of::<Pod>().on_node(node).filter(is_running).collect()
}

fn is_running(pod: &Stored<'_, Pod>) -> bool {
    !pod.meta().deleting
        && pod
            .summary::<PodSummary>()
            .is_ok_and(|it| matches!(it.phase, Phase::Running))
}

/// A reboot would lose the pod's work, and use up one of the Job's retries.
fn awaited_job(ignored: &BTreeSet<String>, namespace: &str, owner: &Owner) -> Option<String> {
    (is_job(owner) && !ignored.contains(namespace))
        .then(|| format!("Job {namespace}/{} to end", owner.name))
}

fn is_job(owner: &Owner) -> bool {
    (&*owner.api_version, &*owner.kind) == ("batch/v1", "Job")
}

fn never_restarts(pod: Pod) -> bool {
    pod.spec.and_then(|it| it.restart_policy).as_deref() == Some("Never")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_reboot_waits_for_jobs_outside_ignored_namespaces() {
        let ignored = BTreeSet::from(["tenant".to_owned()]);
        let awaited = |namespace: &str, version: &str, kind: &str| {
            let owner = serde_json::json!({"apiVersion": version, "kind": kind, "name": "long"});
            awaited_job(&ignored, namespace, &serde_json::from_value(owner).unwrap())
        };
        assert_eq!(
            awaited("shop", "batch/v1", "Job").unwrap(),
            "Job shop/long to end"
        );
        assert_eq!(awaited("tenant", "batch/v1", "Job"), None);
        assert_eq!(awaited("shop", "apps/v1", "StatefulSet"), None);
    }
}
