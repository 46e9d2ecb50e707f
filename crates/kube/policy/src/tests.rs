#![allow(clippy::unwrap_used, deprecated)]

mod evaluator;
mod reference;

use super::*;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

fn pod(namespace: &str, number: u32, app: &str, phase: &str) -> (Name, Option<Endpoint>) {
    let object = json!({
        "metadata": {"namespace": namespace, "uid": format!("{namespace}{number}"), "labels": {"app": app}},
        "spec": {"containers": [{"ports": [{"name": "web", "containerPort": 80}]}]},
        "status": {"phase": phase, "podIP": Ipv4Addr::from_bits(0x0a00_0000 + number)},
    });
    (
        Name::Pod(namespace.into(), number.to_string().into()),
        Endpoint::of_pod(object.to_string().as_bytes()),
    )
}

fn update(tracker: &mut Tracker, cluster: &mut MemoryCluster) -> BTreeMap<String, Option<Fact>> {
    let touched = std::mem::take(&mut cluster.touched);
    tracker.update(cluster, &touched)
}

/// Rules of ingress, and whom they admit to TCP port 80: a and b of the same namespace, A and B of
/// another one, and o from outside.
const RULES: [(&str, &str); 15] = [
    ("", ""),
    ("{}", "abABo"),
    ("{from: [], ports: []}", "abABo"),
    ("{from: [{podSelector: {}}]}", "ab"),
    ("{from: [{namespaceSelector: {}}]}", "abAB"),
    (
        "{from: [{namespaceSelector: {matchLabels: {team: blue}}, podSelector: {matchLabels: {app: a}}}]}",
        "A",
    ),
    (
        "{from: [{namespaceSelector: {matchLabels: {team: blue}}}, {podSelector: {matchLabels: {app: a}}}]}",
        "aAB",
    ),
    (
        "{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.2/31]}}]}",
        "aBo",
    ),
    ("{from: [{ipBlock: {cidr: '::/0'}}]}", ""),
    ("{ports: [{port: web}]}", "abABo"),
    ("{ports: [{port: web, protocol: UDP}, {port: other}]}", ""),
    ("{ports: [{port: 70, endPort: 80}]}", "abABo"),
    ("{ports: [{port: 81, endPort: 90}, {protocol: SCTP}]}", ""),
    ("{ports: [{protocol: TCP}]}", "abABo"),
    (
        "{from: [{podSelector: {}}], ports: [{port: 81}]}, {from: [{podSelector: {matchLabels: {app: b}}}]}",
        "b",
    ),
];

fn cluster() -> MemoryCluster {
    let mut cluster = MemoryCluster::default();
    cluster.set_namespace("home", "red");
    cluster.set_namespace("away", "blue");
    cluster
}

#[test]
fn rules_mean_what_they_mean_in_kubernetes() {
    let mut cluster = cluster();
    let end =
        |namespace, number, app| cluster.end(pod(namespace, number, app, "Running").1.unwrap());
    let server = end("home", 9, "server");
    let clients = [
        ('a', end("home", 1, "a")),
        ('b', end("home", 2, "b")),
        ('A', end("away", 3, "a")),
        ('B', end("away", 4, "b")),
        ('o', End::Address(Ipv4Addr::new(192, 0, 2, 1))),
    ];
    for (rules, expected) in RULES {
        cluster.set_policies(&format!("home policyTypes: [Ingress], ingress: [{rules}]"));
        let admitted = clients
            .iter()
            .filter(|(_, from)| cluster.allows(from, &server, Protocol::Tcp, 80));
        assert_eq!(
            admitted.map(|(name, _)| name).collect::<String>(),
            expected,
            "{rules}"
        );
    }
}

#[test]
fn following_changes_gives_the_facts_of_a_fresh_start() {
    let (mut cluster, mut tracker, mut facts) = (cluster(), Tracker::new("one"), BTreeMap::new());
    let mut state = 1_u64;
    let mut below = |bound: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) as usize % bound
    };
    for step in 0..2_000 {
        let namespace = ["home", "away", SYSTEM_NAMESPACE][below(3)];
        let node = ["one", "two"][below(2)];
        match below(20) {
            0 => cluster.set_policies(""),
            1..4 => {
                let (ingress, egress) =
                    (RULES[below(15)].0, RULES[below(15)].0.replace("from", "to"));
                cluster.set_policies(&format!(
                    "{namespace} podSelector: {{matchLabels: {{app: a}}}}, policyTypes: [Ingress], ingress: [{ingress}]\n\
                     home policyTypes: [Egress], egress: [{egress}]"
                ));
            }
            4..7 => cluster.set_namespace(namespace, ["red", "blue"][below(2)]),
            7 => {
                let gateway = Endpoint::gateway(Some(Ipv4Addr::new(10, 0, below(3) as u8, 255)));
                cluster.set(&Name::Gateway(node.into()), node, Some(gateway));
            }
            _ => {
                let (name, pod) = pod(
                    namespace,
                    below(4) as u32,
                    ["a", "b"][below(2)],
                    ["Running", "Pending", "Failed"][below(3)],
                );
                cluster.set(&name, node, pod);
            }
        }
        if below(2) == 0 {
            facts.extend(update(&mut tracker, &mut cluster));
            facts.retain(|_, fact| fact.is_some());
            assert_eq!(
                facts,
                update(&mut Tracker::new("one"), &mut cluster),
                "step {step}"
            );
        }
    }
}

#[test]
fn a_change_among_thousands_of_pods_reads_only_what_changed() {
    let (mut cluster, mut tracker) = (cluster(), Tracker::new("one"));
    let add = |cluster: &mut MemoryCluster, number, app, node| {
        let (name, pod) = pod("home", number, app, "Running");
        cluster.set(&name, node, pod);
    };
    let mut cost =
        |cluster: &mut MemoryCluster| (update(&mut tracker, cluster).len(), cluster.reads.take());
    (1..=5_000).for_each(|number| add(&mut cluster, number, "a", "two"));
    add(&mut cluster, 6_000, "b", "one");
    assert_eq!(cost(&mut cluster), (0, 0));
    cluster.set_policies(
        "home policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: a}}}]}]",
    );
    assert_eq!(cost(&mut cluster), (5_003, 5_001));
    for (number, app, node, expected) in [
        (6_001, "a", "two", (1, 1)),
        (6_002, "b", "two", (0, 0)),
        (6_003, "b", "one", (1, 1)),
        (7, "b", "two", (1, 0)),
    ] {
        add(&mut cluster, number, app, node);
        assert_eq!(cost(&mut cluster), expected, "pod {number}");
    }
}
