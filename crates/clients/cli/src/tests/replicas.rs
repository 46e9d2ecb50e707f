//! Replicated volumes, with the test in the place of the leader.

use crate::harness::{Captured, Harness, assert_contains};
use pontoon_api::volume::local;
use pontoon_fixtures::{Edit as _, pvc_volume};
use pontoon_replication::internal::{
    FORCE_PRIMARY, NODE_REPLICATES, REPLICATE, SUMMARY, SWITCH_TO,
};
use serde_json::{Value, json};

fn volume(name: &str, annotations: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": {"name": name, "labels": {(local::NODE): "a"}, "annotations": annotations},
        "spec": {
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
            "csi": {"driver": local::DRIVER, "volumeHandle": name},
            "claimRef": {"namespace": "default", "name": name, "uid": format!("uid-{name}")},
        },
        "status": {"phase": "Bound"},
    })
}

fn reported(directory: &str) -> Value {
    let annotations = json!({(local::DIRECTORY): directory, (local::BYTES): "1073741824"});
    volume("data", &annotations)
}

fn image() -> Value {
    reported("/volumes/data/mount/data")
}

fn directory() -> Value {
    reported("/volumes/data/data")
}

fn answered(summary: &Value) -> Value {
    volume(
        "data",
        &json!({REPLICATE: "2", SUMMARY: summary.to_string()}),
    )
}

fn in_use() -> Value {
    answered(&json!({"copies": 2, "replicas": {"a": {"isCurrent": true, "error": "in use"}}}))
}

fn replicated(primary: &str, resync: Option<u8>, refusal: Option<&str>) -> Value {
    let summary = json!({
        "copies": 2, "primary": primary, "refusal": refusal,
        "replicas": {"a": {"isCurrent": true}, "b": {"isCurrent": resync.is_none(), "resync": resync}},
    });
    answered(&summary)
}

/// Two nodes, and the PVC `data` with a pod on the first.
async fn cluster(volume: Value) -> Harness {
    let at = Harness::new().await;
    for name in ["a", "b"] {
        let labelled = json!({"metadata": {"labels": {NODE_REPLICATES: "true"}}});
        at.cluster.put(super::ready_node(name).with(labelled));
    }
    at.cluster.put(volume);
    at.cluster.put(claim(&json!({})));
    at.cluster.put(pod("db-0"));
    at
}

fn claim(annotations: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default", "annotations": annotations},
        "spec": {
            "volumeName": "data", "accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem",
            "resources": {"requests": {"storage": "1Gi"}},
        },
        "status": {"phase": "Bound"},
    })
}

fn pod(name: &str) -> Value {
    let volumes = ["data", "logs"].map(pvc_volume);
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "u", "controller": true});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
        "spec": {
            "nodeName": "a", "terminationGracePeriodSeconds": 0, "volumes": volumes,
            "containers": [{"name": "db", "image": "db"}],
        },
        "status": {"phase": "Running"},
    })
}

/// Runs a line. At each awaited note, checks a part of the cluster and stores the next volume.
async fn play(at: &Harness, line: &str, steps: &[(&str, &str, Value)]) -> (u8, String) {
    let said = Captured::new();
    let leader = async {
        for (note, stored, next) in steps {
            said.until(note).await;
            let all = at.run("get pv,pvc,pods -o yaml").await.output;
            assert!(all.contains(*stored), "{all}");
            at.cluster.put(next.clone());
        }
        std::future::pending::<u8>().await
    };
    let code = tokio::select! {
        code = Box::pin(at.start(line, "", said.clone(), said.clone())) => code,
        code = Box::pin(leader) => code,
    };
    let said = said.text();
    assert!(steps.iter().all(|it| said.contains(it.0)), "{said}");
    (code, said)
}

#[tokio::test]
async fn a_refused_or_unconfirmed_request_writes_nothing() {
    let at = cluster(image()).await;
    let behind = || replicated("a", Some(40), None);
    for (object, line, error) in [
        (behind(), "move data --to b --yes", "no current replica"),
        (behind(), "force-promote data --node b", "lost for good"),
        (
            volume("data", &json!({})),
            "replicate data --yes",
            "plain directory",
        ),
        (image(), "replicate data --replicas 3 --yes", "need 3 nodes"),
        (image(), "replicate pvc/data", "db-0 restarts"),
        (
            volume("logs", &json!({})),
            "replicate data --yes",
            "local PVCs logs",
        ),
    ] {
        at.cluster.put(object);
        let before = at.cluster.revision();
        let said = at.run(&format!("volume {line}")).await.failed();
        assert_contains(&said, error);
        assert_eq!(at.cluster.revision(), before);
    }
}

