//! Which LoadBalancer service gets the addresses of the nodes.

use crate::world::{World, ago, object, written};
use pontoon_controllers::{Plan, load_balancers::LoadBalancers};
use serde_json::{Value, json};

fn node(number: u8, ready: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": format!("n{number}")}, "status": {
        "nodeInfo": {"kubeletVersion": "v1.36.0-pontoon.0.1.0"},
        "addresses": [{"type": "InternalIP", "address": format!("192.0.2.{number}")}],
        "conditions": [{"type": "Ready", "status": ready}]}})
}

fn service(name: &str, port: u16, age: i64) -> Value {
    let mut service = object(
        "v1",
        "Service",
        name,
        json!({"creationTimestamp": ago(age)}),
    );
    service["spec"] = json!({"type": "LoadBalancer", "ports": [{"port": port, "protocol": "TCP"}]});
    service
}

fn plan(objects: impl IntoIterator<Item = Value>) -> Plan {
    World::of(objects).plan(&LoadBalancers, "services//load-balancers")
}

fn addresses(plan: &Plan) -> Vec<&Value> {
    let ingress = written(plan, 0)["status"]["loadBalancer"]["ingress"].as_array();
    ingress.unwrap().iter().map(|entry| &entry["ip"]).collect()
}

#[test]
fn addresses_follow_the_ready_nodes() {
    let first = plan([node(1, "True"), node(2, "False"), service("web", 80, 1)]);
    assert_eq!(addresses(&first), ["192.0.2.1"]);
    let web = written(&first, 0);
    assert!(plan([node(1, "True"), web.clone()]).writes.is_empty());
    assert!(plan([node(1, "Unknown"), web.clone()]).writes.is_empty());
    assert_eq!(
        addresses(&plan([node(2, "True"), web.clone()])),
        ["192.0.2.2"]
    );
}

#[test]
fn a_service_that_cannot_be_served_is_told_once_why() {
    let web = written(&plan([node(1, "True"), service("web", 80, 1)]), 0).clone();
    let mut restricted = service("db", 5432, 9);
    restricted["spec"]["loadBalancerSourceRanges"] = json!(["192.0.2.0/24"]);
    for (other, why) in [
        (service("older", 80, 9), "service default/web"),
        (service("git", 22, 9), "SSH"),
        (service("api", 6444, 9), "the servers"),
        (restricted, "loadBalancerSourceRanges"),
    ] {
        let refused = plan([node(1, "True"), web.clone(), other]);
        assert_eq!((refused.writes.len(), addresses(&refused).len()), (1, 0));
        assert!(refused.events[0].message.contains(why), "{refused:?}");
        let next = plan([node(1, "True"), web.clone(), written(&refused, 0).clone()]);
        assert!(next.writes.is_empty() && next.events.is_empty());
    }
}

#[test]
fn services_of_other_load_balancers_are_left_alone() {
    let (mut classed, mut served) = (service("a", 80, 1), service("b", 81, 1));
    classed["spec"]["loadBalancerClass"] = "example.com/other".into();
    served["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.99"}]}});
    assert!(plan([node(1, "True"), classed, served]).writes.is_empty());
}
