//! The signals of the gateway and the DNS server. The gateway's counts become windows here.

use super::Network;
use crate::limits::{
    ROUTE_DETAILS_COUNT, ROUTE_STATUSES_COUNT, ROUTE_WINDOWS_COUNT, USUAL_LATENCY_REQUESTS_COUNT,
};
use pontoon_dns::internal::LookupReport;
use pontoon_gateway::internal::{BadGateway, Latency, OutcomeCount, RouteKey, TrafficSamples};
use pontoon_types::internal::signals::{
    EndpointTraffic, RECENT_SECONDS, RecentCounter, RollingCounter, RouteTraffic, truncate_fairly,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// The status that the gateway counts for a client that gave up.
const CLIENT_CLOSED: u16 = 499;

const BAD_GATEWAY: u16 = 502;

#[derive(Default)]
pub(crate) struct RouteWindows {
    windows: BTreeMap<RouteKey, Box<Window>>,
    /// When each namespace last lost a window.
    truncated: BTreeMap<String, Duration>,
}

pub(crate) struct RouteReport {
    pub(crate) routes: Vec<RouteTraffic>,
    /// The namespaces that lately had more.
    pub(crate) truncated: BTreeSet<String>,
}

#[derive(Default)]
struct Window {
    requests: RollingCounter,
    errors: RollingCounter,
    successes: RollingCounter,
    slow: RollingCounter,
    latency: MeanLatency,
    /// Of the successes that were not slow.
    healthy_latency: MeanLatency,
    usual_latency_millis: Option<u32>,
    statuses: Vec<(u16, RecentCounter)>,
    /// Of the latest 502.
    bad_gateway: Option<BadGateway>,
    endpoints: Vec<(IpAddr, Endpoint)>,
}

#[derive(Default)]
struct Endpoint {
    requests: RecentCounter,
    errors: RecentCounter,
    rejections: RecentCounter,
}

#[derive(Default)]
struct MeanLatency {
    requests: RecentCounter,
    millis: RecentCounter,
}

impl Network {
    /// Routes with errors come first.
    pub(crate) fn route_traffic(&self) -> RouteReport {
        self.traffic
            .lock()
            .report(self.cluster.world.clock().monotonic())
    }

    /// The most frequent come first.
    pub(crate) fn failed_lookups(&self) -> LookupReport {
        self.names.failed_lookups()
    }

    pub(super) fn count_traffic(&self, samples: TrafficSamples) {
        self.traffic
            .lock()
            .add(self.cluster.world.clock().monotonic(), samples);
    }
}

impl RouteWindows {
    pub(crate) fn add(&mut self, now: Duration, samples: TrafficSamples) {
        for (key, counts) in samples {
            let window = self.windows.entry(key).or_default();
            counts.into_iter().for_each(|it| window.add(now, it));
            window.learn_usual_latency(now);
        }
        self.trim(now);
    }

    fn trim(&mut self, now: Duration) {
        self.windows.retain(|_, it| !it.requests.is_quiet(now));
        if self.windows.len() > ROUTE_WINDOWS_COUNT {
            let mut all = Vec::from_iter(std::mem::take(&mut self.windows));
            all.sort_by_cached_key(|(_, it)| {
                Reverse((it.errors.tally(now).recent, it.requests.tally(now).recent))
            });
            let lost = truncate_fairly(&mut all, ROUTE_WINDOWS_COUNT, |it| route_parts(&it.0)[1]);
            self.windows.extend(all);
            self.truncated.extend(lost.into_iter().map(|it| (it, now)));
        }
        self.truncated
            .retain(|_, at| now.saturating_sub(*at).as_secs() < u64::from(RECENT_SECONDS));
        let share = ROUTE_DETAILS_COUNT / self.windows.len().max(1);
        self.windows.values_mut().for_each(|it| it.trim(now, share));
    }

    pub(crate) fn report(&mut self, now: Duration) -> RouteReport {
        self.trim(now);
        let mut all: Vec<_> = self
            .windows
            .iter()
            .map(|(key, it)| it.report(key, now))
            .collect();
        all.sort_by_key(|it| Reverse((it.errors.recent, it.slow.recent, it.requests.recent)));
        RouteReport {
            routes: all,
            truncated: self.truncated.keys().cloned().collect(),
        }
    }
}

impl Window {
    fn add(&mut self, now: Duration, count: OutcomeCount) {
        let outcome = count.outcome;
        self.requests.add(now, count.requests);
        if outcome.is_error() {
            self.errors.add(now, count.requests);
        }
        if let Some(pod) = outcome.pod {
            entry(&mut self.endpoints, pod).add(now, count);
        }
        if outcome.status == BAD_GATEWAY {
            self.bad_gateway = outcome.bad_gateway;
        }
        let is_success = outcome.status < 400;
        if is_success {
            self.successes.add(now, count.requests);
        } else {
            entry(&mut self.statuses, outcome.status).add(now, count.requests);
        }
        match outcome.latency {
            Latency::Unmeasured => return,
            Latency::Slow => self.slow.add(now, count.requests),
            Latency::Fast if is_success => self.healthy_latency.add(now, count),
            Latency::Fast => {}
        }
        self.latency.add(now, count);
    }

    fn learn_usual_latency(&mut self, now: Duration) {
        let healthy = self.healthy_latency.requests.sum(now);
        if healthy >= USUAL_LATENCY_REQUESTS_COUNT * (self.slow.tally(now).recent + 1) {
            self.usual_latency_millis = Some(self.healthy_latency.recent_millis(now));
        }
    }

    fn trim(&mut self, now: Duration, share: usize) {
        self.statuses.retain(|(_, it)| it.sum(now) > 0);
        self.statuses
            .sort_by_cached_key(|(status, it)| Reverse((*status >= CLIENT_CLOSED, it.sum(now))));
        self.statuses.truncate(share.min(ROUTE_STATUSES_COUNT));
        self.statuses.shrink_to_fit();
        self.endpoints.retain(|(_, it)| it.requests.sum(now) > 0);
        self.endpoints.sort_by_cached_key(|(_, it)| it.rank(now));
        self.endpoints.truncate(share);
        self.endpoints.shrink_to_fit();
    }

    fn report(&self, key: &RouteKey, now: Duration) -> RouteTraffic {
        let [kind, namespace, name] = route_parts(key).map(str::to_owned);
        let service = key.service.as_ref().map(|it| format!("{}/{}", it.0, it.1));
        let errors = self.errors.tally(now);
        let endpoints = self.endpoints.iter().map(|(address, it)| EndpointTraffic {
            address: *address,
            requests: it.requests.sum(now),
            errors: it.errors.sum(now),
            rejections: it.rejections.sum(now),
        });
        let is_listed = errors.recent > 0 || endpoints.clone().any(|it| it.rejects_most());
        let statuses = self.statuses.iter();
        RouteTraffic {
            kind,
            namespace,
            name,
            service: service.unwrap_or_default(),
            requests: self.requests.tally(now),
            errors,
            successes: self.successes.tally(now),
            slow: self.slow.tally(now),
            statuses: statuses
                .map(|(status, it)| (*status, it.sum(now)))
                .collect(),
            bad_gateway: self.bad_gateway.map(|it| it.reason().to_owned()),
            latency_millis: self.latency.recent_millis(now),
            usual_latency_millis: self.usual_latency_millis,
            endpoints: endpoints.filter(|_| is_listed).collect(),
        }
    }
}

impl Endpoint {
    fn add(&mut self, now: Duration, count: OutcomeCount) {
        self.requests.add(now, count.requests);
        if count.outcome.is_error() {
            self.errors.add(now, count.requests);
        } else if (400..CLIENT_CLOSED).contains(&count.outcome.status) {
            self.rejections.add(now, count.requests);
        }
    }

    fn rank(&self, now: Duration) -> Reverse<[u64; 3]> {
        Reverse([&self.errors, &self.rejections, &self.requests].map(|it| it.sum(now)))
    }
}

impl MeanLatency {
    fn add(&mut self, now: Duration, count: OutcomeCount) {
        self.requests.add(now, count.requests);
        self.millis.add(now, count.micros.div_ceil(1_000));
    }

    fn recent_millis(&self, now: Duration) -> u32 {
        let requests = self.requests.sum(now).max(1);
        u32::try_from(self.millis.sum(now).div_ceil(requests)).unwrap_or(u32::MAX)
    }
}

/// Kind, namespace and name.
fn route_parts(key: &RouteKey) -> [&str; 3] {
    let mut parts = key.route.splitn(3, '/');
    std::array::from_fn(|_| parts.next().unwrap_or_default())
}

/// Most lists have one or two entries, and a `BTreeMap` would allocate eleven.
fn entry<K: PartialEq, V: Default>(list: &mut Vec<(K, V)>, key: K) -> &mut V {
    let known = list.iter().position(|it| it.0 == key);
    let index = known.unwrap_or_else(|| {
        list.push((key, V::default()));
        list.len() - 1
    });
    &mut list[index].1
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_gateway::internal::Outcome;

    /// Ten requests to one pod.
    fn sample(route: &str, host: u8, status: u16, millis: u64) -> (RouteKey, Vec<OutcomeCount>) {
        let key = RouteKey {
            route: format!("Ingress/{route}"),
            service: Some(("shop".into(), "web".into())),
        };
        let outcome = Outcome {
            pod: Some([10, 244, 0, host].into()),
            status,
            bad_gateway: None,
            latency: if millis > 1_000 {
                Latency::Slow
            } else {
                Latency::Fast
            },
        };
        let count = OutcomeCount {
            outcome,
            requests: 10,
            micros: millis * 10_000,
        };
        (key, vec![count])
    }

    #[test]
    fn a_route_that_begins_to_hang_names_the_pod_and_keeps_its_usual_latency() {
        let (mut windows, at) = (RouteWindows::default(), Duration::from_secs);
        windows.add(at(0), vec![sample("shop/site", 1, 200, 20)]);
        assert!(windows.report(at(1)).routes[0].endpoints.is_empty());
        windows.add(at(100), vec![sample("shop/site", 2, 499, 5_000)]);
        windows.add(at(101), vec![sample("shop/site", 1, 499, 0)]);
        let route = windows.report(at(110)).routes.remove(0);
        assert_eq!(
            [route.namespace, route.name, route.service],
            ["shop", "site", "shop/web"]
        );
        assert_eq!((route.errors.recent, route.errors.first_ago), (10, 10));
        assert_eq!((route.requests.total, route.successes.last_ago), (30, 110));
        assert_eq!(
            (route.latency_millis, route.usual_latency_millis),
            (2_500, Some(20))
        );
        assert_eq!(route.statuses, BTreeMap::from([(499, 20)]));
        assert_eq!(route.endpoints[0].address, IpAddr::from([10, 244, 0, 2]));
        assert_eq!(
            (route.endpoints[0].errors, route.endpoints[1].errors),
            (10, 0)
        );
        assert!(windows.report(at(800)).routes.is_empty());
    }

    #[test]
    fn pods_are_listed_when_one_answers_most_requests_with_a_4xx() {
        let (mut windows, now) = (RouteWindows::default(), Duration::ZERO);
        let mut listed = |samples: &[(u8, u16)]| {
            let samples = samples.iter().map(|it| sample("shop/site", it.0, it.1, 1));
            windows.add(now, samples.collect());
            let endpoints = windows.report(now).routes.remove(0).endpoints;
            Vec::from_iter(endpoints.iter().map(|it| (it.requests, it.rejections)))
        };
        assert_eq!(listed(&[(1, 200), (1, 404)]), []);
        assert_eq!(listed(&[(2, 404), (2, 403)]), [(20, 20), (20, 10)]);
    }

    #[test]
    fn a_namespace_with_many_routes_displaces_no_other() {
        let mut windows = RouteWindows::default();
        let many = (0..ROUTE_WINDOWS_COUNT).map(|it| sample(&format!("big/{it}"), 1, 500, 1));
        windows.add(
            Duration::ZERO,
            many.chain([sample("shop/site", 1, 200, 1)]).collect(),
        );
        let RouteReport { routes, truncated } = windows.report(Duration::ZERO);
        assert_eq!(Vec::from_iter(truncated), ["big"]);
        assert!(windows.report(Duration::from_secs(60)).truncated.is_empty());
        assert_eq!(routes.len(), ROUTE_WINDOWS_COUNT);
        assert!(routes.iter().any(|it| it.namespace == "shop"));
    }
}
