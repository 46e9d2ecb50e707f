//! Services: whether anything answers behind them, and if not why.

pub(crate) mod demand;
pub(crate) mod targets;

use crate::{
    collection::Key,
    diagnose,
    finding::Level,
    limits::{CANDIDATES_COUNT, NAMED_COUNT},
    lookup::Lookup,
    node::{Harm, rules::own_faults},
    object::{
        Endpoint, EndpointSlice, Items as _, Kind as _, Node, Object, Pod, Service, Text as _,
    },
    routing, sleep,
    verdict::Verdict,
    wording::{Evidence, State},
    workload,
};
use k8s_openapi::api::core::v1::LoadBalancerIngress;
use pontoon_api::{pool::GATEWAY, selector::LabelSelector};
use pontoon_types::internal::suggest;
use pontoon_types::internal::traffic::{EXTERNAL_IP_CONFLICT, EXTERNAL_IPS, PROXY_NAME};
use std::collections::BTreeSet;

impl Service {
    fn is_headless(&self) -> bool {
        self.spec.cluster_ip.text() == "None"
    }

    pub(crate) fn is_load_balancer(&self) -> bool {
        self.spec.type_.text() == "LoadBalancer"
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = &LoadBalancerIngress> {
        let balancer = self.status.load_balancer.iter();
        balancer.flat_map(|it| it.ingress.items())
    }
}

/// The fault of a service behind a route. What it could not check counts for the route too.
pub(crate) fn fault(look: &Lookup<'_>, service: &Object) -> Option<State> {
    // The finding for a service asks for no other service's.
    let mut known = look.pass.services.borrow_mut();
    let found = known.entry(service.head().subject());
    let found = found.or_insert_with(|| diagnose::finding(look, service));
    for it in &found.unchecked {
        look.not_checked(it.what.clone(), it.why.clone());
    }
    // That is the effect of a route's fault, and so not its cause.
    if matches!(
        found.state,
        State::FailsRequests { .. } | State::RouteDeleted { .. }
    ) {
        return None;
    }
    // Whoever asks depends on it. A cause of a notice is a pod that is starting.
    let is_parked = found.state == State::NoEndpoints && found.cause.is_none();
    (found.level == Some(Level::Failing) || is_parked).then(|| found.state.clone())
}

pub(crate) fn verdict(look: &Lookup<'_>, service: &Service) -> Verdict {
    if service.spec.type_.text() == "ExternalName" {
        return routing::external_name(look, service);
    } else if service.label(GATEWAY).is_some() && service.selector.is_empty() {
        return with_address(look, Verdict::unknown(State::GatewayAddress), service);
    }
    let Some((ready, waiting)) = endpoints(look, service) else {
        return Verdict::open();
    };
    let pods = workload::pods_of(look, service);
    if let Some(resting) = pods.as_deref().and_then(workload::at_rest) {
        return unless_called(look, resting, service);
    }
    let mut verdict = match ready.len() {
        0 => return without_endpoints(look, service, pods),
        ready if service.selector.is_empty() => Verdict::unknown(State::ManualEndpoints { ready }),
        ready => Verdict::healthy(State::EndpointsReady { ready }),
    };
    let mut pods = pods.unwrap_or_default();
    // A published address on a node that is down answers nobody, whether or not anybody calls.
    if !pods.iter().any(|it| it.is_ready())
        && let Some(&lost) = pods.iter().find(|it| {
            !it.node().is_empty() && !it.has_ended() && crate::node::rules::is_down_under(look, it)
        })
    {
        let state = State::endpoint_unhealthy(ready.len());
        verdict = verdict.or_caused_by(lost).but(state).see(lost);
    }
    pods.retain(|it| !it.is_deleted() && !it.has_ended());
    verdict = targets::listened(look, verdict, service, &pods);
    // With `publishNotReadyAddresses`, endpoints are ready though no pod is.
    if let Some(&first) = pods.first()
        && !pods.iter().any(|it| it.is_ready())
        && !service.is_headless()
        && look.is_called(service)
    {
        let state = State::endpoint_unhealthy(ready.len());
        verdict = verdict.or_caused_by(first).but(state).see(first);
    }
    pods.retain(|it| it.is_ready());
    verdict = with_address(
        look,
        targets::unnamed(look, verdict, service, &pods),
        service,
    );
    verdict = with_rules(look, verdict, service);
    // What is wrong so far stays wrong when all else is fixed.
    let own_cause = verdict.is_unhealthy().then(|| verdict.cause.clone());
    let faults = workload::unhealthy(look, &pods);
    if let Some(level) = faults.iter().filter_map(|it| it.1.level).min() {
        let state = State::endpoint_unhealthy(ready.len());
        verdict = workload::cite(look, verdict.raise(level, state), &faults);
    }
    verdict = with_clients(look, verdict, ready.len()).because(local_only(look, service, &ready));
    if let Some(cause) = own_cause {
        verdict.cause = cause;
    }
    verdict.because((waiting > 0).then(|| Evidence::endpoints_not_ready(waiting)))
}

/// The ready endpoints, and the number of the others.
fn endpoints<'a>(look: &Lookup<'a>, service: &Service) -> Option<(Vec<&'a Endpoint>, usize)> {
    let label = "kubernetes.io/service-name";
    let slices = look.labelled::<EndpointSlice>(&service.namespace, label, &service.name)?;
    let all = slices.into_iter().flat_map(|it| &it.spec);
    let (mut ready, mut waiting): (Vec<_>, Vec<_>) = all.partition(|it| it.is_ready());
    // An address can be in several slices.
    let mut seen = BTreeSet::new();
    for endpoints in [&mut ready, &mut waiting] {
        endpoints.retain(|&it| it.addresses.first().is_none_or(|it| seen.insert(it)));
    }
    Some((ready, waiting.len()))
}

