use crate::cluster::{Cluster, Rule, deployment, is_ready, nothing, rolled_out, rolling};
use pontoon_api::deletion;
use pontoon_state::{Key, Object, Replica as _, View};
use serde_json::{Value, json};
use std::sync::Arc;

#[tokio::test]
async fn pods_are_adopted_and_released_by_their_labels() {
    let cluster = Cluster::start(nothing()).await;
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "stray", "namespace": "default", "labels": {"app": "x"}},
        "spec": {"containers": [{"name": "c", "image": "v1"}]},
    });
    let stray = cluster.create(pod).await;
    let set = json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "x", "namespace": "default"},
        "spec": {
            "replicas": 2, "selector": {"matchLabels": {"app": "x"}},
            "template": {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": [{"name": "c", "image": "v1"}]}},
        },
    });
    cluster.create(set).await;
    cluster
        .until("one adopted, one made", |view| {
            view.count("pods", Some("default")) == 2
                && view
                    .get(&stray)
                    .is_some_and(|pod| pod.controller().is_some())
        })
        .await;
    cluster
        .change(&stray, |pod| pod["metadata"]["labels"]["app"] = json!("y"))
        .await;
    cluster
        .until("released and replaced", |view| {
            view.count("pods", Some("default")) == 3
                && view
                    .get(&stray)
                    .is_some_and(|pod| pod.controller().is_none())
        })
        .await;
    cluster.finish().await;
}

#[tokio::test]
async fn endpoints_follow_the_pods_and_go_with_their_service() {
    let cluster = Cluster::start(nothing()).await;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"], "selector": {"app": "web"}, "ports": [{"name": "h", "port": 80, "targetPort": "http"}]},
    });
    let service = cluster.create(service).await;
    let slices = |view: &View| -> Vec<Value> {
        view.list("endpointslices.discovery.k8s.io", Some("default"))
            .map(|slice| slice.value().unwrap())
            .collect()
    };
    cluster
        .until("an empty slice", |view| slices(view).len() == 1)
        .await;
    let key = cluster
        .create(deployment(3, rolling(json!(1), json!(0))))
        .await;
    let ready = |slice: &Value| {
        slice["endpoints"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|endpoint| endpoint["conditions"]["ready"] == true)
            .count()
    };
    cluster
        .until("3 endpoints", |view| {
            slices(view).iter().map(ready).sum::<usize>() == 3
        })
        .await;
    let endpoints = Key::new("endpoints", "default", "web");
    cluster
        .until("3 addresses", |view| {
            view.get(&endpoints).is_some_and(|found| {
                found.value().unwrap()["subsets"][0]["addresses"]
                    .as_array()
                    .is_some_and(|list| list.len() == 3)
            })
        })
        .await;
    cluster.settled().await;
    let all = slices(&cluster.replica.view());
    let named = all.iter().find(|slice| ready(slice) == 3).unwrap();
    assert_eq!(
        named["ports"],
        json!([{"name": "h", "port": 80, "protocol": "TCP"}])
    );
    cluster
        .change(&key, |object| object["spec"]["replicas"] = json!(0))
        .await;
    cluster
        .until("none", |view| {
            slices(view).iter().all(|slice| ready(slice) == 0)
        })
        .await;
    cluster
        .delete(&service, deletion::Propagation::Background)
        .await;
    cluster
        .until("gone", |view| {
            slices(view).is_empty() && view.get(&endpoints).is_none()
        })
        .await;
    cluster.finish().await;
}

fn owned(view: &View) -> usize {
    view.count("pods", Some("default")) + view.count("replicasets.apps", Some("default"))
}

#[tokio::test]
async fn what_a_deployment_owned_goes_with_it_or_stays_as_asked() {
    for propagation in [
        deletion::Propagation::Background,
        deletion::Propagation::Foreground,
        deletion::Propagation::Orphan,
    ] {
        let foreground = propagation == deletion::Propagation::Foreground;
        let rule: Rule = Box::new(move |view| {
            let gone = view.count("deployments.apps", None) == 0
                && view.count("replicasets.apps", None) > 0;
            (foreground && gone && view.count("nodes", None) > 1)
                .then(|| "the owner went before its dependents".to_owned())
        });
        let cluster = Cluster::start(rule).await;
        let key = cluster
            .create(deployment(2, rolling(json!(1), json!(0))))
            .await;
        cluster
            .until("running", |view| rolled_out(view, "v1", 2))
            .await;
        cluster.delete(&key, propagation).await;
        cluster
            .until("the deployment gone", |view| view.get(&key).is_none())
            .await;
        if propagation == deletion::Propagation::Orphan {
            cluster.settled().await;
            let view = cluster.replica.view();
            assert_eq!(owned(&view), 3);
            assert!(
                view.list("replicasets.apps", None)
                    .all(|set| set.meta.owners.is_empty())
            );
        } else {
            cluster
                .until("everything gone", |view| owned(view) == 0)
                .await;
        }
        cluster.finish().await;
    }
}

#[tokio::test]
async fn a_namespace_takes_everything_in_it_and_nothing_else() {
    let cluster = Cluster::start(nothing()).await;
    let namespace = cluster
        .create(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}}))
        .await;
    let mut other = deployment(2, rolling(json!(1), json!(0)));
    other["metadata"]["namespace"] = json!("other");
    cluster.create(other).await;
    cluster
        .create(deployment(1, rolling(json!(1), json!(0))))
        .await;
    cluster
        .until("both run", |view| {
            let running = |namespace| {
                view.list("pods", Some(namespace))
                    .filter(|pod| is_ready(&pod.value().unwrap()))
                    .count()
            };
            running("other") == 2 && running("default") == 1
        })
        .await;
    cluster
        .until("its service account", |view| {
            view.get(&Key::new("serviceaccounts", "other", "default"))
                .is_some()
        })
        .await;
    cluster
        .delete(&namespace, deletion::Propagation::Background)
        .await;
    cluster
        .until("gone", |view| view.get(&namespace).is_none())
        .await;
    let view = cluster.replica.view();
    assert_eq!(view.resources_in("other").len(), 0);
    assert_eq!(view.count("pods", Some("default")), 1);
    cluster.finish().await;
}

#[tokio::test]
async fn a_pod_whose_owner_was_made_again_under_its_name_is_collected() {
    let cluster = Cluster::start(nothing()).await;
    let owner = cluster.create(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "owner", "namespace": "default"}})).await;
    let uid = cluster
        .replica
        .view()
        .get(&owner)
        .unwrap()
        .meta
        .uid
        .to_string();
    let dependent = |uid: &str, name: &str| {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": name, "namespace": "default", "ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}]},
        })
    };
    let kept = cluster.create(dependent(&uid, "kept")).await;
    let stale = cluster.create(dependent("another-uid", "stale")).await;
    cluster
        .until("the stale one gone", |view| view.get(&stale).is_none())
        .await;
    let unknown = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "unknown", "namespace": "default", "ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Widget", "name": "w", "uid": "u"}]},
    });
    let unknown = cluster.create(unknown).await;
    cluster.settled().await;
    let view = cluster.replica.view();
    let there = |key: &Key| view.get(key).map(|object: &Arc<Object>| object.key.clone());
    assert!(there(&kept).is_some() && there(&unknown).is_some());
    cluster.finish().await;
}
