//! Which LoadBalancer service gets which addresses.

use crate::world::{World, ago, object, with_spec, written};
use pontoon_controllers::{Plan, load_balancers::LoadBalancers, traffic::TrafficController};
use pontoon_fixtures::Edit as _;
use pontoon_objects::internal::external_ips::{self, Grant};
use pontoon_state::Transaction;
use serde_json::{Value, json};

fn node(number: u8, ready: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": format!("n{number}")}, "status": {
        "nodeInfo": {"kubeletVersion": "v1.36.0-pontoon.0.1.0"},
        "addresses": [{"type": "InternalIP", "address": format!("192.0.2.{number}")}],
        "conditions": [{"type": "Ready", "status": ready}]}})
}

fn service(name: &str, port: u16, age: i64) -> Value {
    let spec = json!({"type": "LoadBalancer", "ports": [{"port": port, "protocol": "TCP"}]});
    with_spec("v1", "Service", name, spec).set("/metadata/creationTimestamp", ago(age))
}

fn plan(objects: impl IntoIterator<Item = Value>) -> Plan {
    World::of(objects).plan(&LoadBalancers, "services//load-balancers")
}

fn addresses(plan: &Plan) -> Vec<&Value> {
    let ingress = written(plan, 0)["status"]["loadBalancer"]["ingress"].as_array();
    ingress.unwrap().iter().map(|entry| &entry["ip"]).collect()
}

/// The record that grants a TCP port of an address to a service: its namespace, name and uid.
fn grant(service: [&str; 3], address: &str, port: u16) -> Transaction {
    let ports = [pontoon_routes::Port::Tcp(port)];
    let grant = Grant::from([(address.parse().unwrap(), ports.into())]);
    let record = external_ips::record(service, &grant).object();
    let record = pontoon_objects::json::encoded(&record).unwrap();
    Transaction::default().put(external_ips::key(service[2]), record)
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
    for (other, why) in [
        (service("older", 80, 9), "service default/web"),
        (service("git", 22, 9), "SSH"),
        (service("kubelet", 10250, 9), "the nodes' metrics"),
        (service("api", 6444, 9), "the servers"),
        (asking("db", "192.0.2.99"), "no address of a node or a pool"),
    ] {
        let refused = plan([node(1, "True"), web.clone(), other]);
        assert_eq!((refused.writes.len(), addresses(&refused).len()), (1, 0));
        assert!(refused.events[0].message.contains(why), "{refused:?}");
        let next = plan([node(1, "True"), web.clone(), written(&refused, 0).clone()]);
        assert!(next.writes.is_empty() && next.events.is_empty());
    }
}

#[test]
fn a_load_balancer_does_not_take_the_port_of_an_external_ip() {
    // The second address is no node's, and the third grant is of a deleted service.
    for (address, uid, count) in [
        ("192.0.2.1", "db", 0),
        ("192.0.2.7", "db", 1),
        ("192.0.2.1", "gone", 1),
    ] {
        let records = grant(["default", "db", uid], address, 81);
        let db = object("v1", "Service", "db", json!({}));
        let world = World::with_records(records, [node(1, "True"), db, service("web", 81, 1)]);
        let plan = world.plan(&LoadBalancers, "services//load-balancers");
        assert_eq!(addresses(&plan).len(), count, "{address} {uid}");
    }
}

#[test]
fn services_of_other_load_balancers_are_left_alone() {
    let (mut classed, mut served) = (service("a", 80, 1), service("b", 81, 1));
    classed["spec"]["loadBalancerClass"] = "example.com/other".into();
    served["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.99"}]}});
    assert!(plan([node(1, "True"), classed, served]).writes.is_empty());
}

fn pools(data: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "data": data,
        "metadata": {"name": "address-pools", "namespace": "kube-system"}})
}

fn asking(name: &str, address: &str) -> Value {
    service(name, 80, 0).set("/spec/loadBalancerIP", address)
}

