//! The Service, workloads and pods behind a failing route. They are its effects, so it stays one fault.

use super::{impact, outage, pods, routes, services, tally};
use crate::{
    Subject,
    finding::Level,
    lookup::Lookup,
    object::{Head, Object, Pod},
    verdict::Verdict,
    wording::{Evidence, State},
    workload,
};
use pontoon_types::internal::signals::RouteTraffic;
use pontoon_types::internal::suggest;

pub(super) fn verdict(look: &Lookup<'_>, verdict: Verdict, object: &Object) -> Verdict {
    let owner = object.head();
    let has_outage = look
        .signals(&owner.namespace)
        .is_some_and(|it| it.outages.contains_key(&owner.namespace));
    if !has_outage || (owner.kind != "Service" && object.template().is_none()) {
        return verdict;
    }
    let mut ready = workload::own_pods(look, owner).unwrap_or_default();
    ready.retain(|it| it.is_ready());
    let served = ready.iter().find_map(|&pod| {
        let mut all = impact::on(look, pod)?.served.into_iter();
        Some((pod, all.find(|it| concerns(look, owner, it))?))
    });
    if let Some((pod, traffic)) = served {
        return effect(look, verdict, pod, &traffic);
    }
    match rejected(look, owner, &ready) {
        Some((pod, traffic)) => effect(look, verdict, pod, traffic),
        None => verdict,
    }
}

/// A ready pod that fails a route's requests. In a survey its workload and its Service stand for it.
pub(super) fn of_pod(look: &Lookup<'_>, verdict: Verdict, pod: &Pod) -> Verdict {
    if look.pass.is_survey() || verdict.is_unhealthy() || !pod.is_ready() {
        return verdict;
    }
    let takes_part = |traffic: &RouteTraffic| {
        let mut erring = traffic.endpoints.iter().filter(|it| it.errors > 0);
        erring.clone().next().is_none()
            || erring.any(|it| services::pod_addresses(pod).any(|own| own == it.address))
    };
    let served = impact::on(look, pod).unwrap_or_default().served;
    let Some(traffic) = served
        .iter()
        .find(|it| takes_part(it) && concerns(look, pod, it))
    else {
        return verdict;
    };
    let notice = verdict
        .level
        .map(|_| Evidence::also_measured(verdict.state.clone()));
    effect(look, verdict.because(notice), pod, traffic)
}

/// Traffic for one of these pods whose 4xx are a fault. The gateway may have sent them itself.
fn rejected<'a>(
    look: &Lookup<'a>,
    owner: &Head,
    ready: &[&'a Pod],
) -> Option<(&'a Pod, &'a RouteTraffic)> {
    let all = look
        .signals(&owner.namespace)?
        .outages
        .get(&owner.namespace)?;
    all.iter().find_map(|traffic| {
        outage::of(traffic).filter(|it| matches!(it.state, State::RouteRejects { .. }))?;
        let route = services::route(look, traffic)??.head();
        routes::outage_of(look, route, traffic).filter(|it| it.level == Level::Failing)?;
        let (namespace, name) = traffic.service.split_once('/')?;
        let service = services::named(look, namespace, name)??;
        let pod = *ready.iter().find(|it| services::selects(service, it))?;
        concerns(look, owner, traffic).then_some((pod, traffic))
    })
}

fn effect(look: &Lookup<'_>, verdict: Verdict, pod: &Pod, traffic: &RouteTraffic) -> Verdict {
    let Some(outage) = outage::of(traffic) else {
        return verdict;
    };
    let statuses = Vec::from_iter(traffic.statuses.clone());
    let counts = Evidence::recent_requests(&traffic.service, traffic.requests.recent, statuses);
    if verdict.is_unhealthy() {
        return verdict.because(counts);
    }
    let route = Subject::new(&traffic.kind, &traffic.namespace, &traffic.name);
    let mut verdict = verdict.but(State::FailsRequests {
        route: route.clone(),
    });
    (verdict.cause, verdict.since) = (Some(route.clone()), tally::ago(look.now, outage.began_ago));
    verdict
        .because(Evidence::related(route, outage.state, None))
        .because(counts)
        .because(pods::logged_error(look, pod))
        .next(
            services::route(look, traffic)
                .flatten()
                .map(|it| it.head().verb("why")),
        )
        .next(pod.command(suggest!("pontoon logs {}", pod.name)))
}

/// Visitors still ask for a deleted route of a Service that could serve them. The fault ends when
/// the route's successes leave the window of signals, so a retired site needs no acknowledgement.
pub(super) fn of_deleted_route(look: &Lookup<'_>, verdict: Verdict, service: &Head) -> Verdict {
    let all = look
        .signals(&service.namespace)
        .and_then(|it| it.traffic.get(&service.subject()));
    let worst = all
        .into_iter()
        .flatten()
        .filter(|it| verdict.level.is_none() && it.namespace == service.namespace)
        .filter_map(|it| Some((it, outage::of(it)?)))
        .filter(|(it, outage)| {
            matches!(outage.state, State::RouteRejects { status: 404 }) && is_deleted(look, it)
        })
        .min_by_key(|it| it.1.level);
    let Some((traffic, outage)) = worst else {
        return verdict;
    };
    let route = Subject::new(&traffic.kind, &traffic.namespace, &traffic.name);
    let statuses = Vec::from_iter(traffic.statuses.clone());
    let argument = format!("{}/{}", route.kind.to_lowercase(), route.name);
    verdict
        .involving(route.clone())
        .raise(outage.level, State::RouteDeleted { route })
        .began(tally::ago(look.now, outage.began_ago))
        .because(Evidence::recent_requests(
            &traffic.service,
            traffic.requests.recent,
            statuses,
        ))
        .next(service.command(suggest!("pontoon history {}", argument)))
}

pub(super) fn is_deleted(look: &Lookup<'_>, traffic: &RouteTraffic) -> bool {
    matches!(services::route(look, traffic), Some(None))
}

/// Pods are not to blame for requests that a Service keeps from them.
fn concerns(look: &Lookup<'_>, owner: &Head, traffic: &RouteTraffic) -> bool {
    let named = traffic.service.split_once('/');
    let Some(service) = named.and_then(|(namespace, name)| services::named(look, namespace, name)?)
    else {
        return false;
    };
    (owner.kind != "Service" || owner.name == service.name)
        && !is_deleted(look, traffic)
        && services::status(look, service).level != Some(Level::Failing)
}
