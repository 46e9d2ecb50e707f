//! `rebalance` and the spares of `drain`, with the test in the place of the controllers.

use crate::harness::{Harness, assert_contains};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

const MOVE: &str = "POD             FROM   TO\ndefault/web-1   n0     n1\n\n";

fn owned(kind: &str, name: &str, owner: Value) -> Value {
    let version = if kind == "Pod" { "v1" } else { "apps/v1" };
    let metadata = json!({"name": name, "namespace": "default", "labels": {"app": "web"}, "ownerReferences": owner});
    json!({"apiVersion": version, "kind": kind, "metadata": metadata})
}

fn owner(kind: &str, name: &str) -> Value {
    json!([{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": format!("uid-{name}"), "controller": true}])
}

/// Two nodes, and a Deployment with both its pods on the first. Each change sets a field in
/// the objects of a kind.
async fn uneven(changes: &[(&str, &str, Value)]) -> Harness {
    let at = Harness::new().await;
    let put = |mut object: Value| {
        for (kind, pointer, value) in changes {
            if object["kind"] == *kind {
                object = object.set(pointer, value.clone());
            }
        }
        at.cluster.put(object);
    };
    let spec = json!({"containers": [{"name": "web", "image": "web"}]});
    for (kind, name, owner) in [
        ("Deployment", "web", json!([])),
        ("ReplicaSet", "set", owner("Deployment", "web")),
    ] {
        let mut workload = owned(kind, name, owner);
        let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": spec});
        workload["spec"] = json!({"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template});
        workload["status"] = json!({"replicas": 2, "availableReplicas": 2, "updatedReplicas": 2});
        put(workload);
    }
    for number in 0..2 {
        let name = format!("n{number}");
        let labels = json!({"kubernetes.io/hostname": name});
        put(pontoon_fixtures::node(&name).set("/metadata/labels", labels));
        let mut pod = owned("Pod", &format!("web-{number}"), owner("ReplicaSet", "set"));
        pod["spec"] = spec.clone();
        pod["spec"]["nodeName"] = "n0".into();
        pod["status"] = json!({"phase": "Running"});
        put(pod);
    }
    at
}

/// For the two pods, which are healthy.
fn budget(spec: Value, allowed: i32) -> Value {
    json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": spec.set("/selector/matchLabels/app", "web"),
        "status": {"disruptionsAllowed": allowed, "currentHealthy": 2, "desiredHealthy": 2 - allowed, "expectedPods": 2},
    })
}

fn ready_pods() -> (&'static str, &'static str, Value) {
    let conditions = json!([{"type": "Ready", "status": "True"}]);
    ("Pod", "/status/conditions", conditions)
}

async fn successors(at: &Harness) -> Vec<Value> {
    let listed = at.run("get pods -l pontoon/successor -o json").await.output;
    let mut list: Value = serde_json::from_str(&listed).unwrap();
    serde_json::from_value(list["items"].take()).unwrap()
}

#[tokio::test]
async fn in_a_dry_run_the_moves_are_shown_and_nothing_is_written() {
    let at = uneven(&[]).await;
    let before = at.cluster.revision();
    assert_eq!(
        at.run("rebalance --dry-run").await.fine(),
        format!("{MOVE}Nothing was changed (dry run).\n")
    );
    assert_eq!(at.cluster.revision(), before);
}

#[tokio::test]
async fn pods_that_must_not_move_are_counted_with_the_reason() {
    let volume = |source: &str, value| json!([{"name": "v", source: value}]);
    let unsafe_to_evict = json!({"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"});
    let no_surge = json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}});
    let pods = |pointer, value| ("Pod", pointer, value);
    let owned_by = |owner| pods("/metadata/ownerReferences", owner);
    let mounts = |source, value| pods("/spec/volumes", volume(source, value));
    let strategy = |strategy| ("Deployment", "/spec/strategy", strategy);
    let marked = pods("/metadata/annotations", unsafe_to_evict);
    let claimed = mounts("persistentVolumeClaim", json!({"claimName": "c"}));
    let on_host = mounts("hostPath", json!({"path": "/srv"}));
    let unavailable = ("ReplicaSet", "/status/availableReplicas", json!(1));
    let outdated = ("Deployment", "/status/updatedReplicas", json!(1));
    let recreated = strategy(json!({"type": "Recreate"}));
    for ((kind, pointer, value), reason) in [
        (owned_by(json!([])), "not of a Deployment"),
        (owned_by(owner("StatefulSet", "db")), "not of a Deployment"),
        (marked, "marked as not safe"),
        (claimed, "with a PVC"),
        (on_host, "with a hostPath"),
        (mounts("emptyDir", json!({})), "with an emptyDir"),
        (unavailable, "of a workload that rolls out"),
        (outdated, "of a workload that rolls out"),
        (recreated, "of a Deployment that allows no"),
        (strategy(no_surge), "of a Deployment that allows no"),
    ] {
        let at = uneven(&[(kind, pointer, value)]).await;
        let told = at.run("rebalance --timeout 1s").await.fine();
        assert!(
            told.starts_with(&format!("PODS   CANNOT MOVE\n2      {reason}")),
            "{told}"
        );
        assert!(
            told.ends_with("No move would even out the load.\n"),
            "{told}"
        );
    }
}

