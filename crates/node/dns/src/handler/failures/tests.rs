#![allow(clippy::unwrap_used)]

use super::*;
use crate::entry::{Address, Entry};
use crate::forward::Forwarder;
use crate::limits::POD_FAILED_NAMES_COUNT;
use crate::process::Feed;
use crate::zone::tests::zone_of;
use pontoon_types::internal::signals::PodRef;

const SEARCHES: [&str; 4] = [
    "shop.svc.cluster.local",
    "svc.cluster.local",
    "cluster.local",
    "corp.test",
];

/// It has no upstream server.
fn server() -> Dns {
    let dns = Dns::new(zone_of(&[]), Forwarder::new(Vec::new()));
    add_service(&dns, "shop", "web");
    add_service(&dns, "data", "db");
    add_pod(&dns, "first", 1);
    dns
}

fn add_service(dns: &Dns, namespace: &str, name: &str) {
    let entry = Entry {
        namespace: namespace.into(),
        name: name.into(),
        address: Address::Cluster(vec![[10, 96, 0, 2].into()]),
        ports: Vec::new(),
        endpoints: Vec::new(),
    };
    dns.upsert(&entry).unwrap();
}

fn add_pod(dns: &Dns, uid: &str, host: u8) {
    let pod = WatchedPod {
        pod: PodRef {
            namespace: "shop".into(),
            name: uid.into(),
            uid: uid.into(),
        },
        ip: [10, 244, 0, host].into(),
        searches: SEARCHES.map(str::to_owned).into(),
    };
    let feed = Feed::default();
    feed.set_client(pod.ip, Some(pod.searches.as_slice()));
    feed.watch_lookups(uid, Some(pod));
    feed.take(false).apply(dns);
}

async fn ask(dns: &Dns, host: u8, name: &str, kind: RecordType) -> bool {
    let name = LowerName::new(&Name::from_ascii(format!("{name}.")).unwrap());
    let client = [10, 244, 0, host].into();
    let reply = dns.answer(&name, kind, client).await;
    dns.failures.note(&name, kind, client, &reply);
    reply.has(kind)
}

/// As glibc does with `ndots:5`.
async fn search(dns: &Dns, host: u8, name: &str) {
    let mut queries = Vec::from(SEARCHES.map(|it| format!("{name}.{it}")));
    let place = if name.matches('.').count() < 5 {
        queries.len()
    } else {
        0
    };
    queries.insert(place, name.to_owned());
    for query in queries {
        ask(dns, host, &query, RecordType::AAAA).await;
        if ask(dns, host, &query, RecordType::A).await {
            return;
        }
    }
}

fn report(dns: &Dns) -> Vec<String> {
    let later = dns.failures.started.elapsed() + Duration::from_secs(10);
    let line = |it: FailedLookup| {
        let cause = if it.is_upstream_failure {
            " upstream"
        } else {
            ""
        };
        format!("{} {} {}{cause}", it.pod.uid, it.name, it.tally.total)
    };
    dns.failed_lookups(later)
        .lookups
        .into_iter()
        .map(line)
        .collect()
}

#[tokio::test]
async fn a_lookup_counts_once_under_the_name_that_the_program_gave() {
    for (name, cause) in [
        ("cart", ""),
        ("data", ""),
        ("cart.shop", ""),
        ("cart.data", ""),
        ("cart.shop.svc.cluster.local", ""),
        ("web.svc.cluster.local", ""),
        ("db-0.gone.data.svc.cluster.local", ""),
        ("api.example.test", " upstream"),
    ] {
        let dns = server();
        search(&dns, 1, name).await;
        assert!(dns.failed_lookups(Duration::ZERO).lookups.is_empty());
        search(&dns, 1, "web").await;
        search(&dns, 1, name).await;
        assert_eq!(report(&dns), [format!("first {name} 2{cause}")]);
    }
}

#[tokio::test]
async fn the_steps_of_a_successful_search_and_other_types_are_no_failures() {
    let dns = server();
    for name in ["web", "db.data", "db.data.svc.cluster.local"] {
        search(&dns, 1, name).await;
    }
    // busybox's nslookup does not stop at an answer.
    for domain in SEARCHES {
        ask(&dns, 1, &format!("web.{domain}"), RecordType::A).await;
    }
    for kind in [RecordType::SRV, RecordType::PTR, RecordType::TXT] {
        ask(&dns, 1, "probe.test", kind).await;
    }
    assert_eq!(report(&dns), [""; 0]);
}

#[tokio::test]
async fn a_name_is_forgotten_when_it_exists_or_its_pod_is_replaced() {
    let dns = server();
    search(&dns, 1, "cart").await;
    search(&dns, 1, "mail").await;
    add_service(&dns, "shop", "cart");
    add_pod(&dns, "first", 1);
    assert_eq!(report(&dns), ["first mail 1"]);
    add_pod(&dns, "second", 1);
    dns.watch_lookups("first", None);
    search(&dns, 1, "queue").await;
    assert_eq!(report(&dns), ["second queue 1"]);
}

#[tokio::test]
async fn many_rare_names_displace_neither_a_repeated_one_nor_those_of_other_pods() {
    let dns = server();
    add_pod(&dns, "second", 2);
    for host in [1, 2, 2] {
        search(&dns, host, "cart").await;
    }
    let truncated = |second| dns.failed_lookups(Duration::from_secs(second)).truncated;
    assert!(truncated(0).is_empty());
    for number in 0..100 {
        search(&dns, 2, &format!("name-{number}")).await;
    }
    let lines = report(&dns);
    assert_eq!(lines.len(), POD_FAILED_NAMES_COUNT + 1);
    assert_eq!(lines[..2], ["second cart 2", "first cart 1"]);
    assert_eq!(Vec::from_iter(truncated(0)), ["shop"]);
    assert!(truncated(3600).is_empty());
}
