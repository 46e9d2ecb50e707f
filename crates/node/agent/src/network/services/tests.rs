#![allow(clippy::unwrap_used)]
use super::*;
use crate::ledger::Ledger;
use ipnet::Ipv4Net;
use pontoon_network::fake::FakeDataplane;
use pontoon_services::{Difference, Incoming};
use pontoon_wire::node::v1::ServiceUpdate;
use serde_json::json;
use std::net::Ipv4Addr;
use std::time::Duration;

fn service(affinity: &str) -> Service {
    serde_json::from_value(json!({"metadata": {"name": "web", "namespace": "shop"},
        "spec": {"clusterIP": "10.96.0.9", "sessionAffinity": affinity,
            "ports": [{"name": "http", "port": 80, "targetPort": 8080}]}}))
    .unwrap()
}

fn slices(ready: bool) -> Vec<EndpointSlice> {
    let endpoint = |uid: &str, ip: &str, node: &str| {
        json!({"addresses": [ip], "nodeName": node, "conditions": {"ready": ready},
            "targetRef": {"kind": "Pod", "uid": uid}})
    };
    let slice = json!({"metadata": {"name": "web-1"}, "addressType": "IPv4",
        "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
        "endpoints": [endpoint("u1", "10.1.0.5", "n1"), endpoint("u2", "10.1.1.5", "n2")]});
    vec![serde_json::from_value(slice).unwrap()]
}

fn update(revision: u64) -> ServiceUpdate {
    ServiceUpdate {
        namespace: "shop".into(),
        name: "web".into(),
        revision,
        ..ServiceUpdate::default()
    }
}

struct Stage {
    services: Arc<Services>,
    dataplane: Arc<FakeDataplane>,
}

impl Stage {
    fn new() -> Self {
        let pods = Ipv4Net::new(Ipv4Addr::new(10, 1, 0, 0), 24).unwrap();
        Self {
            services: Arc::new(Services::new(NodeName::new("n1"), Arc::new(NoNames))),
            dataplane: Arc::new(FakeDataplane::new(pods, Ipv4Addr::new(10, 96, 0, 10))),
        }
    }

    fn upsert(&self, service: Service, slices: Vec<EndpointSlice>, revision: u64) {
        let update = ServiceUpdate {
            service: json!(service).to_string().into(),
            slices: slices
                .iter()
                .map(|it| json!(it).to_string().into())
                .collect(),
            ..update(revision)
        };
        self.services.take_update(&update, &Ledger::blank());
    }

    async fn await_endpoints(&self) -> Vec<String> {
        while let Some(taken) = self.services.take() {
            self.services
                .apply(&*self.dataplane, taken.all, &taken.keys)
                .await
                .unwrap();
        }
        let rules = self.dataplane.services();
        let ports = rules.iter().flat_map(|rule| &rule.ports);
        ports
            .flat_map(|port| &port.endpoints)
            .map(|e| format!("{}{}", e.address, if e.local { " local" } else { "" }))
            .collect()
    }
}

#[tokio::test]
async fn a_service_has_a_rule_over_its_ready_endpoints() {
    let stage = Stage::new();
    stage.upsert(service("ClientIP"), slices(true), 1);
    assert_eq!(
        stage.await_endpoints().await,
        ["10.1.0.5:8080 local", "10.1.1.5:8080"]
    );
    let rule = stage.dataplane.services().remove(0);
    assert_eq!(rule.affinity, Some(Duration::from_secs(10_800)));
    let gone = ServiceUpdate {
        deleted: true,
        ..update(2)
    };
    stage.services.take_update(&gone, &Ledger::blank());
    stage.await_endpoints().await;
    assert!(stage.dataplane.services().is_empty());
}

#[tokio::test]
async fn a_local_pod_leaves_and_joins_before_the_cluster_agrees() {
    let stage = Stage::new();
    stage.upsert(service("None"), slices(true), 1);
    stage.services.set_standing("u1", Standing::Unready);
    assert_eq!(stage.await_endpoints().await, ["10.1.1.5:8080"]);
    stage.services.set_standing("u1", Standing::Ready);
    assert_eq!(stage.await_endpoints().await.len(), 2);
    stage.services.pod_removed("u1");
    assert_eq!(stage.await_endpoints().await, ["10.1.1.5:8080"]);
    stage.upsert(service("None"), slices(true), 1);
    assert_eq!(stage.await_endpoints().await, ["10.1.1.5:8080"]);
}