#[tokio::test]
async fn a_conversion_evicts_the_pod_and_waits_for_the_resync() {
    let at = cluster(image()).await;
    let steps = [
        ("its conversion", "db-0", in_use()),
        ("db-0 evicted", REPLICATE, replicated("a", Some(40), None)),
        ("b resync 40%", REPLICATE, replicated("a", None, None)),
    ];
    let (code, said) = play(&at, "volume replicate data --yes", &steps).await;
    assert!(code == 0 && said.contains("replicated on a, b"), "{said}");
}

#[tokio::test]
async fn only_the_refusal_of_this_request_ends_it() {
    let at = cluster(replicated("a", None, Some("earlier"))).await;
    let steps = [(
        "its new primary",
        FORCE_PRIMARY,
        replicated("a", None, Some("it lives")),
    )];
    let (code, said) = play(&at, "volume force-promote data --node b --yes", &steps).await;
    assert!(code == 1 && said.contains("it lives"), "{said}");
    let steps = [("its new primary", SWITCH_TO, replicated("b", None, None))];
    assert_eq!(
        play(&at, "volume move data --to b --yes", &steps).await.0,
        0
    );
    assert!(at.run("get pods").await.output.contains("db-0"));
}

#[tokio::test]
async fn a_drain_evicts_only_with_a_current_replica_elsewhere() {
    let at = cluster(replicated("a", Some(40), None)).await;
    let steps = [
        ("a current replica", "db-0", replicated("a", None, None)),
        ("its switchover", REPLICATE, replicated("b", None, None)),
    ];
    let (code, said) = play(&at, "drain a --no-spares --no-prefetch", &steps).await;
    assert!(code == 0 && !said.contains("Warning"), "{said}");
}

#[tokio::test]
async fn a_table_has_replicas_only_if_a_row_has() {
    let at = cluster(image()).await;
    assert!(!at.run("get pv").await.fine().contains("REPLICAS"));
    at.cluster.put(replicated("a", Some(40), None));
    assert!(at.run("get pv").await.fine().contains("1/2 (40%)"));
    assert_contains(&at.run("describe pv data").await.fine(), "b resync 40%");
}

#[tokio::test]
async fn a_conversion_that_the_servers_refuse_is_withdrawn_and_evicts_nothing() {
    let at = cluster(image()).await;
    let refused = answered(&json!({"copies": 2, "replicas": {}, "refusal": "an old server"}));
    let steps = [("its conversion", REPLICATE, refused)];
    let (code, said) = play(&at, "volume replicate data --yes", &steps).await;
    assert!(code == 1 && said.contains("an old server"), "{said}");
    let all = at.run("get pv,pods -o yaml").await.output;
    assert!(all.contains("db-0") && !all.contains(REPLICATE), "{all}");
}

#[tokio::test]
async fn a_directory_gets_replicas_only_once_it_is_an_image() {
    for (report, is_image) in [(directory(), false), (image(), true)] {
        let at = cluster(directory()).await;
        let mut steps = vec![
            ("its next pod", "enforced-size: 1Gi", pod("db-1")),
            ("the report of its node", "1073741823", report),
        ];
        if is_image {
            steps.push(("its conversion", "db-1", in_use()));
            steps.push(("db-1 evicted", REPLICATE, replicated("a", None, None)));
        }
        let (code, said) = play(&at, "volume replicate data --size 1Gi --yes", &steps).await;
        let is_requested = at.run("get pv -o yaml").await.output.contains(REPLICATE);
        assert_eq!((code == 0, is_requested), (is_image, is_image), "{said}");
    }
}

#[tokio::test]
async fn a_size_below_the_request_is_refused() {
    let at = cluster(directory()).await;
    let (code, said) = play(&at, "volume replicate data --size 32Mi --yes", &[]).await;
    assert!(code != 0 && said.contains("--size 1Gi or more"), "{said}");
}

#[tokio::test]
async fn a_directory_that_has_got_its_size_needs_no_further_restart() {
    let at = cluster(directory()).await;
    at.cluster
        .put(claim(&json!({"pontoon/enforced-size": "1Gi"})));
    let steps = [
        ("the report of its node", "1073741823", image()),
        ("its conversion", "db-0", in_use()),
        ("db-0 evicted", REPLICATE, replicated("a", None, None)),
    ];
    let (code, said) = play(&at, "volume replicate data --yes", &steps).await;
    assert_eq!(code, 0, "{said}");
}
