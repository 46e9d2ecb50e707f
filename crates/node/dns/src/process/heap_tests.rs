//! The heap that the name server and the agent's side of it need for each endpoint.
#![allow(clippy::unwrap_used)]

use super::Feed;
use crate::entry::Entry;
use crate::zone::{Found, tests::zone_of};
use hickory_proto::rr::RecordType;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use serde_json::{from_value, json};
use std::net::Ipv4Addr;

/// Ten times as many give about the same bytes for each endpoint.
const SERVICES: u32 = 500;
const ENDPOINTS: u32 = 30;

/// The pods of a service are spread over the nodes, each of which has a /24.
fn address(pod: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(0x0a80_0002 + pod % SERVICES * 256 + pod / SERVICES)
}

fn service(number: u32) -> (Service, [EndpointSlice; 1]) {
    let ports = json!([{"name": "http", "port": 80}]);
    let service = json!({
        "metadata": {"namespace": "shop", "name": format!("app-{number}")},
        "spec": {"clusterIP": Ipv4Addr::from_bits(0x0a60_0100 + number), "ports": ports},
    });
    let endpoints = (number * ENDPOINTS..(number + 1) * ENDPOINTS).map(|pod| Endpoint {
        addresses: vec![address(pod).to_string()],
        ..Endpoint::default()
    });
    let slice = EndpointSlice {
        endpoints: Some(endpoints.collect()),
        ports: from_value(ports).unwrap(),
        ..EndpointSlice::default()
    };
    (from_value(service).unwrap(), [slice])
}

/// What stays allocated after a call for each service.
fn bytes_per_endpoint(what: &str, each: impl FnMut(u32)) -> i64 {
    let heap = allocation_counter::measure(|| (0..SERVICES).for_each(each));
    let bytes = heap.bytes_current / i64::from(SERVICES * ENDPOINTS);
    println!("{what}: {bytes} bytes for an endpoint");
    bytes
}

#[test]
fn the_feed_stays_within_its_bytes_for_an_endpoint() {
    let feed = Feed::default();
    let bytes = bytes_per_endpoint("feed", |number| {
        let (service, slices) = service(number);
        feed.observe(&service, &slices);
        feed.take(false);
    });
    assert!(bytes <= 30);
}

#[test]
fn the_zone_stays_within_its_bytes_for_an_endpoint() {
    let mut zone = zone_of(&[]);
    let idle = bytes_per_endpoint("zone", |number| {
        let (service, slices) = service(number);
        zone.upsert(&Entry::read(&service, &slices).unwrap())
            .unwrap();
    });
    let asked = bytes_per_endpoint("answers", |number| {
        let name = format!("app-{number}.shop.svc.cluster.local.");
        let found = zone.find(&name.parse().unwrap(), RecordType::A);
        assert!(matches!(found, Found::Records(_)));
    });
    assert!(idle <= 60 && asked <= 100);
}