#[tokio::test]
async fn a_pod_that_is_about_to_end_serves_only_where_nobody_else_does() {
    let stage = Stage::new();
    stage.upsert(service("None"), slices(true), 1);
    stage.services.set_standing("u1", Standing::Leaving);
    assert_eq!(stage.await_endpoints().await, ["10.1.1.5:8080"]);
    stage.upsert(service("None"), slices(false), 1);
    assert_eq!(stage.await_endpoints().await, ["10.1.0.5:8080 local"]);
    stage.services.set_standing("u1", Standing::Unready);
    assert!(stage.await_endpoints().await.is_empty());
    // The cluster knows of a deletion that this node has not heard of.
    let mut told = slices(true);
    let endpoint = &mut told[0].endpoints.as_mut().unwrap()[0];
    endpoint.conditions.as_mut().unwrap().terminating = Some(true);
    stage.services.set_standing("u1", Standing::Ready);
    stage.upsert(service("None"), told, 1);
    assert_eq!(stage.await_endpoints().await, ["10.1.1.5:8080"]);
}

#[tokio::test]
async fn a_pod_has_left_when_the_servers_say_so_and_the_rules_follow() {
    let stage = Stage::new();
    let mut settled = stage.services.settled();
    let (services, dataplane) = (stage.services.clone(), stage.dataplane.clone());
    let rules = tokio::spawn(services.run(dataplane, World::real()));
    stage.upsert(service("None"), slices(true), 5);
    settled.wait_for(|s| s.revision == 5).await.unwrap();
    stage.services.set_standing("u1", Standing::Leaving);
    assert!(stage.services.is_leaving("u1") && !stage.services.is_leaving("u2"));
    stage.services.local_rules_follow().await;
    let rule = stage.dataplane.services().remove(0);
    assert_eq!(rule.ports[0].endpoints.len(), 1);

    let left = stage.services.left("u1");
    tokio::pin!(left);
    assert!(futures::poll!(&mut left).is_pending());
    let mut told = slices(true);
    let endpoint = &mut told[0].endpoints.as_mut().unwrap()[0];
    endpoint.conditions.as_mut().unwrap().terminating = Some(true);
    stage.upsert(service("None"), told, 7);
    assert_eq!(left.await, 7);
    settled.wait_for(|s| s.revision == 7).await.unwrap();
    rules.abort();
}

#[tokio::test]
async fn what_a_session_does_not_name_is_gone_when_it_is_synced() {
    let stage = Stage::new();
    let directory = tempfile::tempdir().unwrap();
    let (ledger, _) = Ledger::open(directory.path()).unwrap();
    stage.upsert(service("None"), slices(true), 1);
    stage.services.begin_session();
    stage.services.synced(&ledger, 2);
    assert!(stage.await_endpoints().await.is_empty());
    assert!(stage.dataplane.services().is_empty());
}

#[tokio::test]
async fn headless_services_have_no_rule() {
    let stage = Stage::new();
    let mut headless = service("None");
    headless.spec.as_mut().unwrap().cluster_ip = Some("None".to_owned());
    stage.upsert(headless, slices(true), 1);
    stage.await_endpoints().await;
    assert!(stage.dataplane.services().is_empty());
}

#[tokio::test]
async fn the_next_agent_has_the_digests_and_finds_its_own_pods_in_what_came_as_a_difference() {
    let (server, first, next) = (Stage::new(), Stage::new(), Stage::new());
    server.upsert(service("None"), slices(true), 1);
    let directory = tempfile::tempdir().unwrap();
    let (ledger, _) = Ledger::open(directory.path()).unwrap();
    tokio::spawn(Arc::clone(&ledger).run());
    first.services.begin_session();
    let table = server.services.state.lock().table.clone();
    let mut incoming = Incoming::default();
    #[allow(deprecated)]
    for mut facts in Difference::catching_up(&first.services.digests(), &table).messages(1) {
        let local = table.local_to("n1").change_from(&incoming.local());
        facts.entries.extend(local.filter(|_| !facts.more));
        let taken = (first.services).take_difference(&mut incoming, &facts, &ledger);
        taken.unwrap();
    }
    first.services.synced(&ledger, 1);
    assert_eq!(first.await_endpoints().await.len(), 2);
    ledger.flush().await;
    let (_, contents) = Ledger::open(directory.path()).unwrap();
    next.services.restore(&contents.services);
    assert_eq!(next.services.digests(), server.services.digests());
    next.services.set_standing("u1", Standing::Unready);
    assert_eq!(next.await_endpoints().await, ["10.1.1.5:8080"]);
}