fn without_endpoints(look: &Lookup<'_>, service: &Service, pods: Option<Vec<&Pod>>) -> Verdict {
    let verdict = Verdict::unhealthy(State::NoEndpoints);
    if service.selector.is_empty() {
        return unless_used(look, verdict.because(Evidence::NoSelector), service);
    }
    let Some(pods) = pods else {
        return verdict;
    };
    if pods.iter().all(|it| it.is_deleted() || it.has_ended())
        && let Some(asleep) = sleep::service(look, service)
    {
        return unless_called(look, asleep, service);
    }
    if pods.iter().all(|it| it.is_deleted() || it.has_ended())
        && let Some(owner) = workload::behind(look, service)
    {
        let it = owner.head();
        let verdict = verdict.involving(it.subject()).see(it);
        if matches!(workload::level::replicas(owner), Some((0, _))) {
            return unless_used(
                look,
                verdict.because(Evidence::workload_at_zero(&it.kind, &it.name)),
                service,
            );
        }
        return verdict
            .because(Evidence::workload_without_pods(&it.kind, &it.name))
            .caused_by(it);
    } else if pods.is_empty() {
        let verdict = verdict
            .because(Evidence::no_pod_matches(service.selector.to_string()))
            .next(service.command(suggest!("pontoon get pods --show-labels")));
        return match namesake_labels(look, service) {
            None if service.is_headless() || is_vacant_role(look, service) => {
                unless_used(look, verdict, service)
            }
            labels => verdict.because(labels),
        };
    }
    // A headless Service only names its pods. Whether a Job succeeded is told of the Job.
    let is_past_job = |it: &&Pod| it.has_ended() && it.owners.iter().any(|it| it.kind == "Job");
    if service.is_headless() && pods.iter().all(is_past_job) {
        return unless_called(look, Verdict::unknown(State::JobPodsEnded), service);
    }
    let faults = workload::unhealthy(look, &pods);
    let mut verdict = workload::cite(look, verdict, &faults);
    if faults.is_empty()
        && let Some((pod, own)) = workload::excused(look, &pods)
    {
        verdict = verdict
            .citing(pod, &own)
            .caused_by(pod)
            .began(own.since)
            .see(pod);
        // A route is enough if the wait has no end, or if nobody counts failed visitors.
        let is_missed = if matches!(own.state, State::SchedulingGated | State::Unschedulable)
            || look.signals(&service.namespace).is_none()
        {
            demand::is_used(look, service)
        } else {
            look.is_called(service)
        };
        if !is_missed {
            verdict = verdict.capped(Level::Notice);
        }
    }
    let mut verdict = targets::unnamed(look, verdict, service, &pods);
    if targets::unnamed(look, Verdict::open(), service, &pods).is_unhealthy() {
        verdict.cause = None;
    }
    let ready = pods.iter().filter(|it| it.is_ready()).count();
    let only_lags = ready > 0 && verdict.evidence.is_empty();
    verdict.because(only_lags.then(|| Evidence::endpoints_follow(ready)))
}

/// No reason for having no pod holds while calls fail.
fn unless_called(look: &Lookup<'_>, calm: Verdict, service: &Service) -> Verdict {
    if calm.level == Some(Level::Failing) || !look.is_called(service) {
        return calm;
    }
    let reason = Evidence::related(service.subject(), calm.state.clone(), None);
    calm.but(State::NoEndpoints).because(reason)
}

/// What may be meant is a notice while nobody depends on the Service.
fn unless_used(look: &Lookup<'_>, verdict: Verdict, service: &Service) -> Verdict {
    match demand::is_used(look, service) {
        true => verdict,
        false => verdict.capped(Level::Notice),
    }
}

