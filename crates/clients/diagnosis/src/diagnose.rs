//! The finding for one object: the verdict of its kind, and what holds for all kinds.

use crate::{
    Health, autoscaler, backups, batch, claim,
    finding::Finding,
    limits::{DELETION_SECONDS, NAMED_COUNT},
    lookup::Lookup,
    node, notes,
    object::{Body, Head, Items as _, Kind as _, Object, Pod},
    pod::{self, Status as _},
    rollout, routing, service,
    verdict::Verdict,
    wording::{Age, Evidence, State},
    workload,
};

/// How the types of conditions end that are true while something is wrong.
const ADVERSE: [&str; 9] = [
    "Degraded",
    "Error",
    "Failed",
    "Failure",
    "Limited",
    "Pressure",
    "Stalled",
    "Unavailable",
    "Unreachable",
];

pub(crate) fn finding(look: &Lookup<'_>, object: &Object) -> Finding {
    let (look, head) = (&look.separate(), object.head());
    let mut verdict = verdict(look, object);
    let is_calm = verdict.evidence.is_empty();
    let owners = look.owners(head);
    if !owners.is_empty() {
        let owners = owners.iter().map(|it| it.head().subject()).collect();
        verdict = verdict.because(Evidence::Owners { owners });
    }
    // What the ACME client tells of an object's certificates is evidence, and decides nothing.
    if matches!(object.0, Body::Ingress(_) | Body::Gateway(_))
        && let Some(Some(note)) = notes::read(&look.separate(), head, notes::CERTIFICATES)
    {
        verdict = note.lines().fold(verdict, Verdict::quoting);
    }
    let mut finding = verdict.about(head.subject());
    // A route's status has all present problems, and a node's verdict has its recent events.
    let has_events = matches!(
        object.0,
        Body::Node(_) | Body::Ingress(_) | Body::Gateway(_) | Body::Route(_) | Body::TlsPolicy(_)
    );
    // An external provisioner is a client, so its warnings may be the only sign of a failure.
    let is_unbound = matches!(finding.state, State::Unbound | State::AwaitsFirstPod);
    if (finding.health == Health::Ill || is_unbound) && !has_events {
        let events = look.untrusted_events(head).into_iter();
        let warnings = events.filter(|it| it.is_warning()).take(NAMED_COUNT);
        finding.warnings = warnings.map(|it| it.evidence(look.now)).collect();
    }
    finding.unchecked = look.unchecked();
    if finding.health == Health::Well && !finding.unchecked.is_empty() {
        finding.health = Health::Unknown;
    }
    let is_workload =
        |it: &&Object| it.template().is_some() || matches!(it.0, Body::Job(_) | Body::CronJob(_));
    let workload = owners.into_iter().rfind(is_workload);
    finding.workload = workload.map(|it| it.head().subject());
    finding.is_on_trial = is_calm && rollout::holds_canary(head) && finding.unchecked.is_empty();
    finding
}

fn verdict(look: &Lookup<'_>, object: &Object) -> Verdict {
    match &object.0 {
        _ if object.head().is_deleted() => deleted(look, object),
        Body::Node(it) => node::rules::verdict(look, it),
        Body::Pod(it) => pod::verdict(look, it),
        Body::Deployment(it) => crate::recreate::overlap(look, workload::deployment(look, it), it),
        Body::StatefulSet(_) | Body::DaemonSet(_) => workload::set(look, object),
        Body::ReplicaSet(it) => workload::replica_set(look, it),
        Body::Job(it) => batch::job(look, it),
        Body::CronJob(it) => batch::cron_job(look, it),
        Body::HorizontalPodAutoscaler(it) => autoscaler::verdict(look, it),
        Body::Service(it) => service::verdict(look, it),
        Body::PersistentVolumeClaim(it) => backups::of_claim(look, claim::verdict(look, it), it),
        Body::Ingress(it) => routing::ingress::verdict(look, it),
        Body::Gateway(it) => routing::gateway::verdict(look, it),
        Body::Route(it) => routing::gateway::route(look, it),
        Body::TlsPolicy(it) => routing::gateway::tls_policy(it),
        Body::Unreadable(it) => Verdict::unknown(State::unreadable(&it.spec.0)),
        Body::PersistentVolume(it) => conditions(it, None, &it.status.phase),
        Body::Other(it) => conditions(it, it.status.observed_generation, &it.status.phase),
        _ => conditions(object.head(), None, &None),
    }
}

/// What is deleted and still there.
fn deleted(look: &Lookup<'_>, object: &Object) -> Verdict {
    let (head, now) = (object.head(), look.now);
    let mut verdict = match head.deleted {
        Some(end) if end > now => Verdict::unknown(State::in_grace_period(Age::of(Some(now), end))),
        end if look.is_recent(end, DELETION_SECONDS) => Verdict::unknown(State::Deleting),
        end => Verdict::unhealthy(State::deletion_overdue(look.age(end))),
    };
    if !head.finalizers.is_empty() {
        verdict = verdict.because(Evidence::finalizers(head.finalizers.clone()));
    }
    let Some(pod) = Pod::of(object) else {
        return verdict;
    };
    let containers = pod.status.container_statuses.items();
    if let running @ 1.. = containers.filter(|it| it.is_running()).count() {
        verdict = verdict.because(Evidence::still_running(running));
    }
    if !pod.node().is_empty() {
        verdict = verdict.because(Evidence::awaits_node_report(pod.node()));
        if verdict.is_unhealthy() {
            verdict = node::rules::under(look, verdict, pod);
        }
    }
    verdict
}

/// Any other kind: what its conditions say.
fn conditions(object: &Head, observed: Option<i64>, phase: &Option<String>) -> Verdict {
    let mut proofs = ["Ready", "Available", "Established"].into_iter();
    let mut verdict = match (proofs.find(|it| object.holds(it).is_some()), phase) {
        _ if object.is_ahead_of(observed) => Verdict::unhealthy(State::ChangeNotObserved),
        (Some(proof), _) => Verdict::healthy(State::reported_healthy(proof)),
        (None, Some(phase)) => Verdict::unknown(State::in_phase(phase)),
        (None, None) if object.conditions.is_empty() => Verdict::unknown(State::NoConditions),
        (None, None) => Verdict::unknown(State::NoAdverseConditions),
    };
    for it in &object.conditions {
        let is_adverse = ADVERSE.iter().any(|end| it.r#type.ends_with(end));
        if it.status != if is_adverse { "False" } else { "True" } {
            let evidence = Evidence::condition_status(&it.r#type, &it.status, it.explanation());
            verdict = verdict.but(State::AdverseConditions).because(evidence);
        }
    }
    verdict
}