/// Plans until nothing changes. Gives the addresses of each service, or why it has none.
fn plan_addresses(pools: &Value, services: &mut [Value]) -> Vec<String> {
    for _ in 0..10 {
        let plan = plan(
            services
                .iter()
                .cloned()
                .chain([node(1, "True"), pools.clone()]),
        );
        if plan.writes.is_empty() {
            let notes = services
                .iter()
                .map(|one| &one["metadata"]["annotations"]["pontoon/load-balancer"]);
            return notes
                .map(|note| note.as_str().unwrap_or("").to_owned())
                .collect();
        }
        for new in (0..plan.writes.len()).map(|at| written(&plan, at)) {
            let old = services
                .iter_mut()
                .find(|old| old["metadata"]["name"] == new["metadata"]["name"]);
            *old.unwrap() = new.clone();
        }
        let mut seen = std::collections::BTreeSet::new();
        let mut given = services
            .iter()
            .filter_map(|one| one["status"]["loadBalancer"]["ingress"][0]["ip"].as_str());
        assert!(given.all(|ip| seen.insert(ip)), "an address is given twice");
    }
    panic!("the plans do not end");
}

#[test]
fn a_pool_gives_each_address_once_and_says_when_it_is_empty() {
    let pools = pools(json!({"default": "192.0.2.1-192.0.2.40"}));
    let mut services: Vec<Value> = (0..40)
        .map(|n| service(&format!("s{n}"), 80, 99 - n))
        .collect();
    let first = plan_addresses(&pools, &mut services);
    assert_eq!(first[0], "192.0.2.2", "the node has the first");
    assert!(first[39].contains("pool default has no free"), "{first:?}");
    let second = plan_addresses(&pools, &mut services[1..]);
    assert_eq!(second[..38], first[1..39]);
    assert_eq!(second[38], first[0]);
}

#[test]
fn a_service_gets_the_address_that_it_names_when_nobody_has_it() {
    let pools = pools(json!({"default": "192.0.2.8/29"}));
    let mut services = vec![
        service("old", 80, 9),
        asking("a", "192.0.2.9"),
        asking("b", "192.0.2.9"),
    ];
    let refused = "loadBalancerIP 192.0.2.9 belongs to service default/a";
    assert_eq!(
        plan_addresses(&pools, &mut services),
        ["192.0.2.10", "192.0.2.9", refused]
    );
    services.pop();
    services[0]["spec"]["loadBalancerIP"] = "192.0.2.9".into();
    services[1]["spec"]["loadBalancerIP"] = "192.0.2.10".into();
    assert_eq!(
        plan_addresses(&pools, &mut services),
        ["192.0.2.9", "192.0.2.10"]
    );
}

#[test]
fn a_service_chooses_its_pool_and_only_the_gateway_gets_ipv6() {
    let mut services = ["a", "b", "c", "d", "e"].map(|name| service(name, 80, 1));
    for (service, pool) in services
        .iter_mut()
        .zip(["both", "both", "nodes", "nodes", "typo"])
    {
        service["metadata"]["annotations"] = json!({"pontoon/address-pool": pool});
    }
    for gateway in &mut services[1..3] {
        gateway["metadata"]["labels"] = json!({"pontoon/gateway": ""});
    }
    let given = plan_addresses(
        &pools(json!({"both": "fd00::1,192.0.2.8/29"})),
        &mut services,
    );
    assert_eq!(
        given[..4],
        ["192.0.2.9", "192.0.2.10,fd00::1", "", "192.0.2.1"]
    );
    assert!(given[4].contains("no pool typo"), "{given:?}");
}

#[test]
fn the_local_policy_lists_the_nodes_that_have_a_pod() {
    let (mut web, mut pods) = (
        service("web", 80, 1),
        object("v1", "Endpoints", "web", json!({})),
    );
    web["spec"]["externalTrafficPolicy"] = "Local".into();
    pods["subsets"] = json!([{"addresses": [{"ip": "10.244.2.2", "nodeName": "n2"}]}]);
    assert_eq!(
        addresses(&plan([node(1, "True"), node(2, "True"), web, pods])),
        ["192.0.2.2"]
    );
}

