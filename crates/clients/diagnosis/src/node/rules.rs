//! The verdict on a node, and what its faults mean for its pods.

use super::{Fault, Harm, held};
use crate::{
    backups,
    finding::Level,
    limits::{NAMED_COUNT, NODE_WARNING_SECONDS},
    lookup::Lookup,
    object::{Items as _, Node, Pod},
    reports::RENEWAL_REFUSED,
    routing::is_resolved,
    verdict::Verdict,
    wording::{Evidence, Scope, State, Unavailable},
};
use pontoon_api::node_features::Features;
use pontoon_types::internal::suggest;

/// The faults of a node that no other node explains.
pub(crate) fn own_faults<'a>(look: &Lookup<'_>, node: &'a Node) -> Vec<Fault<'a>> {
    node.health().own_faults(|name| {
        let peer = look.get::<Node>("", name).flatten();
        peer.is_some_and(|it| it.health().is_down())
    })
}

/// Whether the node of a pod is down or gone.
pub(crate) fn is_down_under(look: &Lookup<'_>, pod: &Pod) -> bool {
    let node = look.get::<Node>("", pod.node());
    node.is_some_and(|node| node.is_none_or(|it| it.health().is_down()))
}

pub(crate) fn verdict(look: &Lookup<'_>, node: &Node) -> Verdict {
    let mut verdict = match node.condition("Ready") {
        None => Verdict::unhealthy(State::NodeNotReported),
        Some(ready) if !ready.is_true() && node.reason("Ready") == RENEWAL_REFUSED => {
            Verdict::unhealthy(State::NodeRenewalRefused)
        }
        Some(ready) if ready.status == "Unknown" => Verdict::unhealthy(State::NodeUnreachable),
        _ if node.holds("Suspected").is_some() => Verdict::unhealthy(State::NodeSuspected),
        _ if node.holds("AgentSilent").is_some() => Verdict::unhealthy(State::NodeAgentSilent),
        Some(ready) if !ready.is_true() => Verdict::unhealthy(State::NodeNotReady),
        Some(ready) => Verdict::healthy(State::node_ready(look.age(ready.since))),
    };
    let (health, faults) = (node.health(), own_faults(look, node));
    let paths = health.untested();
    // A single node has no way to others that it could test.
    let needs_no_test = || {
        matches!(paths[..], [super::NetworkPath::Pods])
            && look
                .list(("v1", "Node"), "", "")
                .is_some_and(|all| all.items.len() == 1)
    };
    if !verdict.is_unhealthy() && !paths.is_empty() && !needs_no_test() {
        look.not_checked(
            Scope::node_network(&node.name),
            Unavailable::untested(paths),
        );
    }
    for excused in health.faults().iter().filter(|it| !faults.contains(it)) {
        for peer in health.unreached(excused) {
            verdict = verdict.because(Evidence::peer_down(peer));
        }
    }
    for fault in &faults {
        if fault.harm != Harm::Restriction {
            let level = match fault.harm {
                Harm::Strain => Level::AtRisk,
                _ => Level::Failing,
            };
            let since = node.condition(fault.condition).and_then(|it| it.since);
            verdict = verdict
                .raise(level, State::node_degraded(fault.condition))
                .began(since);
        }
        // Ready repeats the message of the condition that makes the node unready.
        let repeats = |other: &Fault<'_>| other != fault && other.message == fault.message;
        verdict = match fault.condition {
            "Ready" if faults.iter().any(repeats) => verdict,
            "Ready" => verdict.quoting(fault.message),
            kind => verdict.because(Evidence::condition(kind, fault.message)),
        }
        .advising(fault.next);
    }
    verdict = held::of_node(look, verdict, node);
    if health.is_down()
        && let Some(command) = backups::node_restore(look, "", &node.name)
    {
        verdict = verdict.because(Evidence::NodeRestorable).next(command);
    }
    if health.is_down() && faults.iter().all(|it| it.next.is_empty()) {
        let own = format!("spec.nodeName={}", node.name);
        verdict = verdict.next(suggest!("pontoon get pods -A --field-selector {}", own));
    }
    let news = look.events(node).filter(|event| {
        let is_told = health.is_down() && event.has_reason("NodeNotReady");
        !is_told
            && !is_resolved(node, event)
            && faults.iter().all(|it| it.message != event.message())
    });
    for event in news.take(NAMED_COUNT) {
        if look.is_recent(event.times().last(), NODE_WARNING_SECONDS) {
            verdict = verdict.because(event.evidence(look.now));
        }
    }
    if let Some(event) = look.events(node).find(|it| it.has_reason("VolumeGivenUp")) {
        verdict = verdict
            .raise(Level::AtRisk, State::KeptDataDeleted)
            .began(event.times().last());
        if !look.is_recent(event.times().last(), NODE_WARNING_SECONDS) {
            verdict = verdict.because(event.evidence(look.now));
        }
    }
    if health.is_cordoned() {
        verdict = verdict
            .raise(Level::Notice, State::NodeCordoned)
            .because(Evidence::Cordoned);
    }
    let taints = || node.spec.taints.items();
    // NoExecute includes the other effects.
    let evicts = |key: &str| taints().any(|it| it.key == key && it.effect == "NoExecute");
    for taint in taints().filter(|it| it.effect == "NoExecute" || !evicts(&it.key)) {
        verdict = verdict.because(Evidence::taint(&taint.key, &taint.effect));
    }
    verdict
}

