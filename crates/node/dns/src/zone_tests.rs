#![allow(clippy::unwrap_used)]
use super::*;
use crate::entry::{Address, Endpoint, Port};
use hickory_proto::rr::RecordType::{A, AAAA, CNAME, NS, PTR, SOA, SRV, TXT};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// The zone of `cluster.local`, which has the reverse names of these networks.
pub(crate) fn zone_of(networks: &[(&str, u8)]) -> Zone {
    let network = |(ip, bits): &(&str, u8)| (ip.parse().unwrap(), *bits);
    let origin = Origin {
        domain: "cluster.local".to_owned(),
        server: "10.96.0.10".parse().unwrap(),
        networks: networks.iter().map(network).collect(),
    };
    Zone::new(&origin).unwrap()
}

fn zone() -> Zone {
    zone_of(&[("10.96.0.0", 16), ("10.244.0.0", 16)])
}

fn zone_with(entry: &Entry) -> Zone {
    let mut zone = zone();
    zone.upsert(entry).unwrap();
    zone
}

fn port(name: &str, protocol: &str, number: u16) -> Port {
    Port {
        name: name.to_owned(),
        protocol: protocol.to_owned(),
        number,
    }
}

fn cluster(name: &str, ip: &str) -> Entry {
    Entry {
        namespace: "shop".to_owned(),
        name: name.to_owned(),
        address: Address::Cluster(vec![ip.parse().unwrap()]),
        ports: vec![port("http", "tcp", 80), port("dns", "udp", 53)],
        endpoints: Vec::new(),
    }
}

fn headless(endpoints: &[(&str, Option<&str>)]) -> Entry {
    let endpoint = |(ip, hostname): &(&str, Option<&str>)| Endpoint {
        addresses: vec![ip.parse().unwrap()],
        hostname: hostname.map(str::to_owned),
        ports: vec![port("http", "tcp", 8_080)],
    };
    Entry {
        namespace: "shop".to_owned(),
        name: "db".to_owned(),
        address: Address::Headless,
        ports: vec![port("http", "tcp", 80)],
        endpoints: endpoints.iter().map(endpoint).collect(),
    }
}

/// What is found, in the words of a zone file without owner, class and TTL.
fn find(zone: &Zone, name: &str, kind: RecordType) -> String {
    let name = LowerName::new(&Name::from_ascii(name).unwrap());
    match zone.find(&name, kind) {
        Found::Records(set) => {
            let mut texts = Vec::new();
            for record in &set.records {
                assert_eq!(record.ttl, TTL_SECONDS);
                assert_eq!(LowerName::new(&record.name), name);
                texts.push(record.data.to_string());
            }
            texts.sort();
            texts.join(" | ")
        }
        Found::Alias(_, target) => format!("alias {target}"),
        Found::NoData => "no data".to_owned(),
        Found::NoName => "no name".to_owned(),
        Found::Elsewhere => "elsewhere".to_owned(),
    }
}

#[track_caller]
fn assert_finds(zone: &Zone, name: &str, kind: RecordType, wanted: &str) {
    assert_eq!(find(zone, name, kind), wanted, "{name} {kind}");
}

#[test]
fn an_underscore_stands_for_a_dash_in_the_name_of_a_service() {
    let zone = zone_with(&cluster("my-db", "10.96.0.20"));
    let ask = |name: &str| find(&zone, &format!("{name}.shop.svc.cluster.local."), A);
    assert_eq!(ask("my_db"), "alias my-db.shop.svc.cluster.local.");
    assert_eq!(ask("no_db"), "no name");
}

#[test]
fn a_service_with_an_address_has_a_srv_and_ptr_records() {
    let zone = zone_with(&cluster("web", "10.96.0.20"));
    let name = "web.shop.svc.cluster.local.";
    assert_finds(&zone, name, A, "10.96.0.20");
    assert_finds(&zone, name, AAAA, "no data");
    assert_eq!(
        find(&zone, &format!("_http._tcp.{name}"), SRV),
        format!("0 100 80 {name}")
    );
    assert_eq!(
        find(&zone, &format!("_dns._udp.{name}"), SRV),
        format!("0 100 53 {name}")
    );
    assert_finds(&zone, &format!("_http._udp.{name}"), SRV, "no name");
    assert_finds(&zone, &format!("_tcp.{name}"), SRV, "no data");
    assert_finds(&zone, "20.0.96.10.in-addr.arpa.", PTR, name);
    assert_finds(&zone, "20.0.96.10.in-addr.arpa.", A, "no data");
}

