//! Fills each kind of signal to its limit, so that a benchmark can measure their memory.

use super::containers::Reading;
use super::{Collector, Readings};
use crate::limits::{
    EXITS_COUNT, FILE_SYSTEMS_COUNT, ROUTE_DETAILS_COUNT, ROUTE_WINDOWS_COUNT, SIGNALS_COUNT,
    USAGE_PERIOD,
};
use crate::network::traffic::RouteWindows;
use pontoon_dns::internal::{FAILED_NAMES_COUNT, LookupReport};
use pontoon_gateway::internal::{Latency, Outcome, OutcomeCount, RouteKey};
use pontoon_network::internal::FailedFlow;
use pontoon_types::internal::signals::{ConnectionFailure, FailedLookup, Mount, PodRef};
use pontoon_volumes::internal::Fill;
use std::collections::{BTreeMap, BTreeSet};
use std::hint::black_box;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::time::Duration;

/// About as many as a node has addresses.
const PODS: usize = 250;

/// Calls `measure` when all signals are at their limits, and again while their report is held.
pub fn with_full_signals(mut measure: impl FnMut(&str)) {
    let (mut collector, mut routes) = (Collector::default(), RouteWindows::default());
    let pods: BTreeMap<_, _> = (0..PODS)
        .map(|it| (IpAddr::V4(address(it)), pod(it).into()))
        .collect();
    let dns = LookupReport {
        lookups: (0..FAILED_NAMES_COUNT).map(lookup).collect(),
        ..LookupReport::default()
    };
    let mut now = Duration::ZERO;
    for attempt in 1..=EXITS_COUNT as u32 {
        now += USAGE_PERIOD;
        routes.add(now, (0..ROUTE_WINDOWS_COUNT).map(route).collect());
        let flows = (0..SIGNALS_COUNT).map(|it| (flow(it), 1));
        collector.connections.update(now, flows.collect(), &pods);
        collector.update(now, Some(readings(now, attempt)));
    }
    measure("at their limits");
    let report = collector.report(now, routes.report(now), dns.clone(), BTreeSet::new());
    measure("with their report");
    black_box((&collector, &routes, &dns, &report));
}

pub(super) fn readings(now: Duration, attempt: u32) -> Readings {
    let mount = |index: usize| Mount::Pod {
        pod: pod(index),
        volume: format!("volume-{index}"),
    };
    Readings {
        containers: (0..PODS)
            .map(|it| Reading::killed(pod(it), now, attempt))
            .collect(),
        file_systems: (0..FILE_SYSTEMS_COUNT)
            .map(|it| (mount(it), Fill::limited(9, 10)))
            .collect(),
    }
}

fn pod(index: usize) -> PodRef {
    let index = index % PODS;
    PodRef {
        namespace: format!("team-{}", index % 10),
        name: format!("checkout-7d9f8b6c54-{index:05}"),
        uid: format!("{index:036}"),
    }
}

fn address(index: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 244, 0, (index % PODS) as u8)
}

fn lookup(index: usize) -> FailedLookup {
    FailedLookup {
        pod: pod(index),
        name: format!("service-{index}.shop.svc.cluster.local"),
        ..FailedLookup::default()
    }
}

fn flow(index: usize) -> FailedFlow {
    FailedFlow {
        source: address(index),
        destination: SocketAddrV4::new(address(index + 1), index as u16),
        protocol: "TCP",
        failure: ConnectionFailure::Refused,
    }
}

fn route(index: usize) -> (RouteKey, Vec<OutcomeCount>) {
    let namespace = pod(index).namespace;
    let key = RouteKey {
        route: format!("HTTPRoute/{namespace}/route-{index}"),
        service: Some((namespace, format!("service-{index}"))),
    };
    let counts = (0..ROUTE_DETAILS_COUNT / ROUTE_WINDOWS_COUNT).map(|it| OutcomeCount {
        outcome: Outcome {
            pod: Some(address(it).into()),
            status: 500 + it as u16,
            latency: Latency::Fast,
            bad_gateway: None,
        },
        requests: 1,
        micros: 1_000,
    });
    (key, counts.collect())
}