/// Adds to the verdict on a placed pod what is wrong with its node.
pub(crate) fn under(look: &Lookup<'_>, mut verdict: Verdict, pod: &Pod) -> Verdict {
    let name = pod.node();
    let node: &Node = match look.get("", name) {
        Some(Some(node)) => node,
        Some(None) => {
            return verdict
                .but(State::PodNodeGone)
                .because(Evidence::node_missing(name));
        }
        None => return verdict,
    };
    if verdict.state == State::PodNotReady
        && node
            .condition("Ready")
            .is_some_and(|it| it.status == "Unknown")
    {
        verdict.state = State::pod_node_unreachable(name);
    }
    for fault in own_faults(look, node) {
        let explains = fault.harm == Harm::Down || !verdict.is_unhealthy();
        verdict = match fault.harm {
            _ if fault.condition == "AgentSilent" => verdict.but(State::pod_node_silent(name)),
            Harm::Down => verdict.but(State::pod_node_down(name)),
            Harm::Network => verdict.but(State::pod_network_fault(name)),
            Harm::Strain if verdict.is_unhealthy() => verdict,
            Harm::Strain | Harm::Restriction => continue,
        };
        if explains || fault.condition == "NetworkUnavailable" {
            verdict = verdict.caused_by(node);
        }
        let evidence = Evidence::own_node_fault(fault.on(node));
        verdict = verdict.because(evidence).see(node);
    }
    let verdict = held::of_pod(look, verdict, pod, node);
    match ignored_features(node, pod) {
        Some(features) => verdict
            .raise(
                Level::AtRisk,
                State::features_ignored(name, features.to_string()),
            )
            .because(Evidence::agent_too_old(name, features.to_string())),
        None => verdict,
    }
}

/// The fields of a pod that the agent of its node does not know.
fn ignored_features(node: &Node, pod: &Pod) -> Option<Features> {
    let info = node.status.node_info.as_ref()?;
    let declares = |name: &str| node.status.declared_features.items().any(|it| it == name);
    let lacking = Features::lacking(
        &info.kubelet_version,
        &info.container_runtime_version,
        declares,
    );
    let used = Features::used_by(&pod.spec).with_annotations(pod.annotations.keys());
    Some(used.intersection(lacking)).filter(|it| !it.is_empty())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        lookup::Pass,
        object::{Kind as _, Object},
        snapshot::Snapshot,
    };
    use serde_json::json;

    #[test]
    fn a_lost_node_names_its_taint_once_and_leads_to_its_pods() {
        let taints = ["NoSchedule", "NoExecute"].map(|it| json!({"key": "lost", "effect": it}));
        let object = Object::from(
            &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one"},
            "spec": {"taints": taints}, "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}),
        );
        let node = Node::of(&object).unwrap();
        let (found, _) = Pass::run(
            &Snapshot::default(),
            jiff::Timestamp::default(),
            None,
            |look| verdict(look, node),
        );
        let text = found.about(node.subject()).to_string();
        assert_eq!(text.matches("taint lost").count(), 1, "{text}");
        assert!(text.contains("spec.nodeName=one"), "{text}");
    }
}