#[test]
fn names_are_compared_without_regard_to_case() {
    let zone = zone_with(&cluster("web", "10.96.0.20"));
    assert_finds(&zone, "WEB.Shop.SVC.cluster.LOCAL.", A, "10.96.0.20");
}

#[test]
fn a_headless_service_stands_for_its_ready_endpoints() {
    let zone = zone_with(&headless(&[
        ("10.244.0.2", Some("db-0")),
        ("10.244.0.3", None),
    ]));
    let name = "db.shop.svc.cluster.local.";
    assert_finds(&zone, name, A, "10.244.0.2 | 10.244.0.3");
    assert_finds(&zone, &format!("db-0.{name}"), A, "10.244.0.2");
    assert_finds(&zone, &format!("10-244-0-3.{name}"), A, "10.244.0.3");
    assert_finds(&zone, &format!("db-1.{name}"), A, "no name");
    assert_eq!(
        find(&zone, &format!("_http._tcp.{name}"), SRV),
        format!("0 100 8080 10-244-0-3.{name} | 0 100 8080 db-0.{name}")
    );
    assert_eq!(
        find(&zone, "2.0.244.10.in-addr.arpa.", PTR),
        format!("db-0.{name}")
    );
}

#[test]
fn a_services_own_name_has_the_srv_records_of_all_its_ports() {
    let mut web = cluster("web", "10.96.0.20");
    web.ports
        .extend([port("", "tcp", 81), port("d", "tcp", 53)]);
    let mut zone = zone_with(&web);
    let name = "web.shop.svc.cluster.local.";
    assert_eq!(
        find(&zone, name, SRV),
        format!("0 100 53 {name} | 0 100 80 {name} | 0 100 81 {name}")
    );
    let of_port = |port: &str| find(&zone, &format!("{port}.{name}"), A);
    assert_eq!(of_port("_http._tcp"), "10.96.0.20");
    assert_eq!(of_port("_._tcp"), "no name");

    let mut db = headless(&[("10.244.0.2", Some("db-0")), ("10.244.0.3", Some("db-1"))]);
    zone.upsert(&db).unwrap();
    let name = "db.shop.svc.cluster.local.";
    assert_eq!(
        find(&zone, name, SRV),
        format!("0 100 8080 db-0.{name} | 0 100 8080 db-1.{name}")
    );
    assert_eq!(
        find(&zone, &format!("db-1.{name}"), SRV),
        format!("0 100 8080 db-1.{name}")
    );
    db.endpoints.iter_mut().for_each(|it| it.ports.clear());
    zone.upsert(&db).unwrap();
    for name in [name, &format!("db-1.{name}")] {
        assert_finds(&zone, name, SRV, "no data");
        assert!(find(&zone, name, A).ends_with("10.244.0.3"));
    }
}

#[test]
fn a_pod_behind_a_service_with_an_address_has_a_name_and_a_reverse_name() {
    let mut web = cluster("web", "10.96.0.20");
    web.endpoints = headless(&[("10.244.1.2", None), ("10.96.0.20", None)]).endpoints;
    let mut zone = zone_with(&web);
    let (name, reverse) = ("web.shop.svc.cluster.local.", "2.1.244.10.in-addr.arpa.");
    let pod = format!("10-244-1-2.{name}");
    assert_finds(&zone, name, A, "10.96.0.20");
    assert_finds(&zone, &pod.to_uppercase(), A, "10.244.1.2");
    assert_finds(&zone, &pod, AAAA, "no data");
    assert_finds(&zone, reverse, PTR, &pod);
    assert_finds(&zone, "20.0.96.10.in-addr.arpa.", PTR, name);
    for absent in [format!("10-244-1-3.{name}"), format!("x.{pod}")] {
        assert_finds(&zone, &absent, A, "no name");
    }
    zone.upsert(&cluster("web", "10.96.0.20")).unwrap();
    assert_finds(&zone, &pod, A, "no name");
    assert_finds(&zone, reverse, PTR, "no name");
}