#[tokio::test]
async fn a_change_that_needs_no_new_rule_is_settled_too() {
    let stage = Stage::new();
    let mut settled = stage.services.settled();
    let (services, dataplane) = (stage.services.clone(), stage.dataplane.clone());
    tokio::spawn(services.run(dataplane, World::real()));
    for revision in [5, 6] {
        stage.upsert(service("None"), slices(true), revision);
        let reached = settled.wait_for(|it| it.revision == revision);
        let reached = tokio::time::timeout(Duration::from_secs(20), reached).await;
        assert!(reached.is_ok_and(|it| it.is_ok()), "{revision}");
    }
}

/// Pod `uN` runs on node `nN` at 10.1.0.N. Each word is `CONDITION:ZONE:NODE`, with the hints.
fn hinted(words: &str) -> Vec<EndpointSlice> {
    let endpoints = (1..).zip(words.split(' ')).map(|(number, word)| {
        let parts: Vec<_> = word.split(':').collect();
        let [zones, nodes] = [parts[1], parts[2]].map(|it| (!it.is_empty()).then(|| json!([{"name": it}])));
        let endpoint = json!({
            "addresses": [format!("10.1.0.{number}")], "nodeName": format!("n{number}"),
            "targetRef": {"uid": format!("u{number}")}, "hints": {"forZones": zones, "forNodes": nodes},
            "conditions": {"ready": parts[0] == "up", "serving": parts[0] != "down", "terminating": parts[0] == "ends"},
        });
        serde_json::from_value(endpoint).unwrap()
    });
    let mut slices = slices(true);
    slices[0].endpoints = Some(endpoints.collect());
    slices
}

/// The numbers of the pods of [`hinted`] that the rule has.
async fn pods_in_use(stage: &Stage) -> String {
    let endpoints = stage.await_endpoints().await;
    endpoints.iter().map(|it| &it[7..8]).collect()
}

#[tokio::test]
async fn hints_count_if_all_ready_endpoints_have_them_and_one_is_for_this_node() {
    for (zone, policy, endpoints, used) in [
        (Some("a"), "Cluster", "up:a: up:a: up:b:", "12"),
        (Some("c"), "Cluster", "up:a: up:a: up:b:", "123"),
        (None, "Cluster", "up:a: up:a: up:b:", "123"),
        (Some("a"), "Cluster", "up:a: up:: up:b:", "123"),
        (Some("a"), "Cluster", "up:a: down:: up:b:", "1"),
        (Some("a"), "Cluster", "ends:a: up:b: up:c:", "23"),
        (Some("a"), "Cluster", "ends:a: ends:b: down:a:", "12"),
        (Some("a"), "Cluster", "up:a:n1 up:a:n2 up:b:n3", "1"),
        (Some("a"), "Cluster", "down:a:n1 up:a:n2 up:b:n3", "2"),
        (Some("a"), "Cluster", "up:a:n1 up:a: up:b:n3", "12"),
        (None, "Cluster", "up::n2 up::n1 up::n3", "2"),
        (Some("a"), "Local", "up:b: up:a: up:b:", "12"),
    ] {
        let (stage, mut service) = (Stage::new(), service("None"));
        service.spec.as_mut().unwrap().internal_traffic_policy = Some(policy.into());
        stage.upsert(service, hinted(endpoints), 1);
        stage.await_endpoints().await;
        stage.services.set_zone(zone.map(str::to_owned));
        assert_eq!(pods_in_use(&stage).await, used, "{zone:?} {endpoints}");
    }
}

