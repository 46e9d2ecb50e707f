//! The finding for one object: the verdict of its kind, and what holds for all kinds.

use crate::{
    Health, autoscaler, backups, batch, claim,
    finding::{Finding, Next},
    kinds::{conditions, deletion, policy, webhooks},
    limits::NAMED_COUNT,
    lookup::Lookup,
    node, notes,
    object::{Body, CommonStatus, Object},
    pod, pod_sources, rollout, routing, service, signals,
    verdict::Verdict,
    wording::{Evidence, State},
    workload,
};

pub(crate) fn finding(look: &Lookup<'_>, object: &Object) -> Finding {
    let (look, head) = (&look.separate(), object.head());
    let own = workload::level::weigh(look, verdict(look, object), object);
    let has_own_fault = own.is_unhealthy();
    let mut verdict = signals::amend(look, pod_sources::missing(look, own, object), object);
    verdict = pod::origin::of_calls(look, verdict, head);
    let is_calm = verdict.evidence.is_empty();
    let owners = look.owners(head);
    if verdict.is_unhealthy() {
        verdict = verdict.because(workload::held_template(&owners));
    }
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
    finding.sites = signals::sites(object, &finding.failing_backends);
    // A route's status has all present problems, and a node's verdict has its recent events.
    let has_events = matches!(
        object.0,
        Body::Node(_) | Body::Ingress(_) | Body::Gateway(_) | Body::Route(_) | Body::TlsPolicy(_)
    );
    // An external provisioner is a client, so its warnings may be the only sign of a failure.
    let is_unbound = matches!(finding.state, State::Unbound | State::AwaitsFirstPod);
    if (finding.health == Health::Ill || is_unbound) && !has_events {
        let events = look.untrusted_events(head).into_iter();
        // A pod that has become ready has got over the failed probes of its start.
        let ready = head.holds("Ready").and_then(|it| it.since);
        let is_measured = head.kind == "Pod" && !has_own_fault;
        let events = events.filter(|it| !is_measured || it.times().last() > ready);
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
    finding.acknowledged =
        crate::acknowledgement::record(look, head, &finding).map(|it| it.terms());
    if finding.acknowledged.is_some() {
        let is_done = |it: &Next| matches!(it, Next::Command(it) if it.verb() == Some("ack"));
        finding.next.retain(|it| !is_done(it));
    }
    finding.is_on_trial = is_calm && rollout::holds_canary(head) && finding.unchecked.is_empty();
    finding
}

fn verdict(look: &Lookup<'_>, object: &Object) -> Verdict {
    match &object.0 {
        _ if object.head().is_deleted() => deletion::verdict(look, object),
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
        Body::PersistentVolume(it) => claim::volumes::verdict(it),
        Body::PodDisruptionBudget(it) => policy::budget(it),
        Body::ResourceQuota(it) => policy::quota(it),
        Body::Webhooks(it) => webhooks::verdict(look, it),
        Body::Other(it) => conditions::verdict(look, it, &it.status),
        _ => conditions::verdict(look, object.head(), &CommonStatus::default()),
    }
}