#[test]
fn the_hostname_is_the_first_reverse_name_of_a_pod() {
    let mut all = cluster("all", "10.96.0.20");
    all.endpoints = headless(&[("10.244.0.2", None)]).endpoints;
    let mut zone = zone_with(&all);
    zone.upsert(&headless(&[("10.244.0.2", Some("db-0"))]))
        .unwrap();
    let name = Name::from_ascii("2.0.244.10.in-addr.arpa.").unwrap();
    let Found::Records(set) = zone.find(&LowerName::new(&name), PTR) else {
        panic!("no records")
    };
    assert_eq!(
        Vec::from_iter(set.records.iter().map(|it| it.data.to_string())),
        [
            "db-0.db.shop.svc.cluster.local.",
            "10-244-0-2.all.shop.svc.cluster.local."
        ]
    );
}

#[test]
fn addresses_with_one_reverse_key_keep_their_own_names() {
    let six: IpAddr = "fd00::7".parse().unwrap();
    let four = IpAddr::V4(Ipv4Addr::from_bits(reverse_key(six)));
    let names = |zone: &Zone| [four, six].map(|ip| find(zone, &Name::from(ip).to_string(), PTR));
    let (web, db) = ("web.shop.svc.cluster.local.", "db.shop.svc.cluster.local.");
    let mut zone = zone();
    zone.upsert(&cluster("web", &four.to_string())).unwrap();
    zone.upsert(&cluster("db", &six.to_string())).unwrap();
    assert_eq!(names(&zone), [web, db]);
    zone.remove("shop", "db");
    assert_eq!(names(&zone), [web, "elsewhere"]);
}

#[test]
fn srv_answers_carry_their_targets_addresses() {
    let zone = zone_with(&headless(&[("10.244.0.2", Some("db-0"))]));
    let name = Name::from_ascii("_http._tcp.db.shop.svc.cluster.local.").unwrap();
    let Found::Records(set) = zone.find(&LowerName::new(&name), SRV) else {
        panic!("no records")
    };
    assert_eq!(
        set.additionals[0].name.to_string(),
        "db-0.db.shop.svc.cluster.local."
    );
    assert_eq!(set.additionals[0].data.to_string(), "10.244.0.2");
}

#[test]
fn a_headless_service_without_ready_endpoints_does_not_exist() {
    let mut zone = zone_with(&headless(&[("10.244.0.2", None)]));
    zone.upsert(&headless(&[])).unwrap();
    assert_finds(&zone, "db.shop.svc.cluster.local.", A, "no name");
    assert_finds(&zone, "2.0.244.10.in-addr.arpa.", PTR, "no name");
    assert_finds(&zone, "shop.svc.cluster.local.", A, "no name");
}

#[test]
fn two_endpoints_of_one_host_name_share_it() {
    let zone = zone_with(&headless(&[
        ("10.244.0.2", Some("db")),
        ("10.244.0.3", Some("db")),
    ]));
    let found = find(&zone, "db.db.shop.svc.cluster.local.", A);
    assert_eq!(found, "10.244.0.2 | 10.244.0.3");
}

#[test]
fn an_external_name_is_an_alias_for_every_type() {
    let mut entry = cluster("out", "10.96.0.20");
    entry.address = Address::External("Www.Example.com".to_owned());
    let mut zone = zone_with(&entry);
    let name = "out.shop.svc.cluster.local.";
    assert_finds(&zone, name, A, "alias Www.Example.com.");
    assert_finds(&zone, name, SRV, "alias Www.Example.com.");
    assert_finds(&zone, name, CNAME, "Www.Example.com.");
    entry.address = Address::External("not a..name".to_owned());
    assert!(zone.upsert(&entry).is_err());
    assert_finds(&zone, name, A, "no name");
}

#[test]
fn names_between_existing_ones_exist() {
    let mut zone = zone_with(&cluster("web", "10.96.0.20"));
    for name in [
        "cluster.local.",
        "svc.cluster.local.",
        "shop.svc.cluster.local.",
        "pod.cluster.local.",
    ] {
        assert_finds(&zone, name, A, "no data");
    }
    for name in [
        "x.cluster.local.",
        "x.svc.cluster.local.",
        "x.shop.svc.cluster.local.",
        "a.b.c.d.svc.cluster.local.",
    ] {
        assert_finds(&zone, name, A, "no name");
    }
    zone.remove("shop", "web");
    assert_finds(&zone, "shop.svc.cluster.local.", A, "no name");
}

