//! What the visitors of a route get, and which pod is to blame.

use super::{
    hints, impact,
    limits::{FAILURES_COUNT, INSISTENT_COUNT},
    outage, pods, tally,
};
use crate::{
    finding::Level,
    limits::NAMED_COUNT,
    lookup::Lookup,
    object::{Body, Head, Ingress, Items as _, Object},
    verdict::Verdict,
    wording::{Evidence, State},
};
use k8s_openapi::api::networking::v1::IngressBackend;
use pontoon_types::internal::signals::{RouteTraffic, WINDOW_SECONDS};
use pontoon_types::internal::suggest;

/// The host names of a route. If only some backends fail, those that lead to them.
pub(crate) fn sites(object: &Object, failing: &[(String, State)]) -> Vec<String> {
    let mut hosts: Vec<String> = match &object.0 {
        Body::Ingress(ingress) if failing.is_empty() => hosts_of(ingress, ""),
        Body::Ingress(ingress) => failing
            .iter()
            .flat_map(|it| hosts_of(ingress, &it.0))
            .collect(),
        Body::Route(it) => it.spec.hostnames.clone(),
        _ => Vec::new(),
    };
    hosts.sort();
    hosts.dedup();
    hosts
}

/// The hosts that lead to a Service. That is all of them if it is the default, a rule without a host
/// names it, or the gateway chose none. The hosts of a rule that was removed are not known.
fn hosts_of(ingress: &Ingress, service: &str) -> Vec<String> {
    let name = service.split_once('/').unwrap_or_default().1;
    let is_meant = |to: &IngressBackend| to.service.as_ref().is_some_and(|it| it.name == name);
    let own = ingress.spec.rules.items().filter(|rule| {
        let mut paths = rule.http.iter().flat_map(|it| &it.paths);
        paths.any(|it| is_meant(&it.backend))
    });
    let own = Vec::from_iter(own.map(|it| it.host.clone()));
    let has_rule = !own.is_empty();
    let own = Vec::from_iter(own.into_iter().flatten());
    if service.is_empty()
        || (has_rule && own.is_empty())
        || ingress.spec.default_backend.as_ref().is_some_and(is_meant)
    {
        let all = ingress.spec.rules.items();
        return all.filter_map(|it| it.host.clone()).collect();
    }
    own
}

pub(super) fn verdict(look: &Lookup<'_>, mut verdict: Verdict, route: &Head) -> Verdict {
    let all = look
        .signals(&route.namespace)
        .and_then(|it| it.traffic.get(&route.subject()));
    let outages = all
        .into_iter()
        .flatten()
        .filter_map(|it| Some((it, outage_of(look, route, it)?)));
    let mut outages = Vec::from_iter(outages);
    outages.sort_by_key(|it| it.1.level);
    for (traffic, outage) in outages.iter().filter(|it| it.1.level == Level::Failing) {
        verdict = verdict.failing_at(&traffic.service, outage.state.clone());
    }
    if outages.is_empty()
        && let Some(it) = all
            .into_iter()
            .flatten()
            .find(|it| outage::has_failed_lately(it))
    {
        let state = State::route_failed_lately(it.errors.total, it.requests.total);
        verdict = verdict
            .raise(Level::Notice, state)
            .because(tally::evidence(&it.errors));
    }
    for (place, (traffic, outage)) in outages.into_iter().take(NAMED_COUNT).enumerate() {
        let is_misrouted = has_never_worked(look, route, traffic, &outage.state);
        let (is_explained, is_failing) = (
            verdict.level == Some(Level::Failing),
            outage.level == Level::Failing,
        );
        if is_failing && !is_explained {
            (verdict.cause, verdict.since) = (None, None);
        } else if is_failing && place == 0 {
            // What visitors get is the headline, so a fault that is known hides no outage.
            let known = std::mem::replace(&mut verdict.state, outage.state.clone());
            if !matches!(known, State::RequestsMayFail { .. }) {
                verdict = verdict.because(Evidence::related(route.subject(), known, None));
            }
            verdict.since = None;
        }
        let usual = traffic
            .usual_latency_millis
            .filter(|_| matches!(outage.state, State::RouteSlow { .. }));
        let is_quiet = outage.state == State::RouteDown && traffic.errors.recent < FAILURES_COUNT;
        let statuses = Vec::from_iter(traffic.statuses.clone());
        verdict = verdict
            .raise(outage.level, outage.state)
            .began(tally::ago(look.now, outage.began_ago))
            .because(Evidence::recent_requests(
                &traffic.service,
                traffic.requests.recent,
                statuses,
            ))
            .because(
                traffic
                    .statuses
                    .contains_key(&outage::GAVE_UP)
                    .then_some(Evidence::ClientsGaveUp),
            )
            .because(
                (traffic.bad_gateway.as_ref())
                    .filter(|_| traffic.statuses.contains_key(&502))
                    .map(Evidence::gateway_answered),
            )
            .because(is_quiet.then(|| tally::evidence(&traffic.errors)))
            .because(usual.map(Evidence::usual_latency));
        verdict = verdict.because(is_misrouted.then_some(Evidence::NeverSucceeded));
        if !is_explained || is_failing {
            verdict = with_backends(look, verdict, route, traffic, is_failing);
        }
    }
    verdict
}

