//! The heap that a node's table needs for each endpoint.
#![allow(clippy::unwrap_used)]

use pontoon_services::{Buckets, Incoming, Name, Service, Table};
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Ten times as many give about the same bytes for each endpoint.
const SERVICES: u32 = 500;
const ENDPOINTS: u32 = 30;

/// The pods of a service are spread over the nodes, each of which has a /24.
fn address(pod: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(0x0a80_0002 + pod % SERVICES * 256 + pod / SERVICES)
}

/// With the defaults that a server sets.
fn service(name: &Name, number: u32) -> Service {
    let ip = Ipv4Addr::from_bits(0x0a60_0100 + number);
    let object = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "namespace": name.namespace(), "name": name.name(), "uid": format!("{number:036}"),
            "creationTimestamp": "2026-01-01T00:00:00Z", "labels": {"app": name.name()},
        },
        "spec": {
            "type": "ClusterIP", "clusterIP": ip, "clusterIPs": [ip], "selector": {"app": name.name()},
            "ports": [{"name": "http", "protocol": "TCP", "port": 80, "targetPort": 8080}],
            "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack",
            "internalTrafficPolicy": "Cluster", "sessionAffinity": "None",
        },
        "status": {"loadBalancer": {}},
    });
    let endpoints = (number * ENDPOINTS..(number + 1) * ENDPOINTS).map(|pod| {
        json!({
            "addresses": [address(pod)], "nodeName": format!("node-{:04}", pod % SERVICES),
            "targetRef": {"uid": pod.to_string()},
        })
    });
    let slice = json!({
        "metadata": {"name": format!("{}-abcde", name.name())}, "addressType": "IPv4",
        "ports": [{"name": "http", "protocol": "TCP", "port": 8080}], "endpoints": Value::from_iter(endpoints),
    });
    let [object, slice] = [object, slice].map(|it| it.to_string());
    Service::read(object.as_bytes(), [slice.as_bytes()]).unwrap()
}

#[test]
fn the_table_of_a_node_stays_within_its_bytes_for_an_endpoint() {
    let (mut server, mut node) = (Table::default(), Arc::<Table>::default());
    for number in 0..SERVICES {
        let name = Name::new("shop", &format!("app-{number}"));
        server.set(&name, Some(service(&name, number)));
    }
    let difference = Buckets::of(&server).catching_up(node.digests());
    let heap = allocation_counter::measure(|| {
        let mut incoming = Incoming::default();
        for facts in difference.messages(1) {
            if let Some(table) = incoming.take(&node, &facts).unwrap() {
                node = table;
            }
        }
    });
    assert_eq!(node.digests(), server.digests());
    let bytes = heap.bytes_current / i64::from(SERVICES * ENDPOINTS);
    println!("table: {bytes} bytes for an endpoint");
    assert!(bytes <= 64);
}