/// Whether another Service has pods, and its selector differs in one value. Operators make such a pair
/// for a primary and its replicas, and people for blue and green.
fn is_vacant_role(look: &Lookup<'_>, service: &Service) -> bool {
    let look = &look.separate();
    let all = look.list(Service::NAME, &service.namespace, "");
    let (Some(all), Some(own)) = (all, &service.spec.selector) else {
        return false;
    };
    let others = all.by::<Service>(&Key::Within(service.namespace.clone()));
    own.len() > 1
        && others.take(CANDIDATES_COUNT).any(|other| {
            other.spec.selector.as_ref().is_some_and(|it| {
                it.keys().eq(own.keys()) && it.iter().zip(own).filter(|(a, b)| a != b).count() == 1
            }) && look.selected::<Pod>(other).is_some_and(|it| !it.is_empty())
        })
}

/// The labels that a workload with the Service's name gives its pods.
fn namesake_labels(look: &Lookup<'_>, service: &Service) -> Option<Evidence> {
    ["Deployment", "StatefulSet", "DaemonSet"]
        .into_iter()
        .find_map(|kind| {
            let it =
                look.separate()
                    .object(("apps/v1", kind), &service.namespace, &service.name)??;
            let labels = LabelSelector::from_map(it.template_labels()?).to_string();
            Some(Evidence::template_labels(kind, &service.name, labels))
        })
}

/// Adds the nodes from which a service may not be reached.
fn with_clients(look: &Lookup<'_>, mut verdict: Verdict, ready: usize) -> Verdict {
    let Some(nodes) = look.list(Node::NAME, "", "") else {
        return verdict;
    };
    let cut_off = nodes.by::<Node>(&Key::CutOff).filter_map(|node| {
        let mut faults = own_faults(look, node);
        faults.retain(|it| it.harm == Harm::Network);
        (!faults.is_empty()).then_some((node, faults))
    });
    for (node, faults) in cut_off.take(NAMED_COUNT) {
        let state = State::unreachable_from_node(ready, &node.name);
        verdict = verdict.or_caused_by(node).but(state).see(node);
        for fault in faults {
            let own = Some(Box::new(Evidence::own_node_fault(fault.on(node))));
            let cites = |it: &_| matches!(it, Evidence::Related { reason, .. } if *reason == own);
            if !verdict.evidence.iter().any(cites) {
                verdict = verdict.because(Evidence::node_fault(fault.on(node)));
            }
        }
    }
    verdict
}

/// The nodes on which a service that keeps traffic on its node leads nowhere. That may be wanted.
fn local_only(look: &Lookup<'_>, service: &Service, ready: &[&Endpoint]) -> Option<Evidence> {
    if service.spec.internal_traffic_policy.text() != "Local" {
        return None;
    }
    let served: BTreeSet<&str> = ready.iter().map(|it| it.node_name.text()).collect();
    let nodes = look.list(Node::NAME, "", "")?.iter::<Node>();
    let mut others = nodes.map(|it| &*it.name).filter(|it| !served.contains(it));
    Some(Evidence::no_local_endpoint(others.next()?, others.count()))
}

/// Adds the addresses for which nodes make no rules. That may be meant, so it is a notice.
fn with_rules(look: &Lookup<'_>, verdict: Verdict, service: &Service) -> Verdict {
    if service.is_headless() {
        return verdict;
    }
    if let Some(name) = service.label(PROXY_NAME) {
        let level = if look.is_called(service) {
            Level::Failing
        } else {
            Level::Notice
        };
        return verdict
            .raise(level, State::LeftToOtherProxy)
            .because(Evidence::proxy_label(name));
    }
    match service.condition(EXTERNAL_IPS) {
        Some(condition) => verdict
            .raise(Level::Notice, State::ExternalIpUnserved)
            .quoting(condition.message.text())
            .because(match service.reason(EXTERNAL_IPS) {
                EXTERNAL_IP_CONFLICT => Evidence::ExternalIpInUse,
                _ => Evidence::ExternalIpNeedsGrant,
            }),
        None => verdict,
    }
}

/// A LoadBalancer needs an address, unless visitors come through a route. Many charts ask for one
/// at the gateway's port.
fn with_address(look: &Lookup<'_>, verdict: Verdict, service: &Service) -> Verdict {
    if !service.is_load_balancer() || service.addresses().next().is_some() {
        return verdict;
    }
    let why = match service.condition("pontoon/LoadBalancer") {
        Some(condition) => condition.message.text(),
        None => service.annotation("pontoon/load-balancer").unwrap_or(""),
    };
    let mut ports = service.spec.ports.items();
    let level = match ports.any(|it| demand::is_routed(look, service, it)) {
        true => Level::Notice,
        false => Level::Failing,
    };
    verdict.raise(level, State::NoExternalAddress).quoting(why)
}

/// Whether Pontoon is to give a LoadBalancer an address, and nobody reaches it until then.
pub(crate) fn awaits_address(look: &Lookup<'_>, service: &Service) -> bool {
    service.spec.load_balancer_class.is_none()
        && service.label(GATEWAY).is_none()
        && with_address(look, Verdict::open(), service).level == Some(Level::Failing)
}