#[test]
fn the_zone_says_which_schema_it_follows_and_who_serves_it() {
    let zone = zone();
    assert_finds(&zone, "dns-version.cluster.local.", TXT, "1.1.0");
    assert_finds(&zone, "cluster.local.", NS, "ns.dns.cluster.local.");
    assert_finds(&zone, "ns.dns.cluster.local.", A, "10.96.0.10");
    assert!(find(&zone, "cluster.local.", SOA).starts_with("ns.dns.cluster.local. hostmaster."));
}

#[test]
fn a_pods_name_spells_its_address() {
    let zone = zone();
    assert_finds(&zone, "10-244-0-7.shop.pod.cluster.local.", A, "10.244.0.7");
    assert_finds(&zone, "10-244-0-7.shop.pod.cluster.local.", AAAA, "no data");
    assert_finds(&zone, "fd00--7.shop.pod.cluster.local.", AAAA, "fd00::7");
    assert_finds(&zone, "shop.pod.cluster.local.", A, "no data");
    assert_finds(&zone, "10-244-0-700.shop.pod.cluster.local.", A, "no name");
    assert_finds(&zone, "x.10-244-0-7.shop.pod.cluster.local.", A, "no name");
}

#[test]
fn names_of_others_are_elsewhere_and_our_own_addresses_are_not() {
    let zone = zone();
    assert_finds(&zone, "example.com.", A, "elsewhere");
    assert_finds(&zone, "notcluster.local.", A, "elsewhere");
    assert_finds(&zone, "8.8.8.8.in-addr.arpa.", PTR, "elsewhere");
    assert_finds(&zone, "9.9.96.10.in-addr.arpa.", PTR, "no name");
}

#[test]
fn a_bad_domain_is_refused() {
    for domain in ["", ".", "a..b", &"x".repeat(64)] {
        let origin = Origin {
            domain: domain.to_owned(),
            server: "10.96.0.10".parse().unwrap(),
            networks: vec![],
        };
        assert!(Zone::new(&origin).is_err(), "{domain:?}");
    }
}

fn any_entry() -> impl Strategy<Value = Entry> {
    let ip = (0u8..4).prop_map(|last| IpAddr::from([10, 244, 0, last]));
    let endpoint = (ip.clone(), proptest::option::of("[ab]")).prop_map(|(ip, hostname)| Endpoint {
        addresses: vec![ip],
        hostname,
        ports: vec![port("p", "tcp", 1)],
    });
    let address = prop_oneof![
        Just(Address::Headless),
        ip.prop_map(|ip| Address::Cluster(vec![ip])),
        Just(Address::External("x.example".to_owned())),
    ];
    (
        "[mn]",
        "[st]",
        address,
        proptest::collection::vec(endpoint, 0..3),
    )
        .prop_map(|(namespace, name, address, endpoints)| Entry {
            namespace,
            name,
            address,
            ports: vec![port("p", "udp", 2)],
            endpoints,
        })
}

proptest! {
    /// Whatever came before, a zone is what its present services make it.
    #[test]
    fn the_order_of_changes_leaves_no_trace(entries in proptest::collection::vec((any_entry(), any::<bool>()), 0..12)) {
        let mut changed = zone();
        let mut last = BTreeMap::new();
        for (entry, keep) in &entries {
            let key = (entry.namespace.clone(), entry.name.clone());
            if *keep {
                changed.upsert(entry).unwrap();
                last.insert(key, entry.clone());
            } else {
                changed.remove(&entry.namespace, &entry.name);
                last.remove(&key);
            }
        }
        let mut fresh = zone();
        for entry in last.values() {
            fresh.upsert(entry).unwrap();
        }
        prop_assert_eq!(changed.services.len(), fresh.services.len());
        prop_assert_eq!(&changed.namespaces, &fresh.namespaces);
        prop_assert_eq!(&changed.reverse, &fresh.reverse);
        for (name, subtree) in &fresh.services {
            prop_assert_eq!(&changed.services[name].entry, &subtree.entry);
        }
    }
}
