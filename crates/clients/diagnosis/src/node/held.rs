//! Pods that wait for a silent node, because they must not run twice.

use crate::{
    limits::{NAMED_COUNT, NODE_GRACE_SECONDS},
    lookup::Lookup,
    object::{Body, Items as _, Kind as _, Node, Pod, Text as _},
    recreate::UNREACHABLE,
    verdict::Verdict,
    wording::Evidence,
};
use pontoon_types::internal::{restart::SPARES, suggest};

/// Adds some of the pods that a node holds up.
pub(super) fn of_node(look: &Lookup<'_>, verdict: Verdict, node: &Node) -> Verdict {
    if !node.health().is_silent() {
        return verdict;
    }
    // Whoever may not read the pods still learns all about the node.
    let look = &look.separate();
    let pods = look.list(Pod::NAME, "", &format!("spec.nodeName={}", node.name));
    let pods = pods.into_iter().flat_map(|it| it.iter::<Pod>());
    let waits = pods
        .filter_map(|pod| wait(look, pod, node))
        .take(NAMED_COUNT);
    add(verdict, waits.collect(), node)
}

/// Adds how long this pod is held up.
pub(super) fn of_pod(look: &Lookup<'_>, verdict: Verdict, pod: &Pod, node: &Node) -> Verdict {
    let wait = node
        .health()
        .is_silent()
        .then(|| wait(&look.separate(), pod, node));
    add(verdict, Vec::from_iter(wait.flatten()), node)
}

fn add(verdict: Verdict, waits: Vec<Evidence>, node: &Node) -> Verdict {
    let command = suggest!("pontoon cluster remove {}", node.name);
    let remedy = (!waits.is_empty()).then(|| Evidence::removal_ends_wait(command.to_string()));
    waits
        .into_iter()
        .fold(verdict, Verdict::because)
        .because(remedy)
}

/// `None` for a pod that gets a spare, or no successor at all.
fn wait(look: &Lookup<'_>, pod: &Pod, node: &Node) -> Option<Evidence> {
    if pod.has_ended() || pod.node() != node.name {
        return None;
    }
    let name = format!("{}/{}", pod.namespace, pod.name);
    let has_claim = pod
        .spec
        .volumes
        .items()
        .any(|it| it.persistent_volume_claim.is_some());
    match &look.owners(pod).pop()?.0 {
        Body::StatefulSet(_) => return Some(Evidence::pod_held(name)),
        Body::Deployment(_) if has_claim => return Some(Evidence::pod_held(name)),
        Body::Deployment(it)
            if it.spec.strategy.as_ref()?.type_.text() == "Recreate"
                && it.annotation(SPARES) != Some("true")
                && !pod.is_deleted() => {}
        _ => return None,
    }
    let tolerations = pod.spec.tolerations.items().filter(|it| {
        matches!(it.key.text(), "" | UNREACHABLE) && matches!(it.effect.text(), "" | "NoExecute")
    });
    let limits = Vec::from_iter(tolerations.map(|it| it.toleration_seconds));
    let tolerated = match limits.iter().flatten().min() {
        None if !limits.is_empty() => return Some(Evidence::pod_held(name)),
        seconds => seconds.copied().unwrap_or(0),
    };
    // The toleration begins when the node counts as unreachable.
    let since = |kind: &str| look.age(node.condition(kind)?.since).0;
    let begins_in = match node.condition("Ready")?.status == "Unknown" {
        true => -since("Ready")?,
        false => {
            let mut kinds = ["Suspected", "AgentSilent"].into_iter();
            let silent = kinds.find(|it| node.holds(it).is_some()).and_then(since);
            (NODE_GRACE_SECONDS - silent.unwrap_or(0)).max(0)
        }
    };
    let left = begins_in.saturating_add(tolerated);
    // When most nodes are silent, nothing is evicted.
    Some(match left > 0 {
        true => Evidence::pod_held_for(name, left),
        false => Evidence::pod_held(name),
    })
}
