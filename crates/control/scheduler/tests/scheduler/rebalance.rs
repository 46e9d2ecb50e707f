//! The choice of moves, for pods that lie unevenly on nodes.

use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_fixtures::{Edit as _, condition, owner, pod, typed};
use pontoon_scheduler::{Cluster, rebalance};
use proptest::prelude::*;
use serde_json::{Value, json};

fn node(number: usize) -> Value {
    let name = format!("n{number}");
    let labels = json!({"kubernetes.io/hostname": name});
    pontoon_fixtures::node(&name).set("/metadata/labels", labels)
}

fn nodes(count: usize) -> Vec<Value> {
    (0..count).map(node).collect()
}

/// The pods of a controller: so many on each node, with these members in their spec.
fn set(name: &str, counts: &[usize], spec: &Value) -> Vec<Pod> {
    let places = counts.iter().enumerate();
    let places = places.flat_map(|(node, count)| std::iter::repeat_n(node, *count));
    let pod = |(number, node): (usize, usize)| {
        let own = json!({"nodeName": format!("n{node}")}).with(spec.clone());
        let metadata =
            json!({"labels": {"app": name}, "ownerReferences": owner("ReplicaSet", name)});
        typed(pod(&format!("ns/{name}-{number}")).with(json!({"metadata": metadata, "spec": own})))
    };
    places.enumerate().map(pod).collect()
}

fn plain(name: &str, counts: &[usize]) -> Vec<Pod> {
    set(name, counts, &json!({}))
}

/// Makes the moves, and says how many they were.
fn rebalance(nodes: &[Value], fixed: &[Pod], movable: &mut [Pod]) -> usize {
    let nodes: Vec<Node> = typed(json!(nodes));
    let moves = rebalance::moves(Cluster::new(0), &nodes, &[fixed, movable].concat(), movable);
    for step in &moves {
        let node = &mut movable[step.pod].spec.as_mut().unwrap().node_name;
        assert_eq!(node.replace(step.to.clone()).as_ref(), Some(&step.from));
    }
    moves.len()
}

fn counts(nodes: usize, pods: &[Pod]) -> Vec<usize> {
    let is_on = |pod: &Pod, node| pod.spec.as_ref().unwrap().node_name == Some(format!("n{node}"));
    (0..nodes)
        .map(|node| pods.iter().filter(|pod| is_on(pod, node)).count())
        .collect()
}

fn after(nodes: &[Value], mut pods: Vec<Pod>) -> Vec<usize> {
    rebalance(nodes, &[], &mut pods);
    counts(nodes.len(), &pods)
}

#[test]
fn a_new_node_gets_its_share_with_the_fewest_moves() {
    let mut pods = plain("web", &[6, 6, 0]);
    assert_eq!(rebalance(&nodes(3), &[], &mut pods), 4);
    assert_eq!(counts(3, &pods), [4, 4, 4]);
    assert_eq!(after(&nodes(3), plain("web", &[2, 0, 1])), [1, 1, 1]);
}

#[test]
fn single_pods_move_away_from_the_load_of_pods_that_stay() {
    let mut pods: Vec<Pod> = ["a", "b", "c", "d"]
        .iter()
        .flat_map(|name| plain(name, &[1]))
        .collect();
    assert_eq!(after(&nodes(2), pods.clone()), [2, 2]);
    rebalance(&nodes(2), &plain("db", &[4]), &mut pods);
    assert_eq!(counts(2, &pods), [0, 4]);
}

#[test]
fn nodes_of_almost_the_same_size_trade_no_pods() {
    let mut nodes = nodes(2);
    nodes[1]["status"]["allocatable"]["memory"] = "8200Mi".into();
    assert_eq!(after(&nodes, plain("web", &[2, 1])), [2, 1]);
}

#[test]
fn no_pod_goes_to_a_node_that_is_closed_ill_or_full() {
    let ready = json!({"type": "Ready", "status": "True"});
    let taints = |effect| json!([{"key": "k", "effect": effect}]);
    let suspected = condition("Suspected", "True");
    for (field, value) in [
        ("/spec/unschedulable", json!(true)),
        ("/spec/taints", taints("NoSchedule")),
        ("/spec/taints", taints("PreferNoSchedule")),
        ("/status/conditions/0/status", json!("Unknown")),
        ("/status/conditions", json!([ready, suspected])),
        ("/status/allocatable/pods", json!("0")),
    ] {
        let nodes = [node(0), node(1).set(field, value.clone())];
        assert_eq!(after(&nodes, plain("web", &[4, 0])), [4, 0], "{value}");
    }
}

#[test]
fn a_pod_stays_where_it_must_or_prefers_to_be() {
    let first = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["n0"]}]});
    let preferred = json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": first}]});
    for spec in [
        json!({"nodeSelector": {"kubernetes.io/hostname": "n0"}}),
        json!({"affinity": {"nodeAffinity": preferred}}),
    ] {
        assert_eq!(
            after(&nodes(2), set("web", &[2, 0], &spec)),
            [2, 0],
            "{spec}"
        );
    }
}

#[test]
fn a_pod_stays_if_its_successor_cannot_run_beside_it() {
    let mut nodes = nodes(2);
    for node in &mut nodes {
        node["metadata"]["labels"]["zone"] = "a".into();
    }
    let alone = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "web"}}});
    let spec = json!({"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [alone]}}});
    let (fixed, mut pods) = (plain("db", &[4]), set("web", &[1], &spec));
    assert_eq!(rebalance(&nodes, &fixed, &mut pods), 0);
    nodes[1]["metadata"]["labels"]["zone"] = "b".into();
    assert_eq!(rebalance(&nodes, &fixed, &mut pods), 1);
}

proptest! {
    #[test]
    fn one_run_evens_out_every_set_and_further_runs_come_to_rest_with_even_nodes(
        sets in prop::collection::vec(prop::collection::vec(0..4_usize, 4), 1..4),
    ) {
        let named = sets.iter().enumerate();
        let mut pods: Vec<Pod> = named.flat_map(|(at, counts)| plain(&format!("s{at}"), counts)).collect();
        rebalance(&nodes(4), &[], &mut pods);
        for set in pods.chunk_by(|a, b| a.metadata.labels == b.metadata.labels) {
            let counts = counts(4, set);
            prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        }
        // No pod moves twice in one run, so the next may find one more move.
        prop_assert!((0..5).any(|_| rebalance(&nodes(4), &[], &mut pods) == 0));
        let counts = counts(4, &pods);
        prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
    }
}
