//! The kernel counts pods' failed connections, and nothing else.

use super::PATIENCE;
use super::probes::Probe;
use crate::isolation::{
    attach, call, inside, isolated, output_of, serve_tcp, test_name, with_plane,
};
use pontoon_fixtures::eventually_within;
use pontoon_network::dataplane::Dataplane;
use pontoon_network::internal::FailedFlow;
use pontoon_network::upkeep::Upkeep;
use pontoon_policy::Protocol;
use pontoon_types::internal::signals::ConnectionFailure::{
    EgressPolicy, IngressPolicy, Refused, Unanswered,
};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

fn ends(flow: FailedFlow) -> (IpAddr, SocketAddr) {
    (flow.source.into(), flow.destination.into())
}

#[test]
fn refusals_are_counted_once_and_a_port_scan_hides_none_of_another_pod() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        plane.keep().await;
        assert!(plane.failed_flows().await.unwrap().is_empty());
        output_of("nft", &["flush table ip pontoon_test-failures"]);
        plane.failed_flows().await.unwrap();
        let (open, closed) = (serve_tcp(&b), SocketAddr::new(b.ip, 1));
        inside(&a, || call(open)).unwrap();
        inside(&b, || {
            for port in 1..3000 {
                call((a.ip, port).into()).unwrap_err();
            }
        });
        plane.failed_flows().await.unwrap();
        for target in [closed, closed, SocketAddr::new(plane.dns_address(), 1)] {
            call(target).unwrap_err();
            inside(&a, || call(open)).unwrap();
            inside(&a, || call(target)).unwrap_err();
            let flows = plane.failed_flows().await.unwrap().into_iter();
            let flows: Vec<_> = flows
                .map(|(it, count)| (ends(it), it.failure, count))
                .collect();
            assert_eq!(flows, [((a.ip, target), Refused, 1)]);
        }
        assert_eq!(plane.keep().await, Some(Upkeep::default()));
        plane.teardown().await.unwrap();
        plane.failed_flows().await.unwrap();
        assert_eq!(output_of("nft", &["list", "tables"]).trim(), "");
    });
}

#[test]
fn a_drop_is_counted_where_the_policy_is_and_is_unanswered_on_another_node() {
    isolated(test_name!(), |dir| async move {
        let mut stage = super::Stage::new(&dir);
        stage.enforce("red policyTypes: [Ingress]\nblue policyTypes: [Egress]");
        let take = || {
            let flows = stage.nodes.iter().flat_map(|(node, ..)| {
                node.on(|runtime, plane| runtime.block_on(plane.failed_flows()))
                    .unwrap()
            });
            let probed = flows.filter(|(it, _)| it.destination.port() == 81);
            probed
                .map(|(it, _)| (ends(it), it.failure))
                .collect::<BTreeSet<_>>()
        };
        let mut seen = take();
        let (red, blue) = (&stage.pods[0], &stage.pods[4]);
        let target = SocketAddr::new(stage.pods[1].ip, 81);
        let _probes = [red, blue].map(|pod| inside(pod, || Probe::send(target, Protocol::Tcp, 0)));
        let expected = BTreeSet::from([
            ((red.ip, target), IngressPolicy),
            ((red.ip, target), Unanswered),
            ((blue.ip, target), EgressPolicy),
        ]);
        eventually_within(PATIENCE, "the drops are counted", || {
            seen.extend(take());
            (seen == expected).then_some(()).ok_or(format!("{seen:?}"))
        });
    });
}