#[tokio::test]
async fn a_local_pod_that_is_ahead_of_the_cluster_does_not_switch_hints_off() {
    let (stage, mut service) = (Stage::new(), service("None"));
    service.spec.as_mut().unwrap().traffic_distribution = Some("PreferSameNode".into());
    stage.services.set_zone(Some("a".into()));
    stage.upsert(service, hinted("down:: up:a:n2 up:b:n3"), 1);
    stage.services.set_standing("u1", Standing::Ready);
    assert_eq!(pods_in_use(&stage).await, "1");
    stage.services.set_standing("u1", Standing::Leaving);
    assert_eq!(pods_in_use(&stage).await, "2");
}

#[tokio::test]
async fn all_ports_lead_to_the_best_pods_even_if_none_is_healthy() {
    let service: Service = serde_json::from_value(json!({
        "metadata": {"name": "web", "namespace": "shop", "annotations": {ALL_PORTS: "true", PREFER_READY: "true"}},
        "spec": {"clusterIP": "10.96.0.9", "publishNotReadyAddresses": true},
    }))
    .unwrap();
    let endpoint = |ip: &str, serving: bool, terminating: bool| json!({"addresses": [ip], "conditions": {"ready": true, "serving": serving, "terminating": terminating}});
    let all = [
        endpoint("10.1.1.0", true, false),
        endpoint("10.1.1.1", false, false),
        endpoint("10.1.1.2", true, true),
    ];
    for best in 0..3_usize {
        let slice = json!({"metadata": {"name": "web-1"}, "addressType": "IPv4", "endpoints": &all[best..]});
        let stage = Stage::new();
        stage.upsert(
            service.clone(),
            vec![serde_json::from_value(slice).unwrap()],
            1,
        );
        assert_eq!(stage.await_endpoints().await, [format!("10.1.1.{best}:0")]);
    }
}

#[tokio::test]
async fn a_pod_that_is_not_deleted_leaves_a_service_that_prefers_ready_ones() {
    let (stage, mut service) = (Stage::new(), service("None"));
    service.metadata.annotations = Some([(PREFER_READY.to_owned(), "true".to_owned())].into());
    service.spec.as_mut().unwrap().publish_not_ready_addresses = Some(true);
    let told = |serving: [bool; 2]| {
        let mut told = slices(true);
        for (endpoint, serving) in told[0].endpoints.iter_mut().flatten().zip(serving) {
            endpoint.conditions.as_mut().unwrap().serving = Some(serving);
        }
        told
    };
    stage.upsert(service.clone(), told([true, true]), 1);
    stage.services.set_standing("u1", Standing::Leaving);
    assert_eq!(stage.await_endpoints().await, ["10.1.1.5:8080"]);
    let left = stage.services.left("u1");
    tokio::pin!(left);
    assert!(futures::poll!(&mut left).is_pending());
    stage.upsert(service, told([false, true]), 2);
    assert!(futures::poll!(&mut left).is_ready());
}

#[test]
fn an_external_ip_is_served_only_with_a_grant_of_all_its_ports() {
    let (stage, mut service) = (Stage::new(), service("None"));
    service.spec.as_mut().unwrap().external_ips = Some(vec!["192.0.2.7".into()]);
    stage.upsert(service, slices(true), 1);
    let (tcp, udp) = (pontoon_routes::Port::Tcp(80), pontoon_routes::Port::Udp(80));
    for (name, address, port, count) in [
        ("bank/web", "192.0.2.7", tcp, 0),
        ("shop/web", "192.0.2.7", tcp, 1),
        ("shop/web", "192.0.2.7", udp, 0),
        ("shop/web", "192.0.2.8", tcp, 0),
    ] {
        let json = json!({address: [port]}).to_string();
        stage
            .services
            .set_external_ips(external_ips::Grants::read([(name, json.as_str())]));
        let taken = stage.services.take().unwrap();
        let (change, _) = stage.services.change(taken.all, &taken.keys);
        assert_eq!(change.upsert[0].1.addresses.len(), count, "{name} {json}");
        assert!(stage.services.has_address(address.parse().unwrap()));
    }
}

#[tokio::test]
async fn a_service_of_another_proxy_has_no_rule() {
    let (stage, mut service) = (Stage::new(), service("None"));
    stage.upsert(service.clone(), slices(true), 1);
    assert_eq!(stage.await_endpoints().await.len(), 2);
    service.metadata.labels = Some([(traffic::PROXY_NAME.to_owned(), String::new())].into());
    stage.upsert(service, slices(true), 2);
    stage.await_endpoints().await;
    assert!(stage.dataplane.services().is_empty());
}