/// The outage of one backend, at the level that the route's age gives it.
pub(super) fn outage_of(
    look: &Lookup<'_>,
    route: &Head,
    traffic: &RouteTraffic,
) -> Option<outage::Outage> {
    let mut outage = outage::of(traffic)?;
    if has_never_worked(look, route, traffic, &outage.state) {
        outage.level = Level::Failing;
    }
    Some(outage)
}

/// Scanners come and go, but these visitors have asked since the route was made. A 401, 403 or 429
/// may be what the route is for.
fn has_never_worked(
    look: &Lookup<'_>,
    route: &Head,
    traffic: &RouteTraffic,
    state: &State,
) -> bool {
    matches!(
        state,
        State::RouteRejects {
            status: 400 | 404 | 421
        }
    ) && traffic.successes.total == 0
        && traffic.requests.recent >= INSISTENT_COUNT
        && look.is_recent(
            route.created,
            traffic
                .requests
                .first_ago
                .saturating_add(WINDOW_SECONDS)
                .into(),
        )
}

fn with_backends(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    route: &Head,
    traffic: &RouteTraffic,
    is_failing: bool,
) -> Verdict {
    let mut chain = impact::chain(look, traffic);
    if !is_failing {
        chain.truncate(1);
    }
    let members = chain.iter().flat_map(|it| &it.1).filter(|_| is_failing);
    let symptoms =
        members.filter_map(|&pod| Some((pod, pods::symptoms(look, pod).into_iter().next()?)));
    match symptoms.min_by_key(|it| it.1.level) {
        Some((pod, own)) if own.level == Some(Level::Failing) => {
            verdict =
                pods::cite(verdict.caused_by(pod), pod, own).because(pods::logged_error(look, pod))
        }
        // A route raises no finding of another namespace, so it tells of it here.
        Some((pod, own)) if pod.namespace != route.namespace => {
            verdict = pods::cite(verdict, pod, own)
        }
        _ => {}
    }
    // Without a cause only the programs know, and a change of any of them may be the cause.
    let is_open = verdict.cause.is_none();
    if is_open && is_failing {
        impact::add_project(look, &mut chain);
    }
    let (mut quotes, mut front) = (Vec::new(), None);
    for (place, (service, members)) in chain.iter().enumerate() {
        if is_open {
            verdict = verdict
                .involving(service.subject())
                .because(hints::destination(look, service))
                .because(hints::protocol(route, service, traffic).filter(|_| place == 0));
        }
        let mut ready = members
            .iter()
            .copied()
            .filter(|it| it.is_ready())
            .take(NAMED_COUNT)
            .peekable();
        if let Some(&pod) = ready.peek().filter(|_| is_open) {
            let workload = look.owners(pod).pop().map_or(&pod.head, Object::head);
            verdict = verdict.involving(workload.subject());
            front = front.or((place == 0).then_some(pod));
        }
        quotes.extend(ready.find_map(|pod| Some((pod, pods::logged_error(look, pod)?))));
    }
    quotes.retain(|(pod, line)| !pods::is_outdated(look, pod, line));
    // Those in the middle only pass on the errors of the last.
    while quotes.len() > NAMED_COUNT {
        quotes.remove(1);
    }
    for pod in quotes.iter().rev().map(|it| it.0).chain(front) {
        verdict = verdict.next(pod.command(suggest!("pontoon logs {}", pod.name)));
    }
    for (pod, line) in quotes {
        let hint = pods::hint(look, pod, Some(&line));
        verdict = verdict.because(line).because(hint);
    }
    verdict
}
