#![allow(clippy::unwrap_used)]
use super::*;
use crate::conformance;
use crate::dataplane::{Endpoint, InternalTraffic, Protocol, ServiceRule};
use crate::exposure::Exposure;
use std::time::Duration;

pub(super) fn layout() -> Layout {
    Layout {
        table: "pontoon_t".to_owned(),
        pods: "10.244.0.0/24".parse().unwrap(),
        cluster: "10.244.0.0/16".parse().unwrap(),
        services: "10.96.0.0/16".parse().unwrap(),
        dns_address: "10.96.0.10".parse().unwrap(),
        dns_port: Some(61_053),
        neighbours: BTreeSet::new(),
    }
}

fn key(name: &str) -> ServiceKey {
    ServiceKey {
        namespace: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn service(name: &str, ip: &str, endpoints: &[&str]) -> ServiceRule {
    let endpoints = Vec::from_iter(endpoints.iter().map(|it| it.parse().unwrap()));
    ServiceRule {
        key: key(name),
        cluster_ips: vec![ip.parse().unwrap()],
        ..conformance::service(0, &endpoints)
    }
}

fn wanted(service: &ServiceRule) -> (Owner, Option<Fragment>) {
    let fragment = Fragment::of_service(&layout(), service, &Exposure::default());
    (Owner::Service(service.key.clone()), Some(fragment))
}

fn upsert(book: &mut Book, service: &ServiceRule) -> String {
    apply(book, vec![wanted(service)])
}

fn put(book: &mut Book, name: &str, ip: &str, endpoints: &[&str]) -> String {
    upsert(book, &service(name, ip, endpoints))
}

#[track_caller]
fn assert_has(script: &str, part: &str) {
    assert!(script.contains(part), "{script}");
}

#[track_caller]
fn assert_lacks(script: &str, part: &str) {
    assert!(!script.contains(part), "{script}");
}

fn remove(book: &mut Book, name: &str) -> String {
    apply(book, vec![(Owner::Service(key(name)), None)])
}

fn apply(book: &mut Book, wanted: Vec<(Owner, Option<Fragment>)>) -> String {
    let change = book.plan(&layout(), &wanted.into_iter().collect());
    let script = change.script.clone();
    book.commit(change);
    script
}

#[test]
fn a_change_of_endpoints_touches_one_chain_and_no_element_of_the_service_map() {
    let mut book = Book::default();
    put(
        &mut book,
        "web",
        "10.96.0.20",
        &["10.244.0.2:80", "10.244.0.3:80"],
    );
    put(&mut book, "other", "10.96.0.21", &["10.244.0.3:80"]);
    let script = put(&mut book, "web", "10.96.0.20", &["10.244.0.3:80"]);
    let lines: Vec<_> = script.lines().collect();
    assert_eq!(lines.len(), 3, "{script}");
    assert!(
        lines[0].starts_with("flush chain ip pontoon_t s_"),
        "{script}"
    );
    assert!(lines[1].contains("dnat to 10.244.0.3:80"), "{script}");
    assert_eq!(
        lines[2],
        "delete element ip pontoon_t hairpin { 10.244.0.2 . 10.244.0.2 }"
    );
}

#[test]
fn a_service_that_loses_its_last_endpoint_has_no_rule_left() {
    let mut book = Book::default();
    put(&mut book, "web", "10.96.0.20", &["10.244.0.2:80"]);
    let script = put(&mut book, "web", "10.96.0.20", &[]);
    assert_has(
        &script,
        "delete element ip pontoon_t services { 10.96.0.20 . tcp . 80 }",
    );
    assert_has(&script, "delete chain ip pontoon_t s_");
    assert_lacks(&script, "add ");
}

#[test]
fn the_same_again_is_an_empty_change() {
    let mut book = Book::default();
    let mut web = service("web", "10.96.0.20", &["10.244.0.2:80", "10.244.0.3:80"]);
    web.affinity = Some(Duration::from_secs(60));
    web.ports[0].node_port = Some(30_080);
    assert!(!upsert(&mut book, &web).is_empty());
    web.ports[0].endpoints.reverse();
    assert_eq!(upsert(&mut book, &web), "");
}

#[test]
fn an_address_that_moves_between_services_in_one_change_is_not_lost() {
    let mut book = Book::default();
    put(&mut book, "old", "10.96.0.20", &["10.244.0.2:80"]);
    let fresh = service("new", "10.96.0.20", &["10.244.0.3:80"]);
    let script = apply(
        &mut book,
        vec![(Owner::Service(key("old")), None), wanted(&fresh)],
    );
    let deleted = script.find("delete element ip pontoon_t services").unwrap();
    let added = script.find("add element ip pontoon_t services").unwrap();
    assert!(deleted < added, "{script}");
}

#[test]
fn a_second_claim_to_an_address_is_passed_over_and_does_not_remove_the_first() {
    let mut book = Book::default();
    put(&mut book, "first", "10.96.0.20", &["10.244.0.2:80"]);
    let script = put(&mut book, "second", "10.96.0.20", &["10.244.0.3:80"]);
    assert_lacks(&script, "services {");
    let script = remove(&mut book, "second");
    assert_lacks(&script, "services {");
}

#[test]
fn affinity_keeps_the_memory_of_endpoints_that_stay() {
    let mut book = Book::default();
    let mut web = service("web", "10.96.0.20", &["10.244.0.2:80", "10.244.0.3:80"]);
    web.affinity = Some(Duration::from_secs(10_800));
    upsert(&mut book, &web);
    web.ports[0].endpoints.remove(0);
    let script = upsert(&mut book, &web);
    assert_eq!(script.matches("delete set").count(), 1, "{script}");
    assert_lacks(&script, "add set");
    assert!(
        !script.contains("flush chain ip pontoon_t e_")
            || script.contains("delete chain ip pontoon_t e_")
    );
}

#[test]
fn local_traffic_policy_sees_only_endpoints_of_this_node() {
    let mut web = service("web", "10.96.0.20", &["10.244.0.2:80", "10.244.1.3:80"]);
    web.ports[0].endpoints[1].local = false;
    web.internal_traffic = InternalTraffic::Local;
    let script = upsert(&mut Book::default(), &web);
    assert_has(&script, "dnat to 10.244.0.2:80");
    assert_lacks(&script, "10.244.1.3");
}

#[test]
fn flows_are_looked_at_when_a_udp_port_changes_and_only_then() {
    let mut book = Book::default();
    let mut web = service("web", "10.96.0.20", &["10.244.0.2:80", "10.244.0.3:80"]);
    upsert(&mut book, &web);
    assert_eq!(book.take_fronts(), None);
    web.ports[0].protocol = Protocol::Udp;
    upsert(&mut book, &web);
    assert!(book.take_fronts().is_some());
    upsert(&mut book, &web);
    assert_eq!(book.take_fronts(), None);
    web.ports[0].endpoints.remove(0);
    upsert(&mut book, &web);
    let port = (Some("10.96.0.20".parse().unwrap()), 80);
    let left = ["10.244.0.3:80".parse().unwrap()].into();
    assert_eq!(book.take_fronts(), Some([(port, left)].into()));
    remove(&mut book, "web");
    assert_eq!(book.take_fronts(), Some([(port, BTreeSet::new())].into()));
}

#[test]
fn the_dns_address_is_left_to_the_node() {
    let mut dns = service("kube-dns", "10.96.0.10", &["10.244.0.2:53"]);
    dns.ports[0].port = 53;
    let script = upsert(&mut Book::default(), &dns);
    assert_lacks(&script, "services {");
}

#[test]
fn a_resync_deletes_what_nobody_owns() {
    let mut book = Book::default();
    put(&mut book, "web", "10.96.0.20", &["10.244.0.2:80"]);
    let present = Present {
        chains: ["refuse", "s_0123456789abcdef"].map(str::to_owned).into(),
        sets: ["services", "a_0123456789abcdef_0af40002_60"]
            .map(str::to_owned)
            .into(),
    };
    let script = book.resync(&layout(), &present);
    assert_has(&script, "delete chain ip pontoon_t s_0123456789abcdef");
    assert_has(
        &script,
        "delete set ip pontoon_t a_0123456789abcdef_0af40002_60",
    );
    assert_lacks(&script, "delete chain ip pontoon_t refuse");
    assert_has(
        &script,
        "add element ip pontoon_t services { 10.96.0.20 . tcp . 80 : goto s_",
    );
}

#[test]
fn a_name_cannot_end_the_comment() {
    let mut web = service("web", "10.96.0.20", &["10.244.0.2:80"]);
    web.ports[0].name = "x\"; flush ruleset".to_owned();
    let script = upsert(&mut Book::default(), &web);
    assert_has(&script, "comment \"default/web:xflushruleset\"");
}

#[test]
fn the_book_stays_within_its_bytes_for_an_endpoint() {
    // Ten times as many give about the same bytes for each endpoint.
    const SERVICES: u32 = 500;
    const ENDPOINTS: u32 = 30;
    let mut book = Book::default();
    let heap = allocation_counter::measure(|| {
        for number in 0..SERVICES {
            let ip = Ipv4Addr::from_bits(0x0a60_0100 + number).to_string();
            let mut service = service(&format!("app-{number}"), &ip, &[]);
            let endpoints = (number * ENDPOINTS..(number + 1) * ENDPOINTS).map(|pod| Endpoint {
                address: (Ipv4Addr::from_bits(0x0a80_0000 + pod), 8_080).into(),
                local: false,
            });
            service.ports[0].endpoints.extend(endpoints);
            upsert(&mut book, &service);
        }
    });
    let bytes = heap.bytes_current / i64::from(SERVICES * ENDPOINTS);
    println!("book: {bytes} bytes for an endpoint");
    assert!(bytes <= 75);
}
