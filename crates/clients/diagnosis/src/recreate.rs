//! Deployments with `Recreate`, whose pods should not overlap.

use crate::{
    lookup::Lookup,
    object::{Deployment, Items as _, Node, Pod, Text as _},
    reports::NODE_SHUTDOWN,
    verdict::Verdict,
    wording::{Evidence, State},
    workload::pods_of,
};
use pontoon_types::internal::restart::SPARES;

pub(crate) const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// Warns of a pod that is replaced though it may still run, and names one whose end is awaited.
pub(crate) fn overlap(look: &Lookup<'_>, verdict: Verdict, it: &Deployment) -> Verdict {
    let strategy = it.spec.strategy.as_ref();
    if strategy.is_none_or(|it| it.type_.text() != "Recreate")
        || it.spec.replicas == Some(0)
        || it.annotation(SPARES) == Some("true")
    {
        return verdict;
    }
    let mut pods = pods_of(look, it).unwrap_or_default();
    pods.retain(|pod| !pod.has_ended() && !pod.node().is_empty());
    let mut movable = pods.iter().filter(|pod| is_replaced_elsewhere(it, pod));
    if let Some((pod, node)) = movable.find_map(|pod| Some((pod, lost_node(look, pod)?))) {
        let state = State::may_run_twice(&pod.name, &node.name);
        let mut verdict = verdict.but(state.clone());
        verdict.state = state;
        if it.status.available_replicas.unwrap_or(0) == 0 {
            verdict.evidence.insert(0, Evidence::NoPodAvailable);
        }
        return verdict.because(Evidence::FenceNode).caused_by(node);
    }
    let is_stopping = |pod: &&Pod| pod.is_deleted() && lost_node(look, pod).is_none();
    match pods.into_iter().find(is_stopping) {
        Some(pod) if verdict.is_unhealthy() => {
            let evidence = Evidence::pod_terminating(&pod.name);
            verdict.because(evidence).see(pod)
        }
        _ => verdict,
    }
}

fn lost_node<'a>(look: &Lookup<'a>, pod: &Pod) -> Option<&'a Node> {
    let node = look.get::<Node>("", pod.node())??;
    (node.condition("Ready")?.status == "Unknown").then_some(node)
}

/// Whether a successor can start on another node while the pod runs. A PVC prevents that, or is
/// made for several nodes.
fn is_replaced_elsewhere(owner: &Deployment, pod: &Pod) -> bool {
    let is_tied = (owner.spec.template.spec.iter()).any(|it| !it.node_name.text().is_empty())
        || (pod.spec.node_selector.iter()).any(|it| it.contains_key("kubernetes.io/hostname"))
        || (pod.spec.volumes.items()).any(|it| it.persistent_volume_claim.is_some());
    let stays = pod.spec.tolerations.items().any(|it| {
        matches!(it.key.text(), "" | UNREACHABLE)
            && matches!(it.effect.text(), "" | "NoExecute")
            && it.toleration_seconds.is_none()
    });
    !is_tied && (pod.is_deleted() || !stays) && pod.reason("Ready") != NODE_SHUTDOWN
}
