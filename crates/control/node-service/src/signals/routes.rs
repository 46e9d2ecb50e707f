//! The traffic of routes, summed over all gateways.

use super::NodeReport;
use super::reader::{Scope, age_seconds};
use crate::limits::SIGNAL_ENDPOINTS;
use jiff::Timestamp;
use pontoon_state::View;
use pontoon_types::internal::signals::{
    EndpointTraffic, RECENT_SECONDS, RouteTraffic, Tally, WINDOW_SECONDS,
};
use std::collections::BTreeMap;

/// The kinds of routes that have requests, with their resources.
pub(super) const KINDS: [(&str, &str); 3] = [
    ("Ingress", "ingresses.networking.k8s.io"),
    ("HTTPRoute", "httproutes.gateway.networking.k8s.io"),
    ("GRPCRoute", "grpcroutes.gateway.networking.k8s.io"),
];

/// Routes that fail or are slow come first.
pub(super) fn merge(scope: &Scope<'_>, reports: &[NodeReport]) -> Vec<RouteTraffic> {
    let (view, time) = (scope.reader.view, scope.reader.time);
    let mut parts = BTreeMap::<_, Vec<RouteTraffic>>::new();
    for report in reports {
        for route in &report.signals.routes {
            if resource(route).is_some_and(|it| scope.shows(it, &route.namespace))
                && let Some(part) = current(view, time, route, report.held_seconds)
                    .or_else(|| deleted(view, time, route, report.held_seconds))
            {
                let key = (&route.namespace, &route.name, &route.kind, &route.service);
                parts.entry(key).or_default().push(part);
            }
        }
    }
    let mut routes: Vec<_> = parts.into_values().filter_map(sum).collect();
    routes.sort_by_key(|it| (it.errors.recent == 0, it.slow.recent == 0));
    let mut room = SIGNAL_ENDPOINTS;
    for route in &mut routes {
        match room.checked_sub(route.endpoints.len()) {
            Some(left) => room = left,
            None => route.endpoints.clear(),
        }
    }
    routes
}

/// One gateway's counts as of now, without those of an earlier route of the same name.
pub(super) fn current(
    view: &View,
    time: Timestamp,
    route: &RouteTraffic,
    held_seconds: u32,
) -> Option<RouteTraffic> {
    let routes = view.of_resource(resource(route)?);
    let age = age_seconds(routes.find(&route.namespace, &route.name)?, time);
    within(route, age, held_seconds)
}

/// The same for a deleted route that still has visitors, while its own Service exists.
fn deleted(
    view: &View,
    time: Timestamp,
    route: &RouteTraffic,
    held_seconds: u32,
) -> Option<RouteTraffic> {
    let (namespace, name) = route.service.split_once('/')?;
    let routes = view.of_resource(resource(route)?);
    if namespace != route.namespace
        || !route.statuses.contains_key(&404)
        || routes.find(namespace, &route.name).is_some()
    {
        return None;
    }
    let services = view.of_resource("services");
    let age = age_seconds(services.find(namespace, name)?, time);
    within(route, age, held_seconds)
}

/// The counts that an object of this age can have had.
fn within(route: &RouteTraffic, age: u32, held_seconds: u32) -> Option<RouteTraffic> {
    let mut route = route.clone();
    if age < WINDOW_SECONDS && route.requests.first_ago.saturating_add(held_seconds) > age {
        // Only the recent window can be free of the predecessor's requests.
        if age < RECENT_SECONDS + held_seconds {
            return None;
        }
        route.usual_latency_millis = None;
        for tally in tallies(&mut route) {
            tally.total = tally.recent;
        }
    }
    for tally in tallies(&mut route) {
        tally.age(held_seconds);
        tally.first_ago = tally.first_ago.min(age);
    }
    if route.requests.recent == 0 {
        route.statuses.clear();
    }
    let has_rejections =
        route.requests.recent > 0 && route.endpoints.iter().any(EndpointTraffic::rejects_most);
    if route.errors.recent == 0 && !has_rejections {
        route.endpoints.clear();
    }
    (!route.requests.is_empty()).then_some(route)
}

fn resource(route: &RouteTraffic) -> Option<&'static str> {
    let found = KINDS.into_iter().find(|(kind, _)| *kind == route.kind);
    found.map(|(_, resource)| resource)
}

fn tallies(it: &mut RouteTraffic) -> [&mut Tally; 4] {
    [
        &mut it.requests,
        &mut it.errors,
        &mut it.successes,
        &mut it.slow,
    ]
}

fn sum(parts: Vec<RouteTraffic>) -> Option<RouteTraffic> {
    let latency = mean(&parts, |it| Some((it.latency_millis, it.requests.recent)));
    let usual = mean(&parts, |it| {
        Some((it.usual_latency_millis?, it.requests.total))
    });
    let mut all = parts.into_iter().reduce(add)?;
    all.latency_millis = latency.unwrap_or(0);
    all.usual_latency_millis = usual;
    all.endpoints.sort_by_key(|it| it.address);
    all.endpoints.dedup_by(|next, kept| {
        let is_same = next.address == kept.address;
        if is_same {
            kept.requests = kept.requests.saturating_add(next.requests);
            kept.errors = kept.errors.saturating_add(next.errors);
            kept.rejections = kept.rejections.saturating_add(next.rejections);
        }
        is_same
    });
    Some(all)
}

fn add(mut all: RouteTraffic, mut part: RouteTraffic) -> RouteTraffic {
    for (own, other) in tallies(&mut all).into_iter().zip(tallies(&mut part)) {
        own.merge(*other);
    }
    for (status, count) in part.statuses {
        let own = all.statuses.entry(status).or_default();
        *own = own.saturating_add(count);
    }
    all.bad_gateway = all.bad_gateway.or(part.bad_gateway);
    all.endpoints.extend(part.endpoints);
    all
}

/// `sample` gives a value and its weight.
fn mean(
    parts: &[RouteTraffic],
    sample: impl Fn(&RouteTraffic) -> Option<(u32, u64)>,
) -> Option<u32> {
    let (mut total, mut weights) = (0_u128, 0_u128);
    for (value, weight) in parts.iter().filter_map(sample) {
        total += u128::from(value) * u128::from(weight);
        weights += u128::from(weight);
    }
    u32::try_from(total.checked_div(weights)?).ok()
}
