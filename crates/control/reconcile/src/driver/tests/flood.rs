//! The loop while many pods start.

use super::*;
use crate::limits::{WINDOW_PODS, WINDOW_SHARE_PODS, WINDOW_TIMEOUT};

async fn running(names: &[&str]) -> Fixture {
    let mut controllers = pontoon_controllers::catalog::of_cluster("PEM".into());
    controllers.retain(|it| names.contains(&it.name()));
    assert_eq!(controllers.len(), names.len());
    Fixture::with(controllers).await
}

fn workload(kind: &str, name: &str, replicas: usize) -> Value {
    let labels = json!({"app": name});
    let object = json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"generation": 1}, "spec": {
        "replicas": replicas, "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod()["spec"]},
    }});
    let kind = pontoon_api::kinds::by_kind("apps/v1", kind).unwrap();
    kind.defaulted(object).unwrap()
}

#[tokio::test(start_paused = true)]
async fn deployments_beyond_the_window_start_later_and_a_service_without_pods_is_not_forgotten() {
    let fixture = running(&["deployment-controller", "endpoint-controller"]).await;
    let (began, fitting) = (Instant::now(), WINDOW_PODS / WINDOW_SHARE_PODS);
    for name in (0..=fitting).map(|at| format!("d{at}")) {
        let deployment = workload("Deployment", &name, WINDOW_SHARE_PODS);
        fixture
            .put("deployments.apps", "default", &name, deployment)
            .await;
    }
    let sets = |view: &View| view.count("replicasets.apps", None);
    // Paused time passes only when the loop has nothing left to do.
    tokio::time::sleep(WINDOW_TIMEOUT / 8).await;
    assert_eq!(sets(&fixture.replica.view()), fitting);
    let service =
        json!({"apiVersion": "v1", "kind": "Service", "spec": {"selector": {"app": "none"}}});
    fixture.put("services", "default", "s", service).await;
    fixture.until(|view| sets(view) > fitting).await;
    assert!(began.elapsed() >= WINDOW_TIMEOUT);
    assert_eq!(fixture.replica.view().count("endpoints", None), 0);
    fixture
        .until(|view| view.count("endpoints", None) == 1)
        .await;
    fixture.finish().await;
}

#[tokio::test(start_paused = true)]
async fn pods_of_a_flood_are_stored_with_their_node_as_far_as_it_has_room() {
    let fixture = running(&["replicaset-controller", "serviceaccount-controller"]).await;
    fixture
        .until(|view| view.count("serviceaccounts", None) > 0)
        .await;
    let start = fixture.put("nodes", "", "n", node("n", "310")).await;
    let bound = |view: &View| view.on_node("n").count();
    // Creating and binding the first set's pods makes the flood.
    for (name, replicas, placed) in [("a", 300, 300), ("b", 20, 310)] {
        let set = workload("ReplicaSet", name, replicas);
        fixture.put("replicasets.apps", "default", name, set).await;
        fixture.until(|view| bound(view) >= placed).await;
    }
    let waits = |pod: &&Arc<Object>| String::from_utf8_lossy(&pod.json).contains("Unschedulable");
    fixture
        .until(|view| view.list("pods", None).filter(waits).count() == 10)
        .await;
    assert_eq!(bound(&fixture.replica.view()), 310);
    let sets = fixture
        .replica
        .history()
        .changes_after(start, usize::MAX)
        .unwrap();
    let created = sets
        .iter()
        .flat_map(|it| &it.changes)
        .filter(|it| it.before.is_none());
    assert!(created.filter(|it| it.object().meta.node.is_some()).count() >= 10);
    fixture.finish().await;
}