#[tokio::test]
async fn a_budget_holds_a_move_unless_the_new_pod_keeps_it() {
    let at = uneven(&[]).await;
    for (member, number, moves) in [("maxUnavailable", 0, false), ("minAvailable", 2, true)] {
        at.cluster.put(budget(json!({member: number}), 0));
        assert_eq!(
            at.run("rebalance --dry-run").await.fine().starts_with(MOVE),
            moves
        );
    }
}

#[tokio::test]
async fn a_move_makes_a_successor_for_the_node_and_waits_until_it_has_the_place() {
    let at = uneven(&[]).await;
    let controller = async {
        let mut pod = loop {
            if let Some(pod) = successors(&at).await.pop() {
                break pod;
            }
        };
        assert_eq!(pod["metadata"]["ownerReferences"][0]["uid"], "uid-web-1");
        let required = &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        assert_eq!(
            required["nodeSelectorTerms"][0]["matchFields"][0]["values"],
            json!(["n1"])
        );
        pod["metadata"]["labels"] = json!({"app": "web"});
        at.cluster.put(pod.clone());
        pod["metadata"]["name"].as_str().unwrap().to_owned()
    };
    let moving = async { at.run("rebalance").await.fine() };
    let (told, name) = tokio::join!(moving, controller);
    assert_eq!(
        told,
        format!("{MOVE}pod default/web-1 moved to n1 as {name}\n")
    );
}

#[tokio::test]
async fn a_successor_that_is_not_ready_in_time_is_taken_back() {
    let at = uneven(&[]).await;
    let told = at.run("rebalance --timeout 1ms").await.failed();
    assert_contains(&told, "was not ready in time, and was deleted");
    assert_contains(&told, "0 of 1 moves were made");
    assert!(successors(&at).await.is_empty());
}

#[tokio::test]
async fn a_drain_keeps_a_pod_only_if_its_spare_has_a_node_and_does_not_start() {
    for (strategy, flag, has_room) in [
        ("RollingUpdate", "", Some(true)),
        ("RollingUpdate", "", Some(false)),
        ("RollingUpdate", " --no-spares", None),
        ("Recreate", "", None),
    ] {
        let strategy = ("Deployment", "/spec/strategy/type", json!(strategy));
        let at = uneven(&[ready_pods(), strategy]).await;
        // No agent ends an evicted pod, so each drain times out.
        let line = format!("drain n0 --timeout 1ms{flag}");
        if let Some(has_room) = has_room {
            at.run(&line).await.failed();
            let spares = successors(&at).await;
            assert_eq!(spares.len(), 2);
            for mut spare in spares {
                if has_room {
                    spare["spec"]["nodeName"] = "n1".into();
                } else {
                    spare["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "full"}]);
                }
                at.cluster.put(spare);
            }
        }
        let told = at.run(&line).await.failed();
        let (stays, is_full) = (has_room == Some(true), has_room == Some(false));
        assert_eq!(told.contains("goes without a spare"), is_full, "{told}");
        assert_eq!(told.contains("was not placed (full)"), is_full, "{told}");
        assert_eq!(told.contains("has not taken over yet"), stays, "{told}");
        assert_eq!(told.contains("replacements are not ready"), stays, "{told}");
        let pod = at.run("get pod web-0 -o json").await.fine();
        assert_eq!(pod.contains("deletionTimestamp"), !stays, "{told}");
    }
}

#[tokio::test]
async fn the_preview_of_a_drain_names_budgets_and_pods_without_room() {
    for (cpu, allowed, expected) in [("1", 2, 0), ("3", 1, 1)] {
        let pointer = "/spec/containers/0/resources/requests/cpu";
        let at = uneven(&[ready_pods(), ("Pod", pointer, json!(cpu))]).await;
        at.cluster
            .put(budget(json!({"maxUnavailable": allowed}), allowed));
        let before = at.cluster.revision();
        let cluster = at.embedded();
        let words = ["drain", "n0"].map(str::to_owned);
        let preview = Box::pin(crate::internal::preview(&cluster, &words, Vec::new()));
        let told = preview.await.unwrap().warnings;
        assert_eq!(told.lines().count(), 2 * expected, "{told}");
        for text in ["default/web allows 1 of 2", "would fit on no other node"] {
            assert_eq!(told.matches(text).count(), expected, "{told}");
        }
        assert_eq!(at.cluster.revision(), before);
    }
}

#[tokio::test]
async fn a_drain_fails_and_evicts_nothing_while_images_are_missing() {
    let features = ("Node", "/status/declaredFeatures", json!(["ImagePrefetch"]));
    let at = uneven(&[ready_pods(), features]).await;
    for (flag, stays) in [("", true), (" --no-prefetch", false)] {
        // No agent pulls an image or ends a pod, so each drain times out.
        let line = format!("drain n0 --no-spares --timeout 1ms{flag}");
        let told = at.run(&line).await.failed();
        assert_eq!(told.contains("images of its replacement"), stays, "{told}");
        assert_eq!(told.contains("--no-prefetch evicts"), stays, "{told}");
        let pod = at.run("get pod web-0 -o json").await.fine();
        assert_eq!(pod.contains("deletionTimestamp"), !stays, "{told}");
    }
}
