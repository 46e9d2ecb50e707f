//! `cluster remove` for nodes.

use super::*;

fn pod(name: &str, owner: &str, kind: &str) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": "u", "controller": true});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
        "spec": {"nodeName": "a", "containers": [{"name": "c", "image": "c"}]},
        "status": {"phase": "Running"},
    })
}

async fn with_dead_node() -> Harness {
    let at = Harness::new().await;
    let silent = json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}});
    at.cluster.put(ready_node("a").with(silent));
    at.cluster.put(pod("web-1-x", "web-1", "ReplicaSet"));
    at.cluster.put(pod("logs-x", "logs", "DaemonSet"));
    at
}

#[tokio::test]
async fn a_dead_machine_goes_at_once_and_its_certificates_too() {
    let at = with_dead_node().await;
    assert_contains(
        &at.run("cluster remove b").await.failed(),
        "no machine \"b\"",
    );
    let done = at.run("cluster remove a").await.succeeded();
    assert_eq!(done.output, "node/a removed\n");
    assert_contains(&at.run("get node a").await.failed(), "not found");
    assert_contains(&at.run("get pod web-1-x").await.failed(), "not found");
    assert_contains(&at.run("cluster certificates list").await.fine(), "node/a");
}

#[tokio::test]
async fn a_pod_that_must_not_run_twice_needs_the_word_that_its_machine_is_off() {
    let recreate = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "my-app", "namespace": "default"},
        "spec": {"selector": {}, "template": {}, "strategy": {"type": "Recreate"}},
    });
    for (owner, kind) in [("db", "StatefulSet"), ("my-app-1", "ReplicaSet")] {
        let at = with_dead_node().await;
        at.cluster.put(recreate.clone());
        at.cluster.put(pod("only", owner, kind));
        let refused = at.run("cluster remove a --force").await.failed();
        assert_contains(&refused, "pod default/only runs twice");
        assert!(!refused.contains("web-1-x"), "{refused}");
        at.run("get node a").await.fine();
        at.run("cluster remove a --yes").await.succeeded();
    }
}

#[tokio::test]
async fn a_living_machine_with_the_only_copy_of_data_stays_as_it_is() {
    let at = Harness::new().await;
    at.cluster.put(ready_node("a"));
    let writes = json!({"spec": {
        "volumes": [{"name": "data", "hostPath": {"path": "/srv/data"}}],
        "containers": [{"name": "c", "image": "c", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
    }});
    at.cluster
        .put(pod("db-0", "db", "StatefulSet").with(writes));
    assert_contains(
        &at.run("cluster remove a --yes").await.failed(),
        "/srv/data",
    );
    assert!(
        !at.run("get node a")
            .await
            .fine()
            .contains("SchedulingDisabled")
    );
}

#[tokio::test]
async fn a_machine_whose_agent_alone_is_silent_keeps_its_pods() {
    let at = with_dead_node().await;
    at.cluster.put(ready_node("witness"));
    at.cluster.put(pod("db-0", "db", "StatefulSet"));
    assert_contains(
        &at.run("cluster remove a --yes").await.failed(),
        "its pods may run",
    );
    at.run("get pod db-0").await.fine();
    let suspected = json!({"status": {"conditions": [{"type": "Suspected", "status": "True"}]}});
    at.cluster.put(ready_node("a").with(suspected));
    at.run("cluster remove a --yes").await.succeeded();
}

#[tokio::test]
async fn a_token_that_would_replace_a_living_node_comes_with_a_warning() {
    let at = with_dead_node().await;
    at.cluster.put(ready_node("b"));
    for (name, warns) in [("a", false), ("b", true), ("new", false)] {
        let line = format!("cluster token create --role agent --node {name}");
        let said = at.run(&line).await.succeeded().errors;
        assert_eq!(said.contains("still answers"), warns, "{said}");
    }
}

#[tokio::test]
async fn the_last_node_keeps_its_pods() {
    let at = Harness::new().await;
    at.cluster.put(ready_node("a"));
    at.cluster.put(pod("web-1-x", "web-1", "ReplicaSet"));
    assert_contains(&at.run("cluster remove a").await.failed(), "no other node");
}
