//! What its machine forbids to a node without root. The node reports it in conditions, whose
//! messages name the cause and the command that allows it.

use crate::{
    lookup::Lookup,
    object::{Kind as _, Node, Pod},
    pod::Status as _,
    reports::split_advice,
    verdict::Verdict,
    wording::Evidence,
};

/// A condition, and the evidence that its message gives.
type Restriction = (&'static str, fn(String) -> Evidence);

const RESTRICTIONS: [Restriction; 3] = [
    ("UserNamespacesUnavailable", Evidence::no_user_namespaces),
    ("SubordinateIDsUnavailable", Evidence::no_subordinate_ids),
    ("OutboundNetworkUnavailable", Evidence::no_outbound_network),
];

pub(crate) fn is_restriction(condition: &str) -> bool {
    RESTRICTIONS.iter().any(|(kind, _)| *kind == condition)
}

/// Adds where the machine reaches the gateway of a node without root.
pub(crate) fn gateway_urls(look: &Lookup<'_>, verdict: Verdict) -> Verdict {
    let lists = look.list(Node::NAME, "", "").into_iter();
    lists
        .flat_map(|all| all.iter::<Node>())
        .filter_map(|node| node.condition("LocalPortsUnavailable"))
        .map(|it| split_advice(it.explanation()).0)
        .fold(verdict, Verdict::quoting)
}

/// Adds the restrictions of a pod's node, if the pod is in trouble.
pub(crate) fn restrictions(look: &Lookup<'_>, mut verdict: Verdict, pod: &Pod) -> Verdict {
    if pod.node().is_empty() || !verdict.is_unhealthy() || !is_troubled(look, pod) {
        return verdict;
    }
    let Some(Some(node)) = look.get::<Node>("", pod.node()) else {
        return verdict;
    };
    // Pulls need neither other users nor the way out of pods.
    let lacks_image = pod.statuses().any(|it| it.pull_error().is_some());
    for (kind, evidence) in RESTRICTIONS {
        if !lacks_image || kind == RESTRICTIONS[0].0 {
            verdict = verdict.because(node.holds(kind).map(|it| evidence(it.explanation().into())));
        }
    }
    verdict
}

/// Whether a pod fails, cannot start, or runs and is not ready.
fn is_troubled(look: &Lookup<'_>, pod: &Pod) -> bool {
    pod.statuses().any(|status| match status.waiting_reason() {
        "" if status.is_running() => !status.ready,
        "" => status.failure().is_some(),
        "ContainerCreating" | "PodInitializing" => look.events(pod).next().is_some(),
        _ => true,
    })
}
