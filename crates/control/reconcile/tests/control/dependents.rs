use crate::cluster::{Cluster, Rule, deployment, is_ready, nothing, rolling};
use pontoon_api::deletion;
use pontoon_fixtures::{Edit as _, object, pod, service};
use pontoon_state::{Key, Replica as _, View};
use serde_json::{Value, json};

#[tokio::test]
async fn pods_are_adopted_and_released_by_their_labels() {
    let cluster = Cluster::start(nothing());
    let stray = cluster.create(pod("default/stray").set("/metadata/labels/app", "x"));
    cluster.create(pontoon_fixtures::deployment("default/x", 2).set("/kind", "ReplicaSet"));
    let has = |view: &View, count: usize, is_owned: bool| {
        let stray = view.get(&stray);
        view.count("pods", Some("default")) == count
            && stray.is_some_and(|pod| pod.controller().is_some() == is_owned)
    };
    cluster
        .until("one adopted, one made", |view| has(view, 2, true))
        .await;
    cluster.change(&stray, |pod| pod["metadata"]["labels"]["app"] = json!("y"));
    cluster
        .until("released and replaced", |view| has(view, 3, false))
        .await;
    cluster.finish().await;
}

#[tokio::test]
async fn endpoints_follow_the_pods_and_go_with_their_service() {
    let cluster = Cluster::start(nothing());
    let spec = json!({"clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"], "ports": [{"name": "h", "port": 80, "targetPort": "http"}]});
    let service = cluster.create(service("default/web").with(json!({"spec": spec})));
    let slices = |view: &View| -> Vec<Value> {
        view.list("endpointslices.discovery.k8s.io", Some("default"))
            .map(|slice| slice.value().unwrap())
            .collect()
    };
    cluster
        .until("an empty slice", |view| slices(view).len() == 1)
        .await;
    let key = cluster.create(deployment(3, rolling(1, 0)));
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
    let all = slices(&cluster.view());
    let named = all.iter().find(|slice| ready(slice) == 3).unwrap();
    assert_eq!(
        named["ports"],
        json!([{"name": "h", "port": 80, "protocol": "TCP"}])
    );
    cluster.scale(&key, 0);
    cluster
        .until("none", |view| {
            slices(view).iter().all(|slice| ready(slice) == 0)
        })
        .await;
    cluster.delete(&service, deletion::Propagation::Background);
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
        let cluster = Cluster::start(rule);
        let key = cluster.create(deployment(2, rolling(1, 0)));
        cluster.rolled_out("v1", 2).await;
        cluster.delete(&key, propagation);
        cluster.is_gone(&key).await;
        if propagation == deletion::Propagation::Orphan {
            cluster.settled().await;
            let view = cluster.view();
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
    let cluster = Cluster::start(nothing());
    let namespace = cluster.create(object("v1", "Namespace", "other"));
    let mut other = deployment(2, rolling(1, 0));
    other["metadata"]["namespace"] = json!("other");
    cluster.create(other);
    cluster.create(deployment(1, rolling(1, 0)));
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
    cluster.delete(&namespace, deletion::Propagation::Background);
    cluster.is_gone(&namespace).await;
    let view = cluster.view();
    assert_eq!(view.resources_in("other").len(), 0);
    assert_eq!(view.count("pods", Some("default")), 1);
    cluster.finish().await;
}

#[tokio::test]
async fn a_pod_whose_owner_was_made_again_under_its_name_is_collected() {
    let cluster = Cluster::start(nothing());
    let owner = cluster.create(object("v1", "ConfigMap", "default/owner"));
    let uid = cluster.view().get(&owner).unwrap().meta.uid.to_string();
    let dependent = |name: &str, version: &str, kind: &str, uid: &str| {
        let owner = json!({"apiVersion": version, "kind": kind, "name": "owner", "uid": uid});
        let map = object("v1", "ConfigMap", &format!("default/{name}"));
        cluster.create(map.set("/metadata/ownerReferences", [owner]))
    };
    let kept = dependent("kept", "v1", "ConfigMap", &uid);
    let stale = dependent("stale", "v1", "ConfigMap", "another-uid");
    cluster.is_gone(&stale).await;
    let unknown = dependent("unknown", "example.com/v1", "Widget", "u");
    cluster.settled().await;
    let view = cluster.view();
    assert!(view.get(&kept).is_some() && view.get(&unknown).is_some());
    cluster.finish().await;
}
