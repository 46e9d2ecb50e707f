//! The loop while many pods start.

use super::*;
use crate::limits::{WINDOW_PODS, WINDOW_SHARE_PODS, WINDOW_TIMEOUT};

fn running(names: &[&str]) -> Fixture {
    let mut controllers = pontoon_controllers::catalog::of_cluster("PEM".into());
    controllers.retain(|it| names.contains(&it.name()));
    assert_eq!(controllers.len(), names.len());
    Fixture::with(controllers)
}

fn workload(kind: &str, name: &str, replicas: usize) -> Value {
    let object = pontoon_fixtures::deployment(&format!("default/{name}"), replicas as i64);
    let object = object.set("/kind", kind).set("/metadata/generation", 1);
    let kind = pontoon_api::kinds::by_kind("apps/v1", kind).unwrap();
    kind.defaulted(object).unwrap()
}

#[tokio::test(start_paused = true)]
async fn deployments_beyond_the_window_start_later_and_a_service_without_pods_is_not_forgotten() {
    let fixture = running(&["deployment-controller", "endpoint-controller"]);
    let (began, fitting) = (Instant::now(), WINDOW_PODS / WINDOW_SHARE_PODS);
    for name in (0..=fitting).map(|at| format!("d{at}")) {
        fixture.put(workload("Deployment", &name, WINDOW_SHARE_PODS));
    }
    let sets = |view: &View| view.count("replicasets.apps", None);
    // Paused time passes only when the loop has nothing left to do.
    tokio::time::sleep(WINDOW_TIMEOUT / 8).await;
    assert_eq!(sets(&fixture.view()), fitting);
    let service = object("v1", "Service", "default/s");
    fixture.put(service.set("/spec/selector/app", "none"));
    fixture.until("a set", |view| sets(view) > fitting).await;
    assert!(began.elapsed() >= WINDOW_TIMEOUT);
    assert_eq!(fixture.view().count("endpoints", None), 0);
    fixture.has_count("endpoints", 1).await;
    fixture.finish().await;
}

#[tokio::test(start_paused = true)]
async fn pods_of_a_flood_are_stored_with_their_node_as_far_as_it_has_room() {
    let fixture = running(&["replicaset-controller", "serviceaccount-controller"]);
    fixture.has_count("serviceaccounts", 1).await;
    let start = fixture.put(node("n", "310"));
    let bound = |view: &View| view.on_node("n").count();
    // Creating and binding the first set's pods makes the flood.
    for (name, replicas, placed) in [("a", 300, 300), ("b", 20, 310)] {
        fixture.put(workload("ReplicaSet", name, replicas));
        fixture.until(name, |view| bound(view) >= placed).await;
    }
    let waits = |pod: &&Arc<Object>| String::from_utf8_lossy(&pod.json).contains("Unschedulable");
    let ten_wait = |view: &View| view.list("pods", None).filter(waits).count() == 10;
    fixture.until("ten pods that wait", ten_wait).await;
    assert_eq!(bound(&fixture.view()), 310);
    let sets = fixture.history().changes_after(start, usize::MAX).unwrap();
    let created = sets
        .iter()
        .flat_map(|it| &it.changes)
        .filter(|it| it.before.is_none());
    assert!(created.filter(|it| it.object().meta.node.is_some()).count() >= 10);
    fixture.finish().await;
}