#[test]
fn localhost_needs_the_annotation_the_right_to_host_ports_and_no_source_ranges() {
    for (asks, level, ranges, expected) in [
        ("true", "privileged", Value::Null, true),
        ("false", "privileged", Value::Null, false),
        ("true", "baseline", Value::Null, false),
        ("true", "privileged", json!(["192.0.2.0/24"]), false),
    ] {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {
            "name": "shop", "labels": {"pod-security.kubernetes.io/enforce": level}}});
        let mut web = service("web", 8080, 1);
        web["metadata"]["namespace"] = json!("shop");
        web["metadata"]["annotations"] = json!({"pontoon/every-node": asks});
        web["spec"]["loadBalancerSourceRanges"] = ranges;
        let made = plan([node(1, "True"), namespace, web]);
        let status = written(&made, 0)["status"].to_string();
        assert_eq!(
            status.contains("pontoon/Localhost"),
            expected,
            "{asks} {level}"
        );
    }
}

#[test]
fn a_load_balancer_may_have_the_ports_of_kube_proxy() {
    for port in [10_249, 10_256] {
        assert_eq!(addresses(&plan_at("privileged", port)), ["192.0.2.1"]);
    }
}

#[test]
fn a_namespace_without_host_ports_does_not_get_the_nodes_health_port() {
    assert_eq!(addresses(&plan_at("baseline", 10_249)), ["192.0.2.1"]);
    let refused = plan_at("baseline", 10_256);
    assert!(addresses(&refused).is_empty());
    assert!(refused.events[0].message.contains("health check"));
}

/// The plan for a service in a namespace with this level of Pod Security.
fn plan_at(level: &str, port: u16) -> Plan {
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {
        "name": "shop", "labels": {"pod-security.kubernetes.io/enforce": level}}});
    let mut web = service("web", port, 1);
    web["metadata"]["namespace"] = json!("shop");
    plan([node(1, "True"), namespace, web])
}

#[test]
fn a_condition_names_an_external_ip_until_it_is_granted() {
    let with_grant = |port: u16, web: &Value| {
        let records = grant(["default", "web", "web"], "192.0.2.7", port);
        World::with_records(records, [web.clone()]).plan(&TrafficController, "services/default/web")
    };
    let mut web = service("web", 81, 1);
    web["spec"]["externalIPs"] = json!(["192.0.2.7"]);
    assert!(with_grant(81, &web).writes.is_empty());
    let noted = written(&with_grant(82, &web), 0).clone();
    assert_eq!(noted["status"]["conditions"][0]["reason"], "NotGranted");
    assert!(with_grant(82, &noted).writes.is_empty());
    assert_eq!(
        written(&with_grant(81, &noted), 0)["status"]["conditions"],
        json!([])
    );
}

#[test]
fn the_condition_of_an_external_ip_names_what_no_grant_can_fix() {
    let db = written(&plan([node(1, "True"), service("db", 5432, 1)]), 0).clone();
    for (address, port, reason, words) in [
        ("192.0.2.1", 5432, "Conflict", "service default/db"),
        ("192.0.2.1", 22, "Conflict", "SSH"),
        ("192.0.2.1", 81, "NotGranted", "not granted"),
        ("fd77::1", 81, "NotGranted", "only IPv4"),
    ] {
        let mut web = service("web", port, 1);
        web["spec"]["externalIPs"] = json!([address]);
        let world = World::of([node(1, "True"), db.clone(), web]);
        let made = world.plan(&TrafficController, "services/default/web");
        let condition = &written(&made, 0)["status"]["conditions"][0];
        assert_eq!(condition["reason"], reason);
        assert!(condition.to_string().contains(words), "{condition}");
    }
}
