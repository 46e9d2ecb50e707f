#![allow(clippy::unwrap_used)]

mod alerts;

use super::*;
use crate::{
    Query,
    finding::{Finding, Next},
    object::Object,
    snapshot::{Answer, Snapshot},
    tests::answers::{NOW, at, matching, resolve},
    wording::Unavailable,
};
use pontoon_fixtures::{Edit as _, pvc_volume};
use pontoon_replication::internal::REPLICAS;
use serde_json::{Value, json};

/// The finding for a PVC. Node `a` is down, and `b` lacks a module. A null volume is forbidden.
fn judge(claim: &Value, volume: &Value) -> Finding {
    judge_first(&[claim, volume])
}

fn judge_first(objects: &[&Value]) -> Finding {
    let [a, mut b] = [("a", "Unknown"), ("b", "True")].map(|(name, status)| {
        let status = json!({"conditions": [{"type": "Ready", "status": status}]});
        json!({"kind": "Node", "metadata": {"name": name}, "status": status})
    });
    b["metadata"]["annotations"][NO_REPLICAS] = json!("no nbd");
    let first = Object::from(objects[0]);
    let all = Vec::from_iter(objects.iter().copied().chain([&a, &b]));
    answer(&all, |known| known.diagnose(&first, at(0)))
}

/// Answers the queries of `ask` from the objects. Anything else is forbidden.
fn answer<T>(objects: &[&Value], ask: impl Fn(&Snapshot) -> Result<T, Vec<Query>>) -> T {
    resolve(Snapshot::default(), ask, |query| {
        let found = matching(objects.iter().copied(), query);
        match found.is_empty() {
            true => Answer::Unavailable(Unavailable::Forbidden),
            false => Answer::Objects(found),
        }
    })
}

fn claim() -> Value {
    json!({
        "kind": "PersistentVolumeClaim", "metadata": {"name": "data", "namespace": "shop"},
        "spec": {"volumeName": "v"}, "status": {"phase": "Bound"},
    })
}

/// With the summary of its volume.
fn claim_of(volume: &Value) -> Value {
    claim().set(
        "/metadata/annotations",
        volume["metadata"]["annotations"].clone(),
    )
}

/// Its affinity names the dead node, as that of a local volume would.
fn volume(age: i64, changes: &Value) -> Value {
    let mut summary = json!({
        "copies": 2, "primary": "b", "degradedSince": NOW - age,
        "replicas": {"a": {}, "b": {"isCurrent": true}},
    });
    summary
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    let term =
        json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]});
    json!({
        "kind": "PersistentVolume",
        "metadata": {"name": "v", "labels": {(local::NODE): "b"}, "annotations": {SUMMARY: summary.to_string()}},
        "spec": {
            "csi": {"driver": local::DRIVER, "volumeHandle": "v", "volumeAttributes": {REPLICAS: "2"}},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
        },
    })
}

#[test]
fn a_failover_is_a_notice_and_a_lasting_fault_is_not() {
    use Level::{AtRisk, Failing, Notice};
    let ok = json!({"isCurrent": true});
    let waits = |wait: Value| json!({"primary": null, "wait": wait});
    let on_dead_node = |b: &Value| json!({"primary": "a", "replicas": {"a": ok, "b": b}});
    let resyncs = json!({"replicas": {"a": {"resync": 5}, "b": ok}});
    let lease = waits(json!({"Lease": "a"}));
    let older = waits(json!({"OlderDisk": ["b"]}));
    let reports = waits(json!({"Reports": ["a"]}));
    let unfit = waits(json!({"Unfit": ["b"]}));
    let unverified = |nodes: &[&str]| waits(json!({"Verification": nodes}));
    let differs = json!({"scrub": {"ended": 1, "mismatchedBytes": 4096}});
    let unreadable = json!({"copies": "unreadable"});
    for (age, changes, level, code) in [
        (600, json!({}), Notice, "ReplicasMissing"),
        (1000, json!({}), AtRisk, "ReplicasMissing"),
        (1000, resyncs, Notice, "ReplicasMissing"),
        (5, on_dead_node(&ok), Notice, "PrimaryNodeDown"),
        (5, on_dead_node(&json!({})), Failing, "LastReplicaDown"),
        (5, lease, Notice, "AwaitsFormerPrimary"),
        (5, older, Failing, "ReplicasOutdated"),
        (600, reports, Failing, "AwaitsReplicas"),
        (600, unfit, Failing, "ReplicasUnfit"),
        (600, waits(Value::Null), Failing, "NoPrimary"),
        (600, unverified(&["a", "b"]), Failing, "ReplicasUnverified"),
        (600, unverified(&["a"]), AtRisk, "ReplicasUnverified"),
        (5, differs, AtRisk, "ReplicasDiffer"),
        (5, unreadable, Failing, "ReplicationNotBegun"),
    ] {
        let found = judge(&claim(), &volume(age, &changes));
        assert_eq!(
            (found.level, found.state.code()),
            (Some(level), code),
            "{changes}"
        );
        let is_risky =
            |it: &Next| matches!(it, Next::Command(it) if it.to_string().contains("promote"));
        assert!(!found.next.iter().any(is_risky), "{found}");
    }
}

#[test]
fn a_volume_without_a_source_names_the_replica_to_force_and_shows_no_resync() {
    let evidence = |changes: Value| judge(&claim(), &volume(600, &changes)).evidence;
    let (current, candidate) = (json!({"isCurrent": true}), Evidence::force_candidate("b"));
    let lost = |b: Value| evidence(json!({"primary": "a", "replicas": {"a": current, "b": b}}));
    assert!(lost(json!({})).contains(&candidate));
    let said = lost(json!({"isInconsistent": true, "resync": 25}));
    assert!(said.contains(&Evidence::replica_inconsistent("b")));
    assert!(!said.contains(&candidate) && !said.contains(&Evidence::resync("b", 25)));
    let replicas = json!({"b": current, "c": {"isCurrent": true, "error": "its disk fails"}});
    assert!(
        evidence(json!({"primary": null, "wait": {"Unfit": ["c"]}, "replicas": replicas}))
            .contains(&candidate)
    );
}

#[test]
fn the_summary_of_a_pvc_counts_only_without_its_volume() {
    let claim = claim_of(&volume(600, &json!({"primary": null})));
    assert_eq!(judge(&claim, &Value::Null).state, State::NoPrimary);
    assert!(!judge(&claim, &volume(5, &json!({}))).is_fault());
}

#[test]
fn a_pvc_without_capable_nodes_gives_their_reasons() {
    let mut claim = claim();
    claim["spec"] = json!({"storageClassName": CLASS});
    claim["status"]["phase"] = json!("Pending");
    let found = judge(&claim, &Value::Null);
    assert_eq!(found.state.code(), "TooFewReplicaNodes");
    assert!(
        found
            .evidence
            .contains(&Evidence::node_keeps_no_replicas("b", "no nbd"))
    );
}

#[test]
fn a_refused_conversion_leaves_a_local_volume() {
    let refused = json!({"primary": null, "replicas": {}, "refusal": "no"});
    let mut volume = volume(600, &refused);
    let claim = claim_of(&volume);
    volume["spec"]["csi"]["volumeAttributes"] = json!({});
    assert_eq!(judge(&claim, &volume).state.code(), "DataNodeDown");
    let found = judge(&claim, &Value::Null);
    assert!(found.state == State::ConversionRefused && !found.is_fault());
}

#[test]
fn a_workload_and_its_pod_name_the_wait_of_their_volume() {
    let metadata = json!({"name": "db", "namespace": "shop", "labels": {"app": "db"}});
    let set = json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata,
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "db"}}}, "status": {"replicas": 1},
    });
    for (age, node, phase, level) in [
        (5, "", "Pending", Level::Notice),
        (5, "b", "Pending", Level::Notice),
        (600, "", "Pending", Level::Failing),
        (600, "a", "Running", Level::Failing),
    ] {
        let waits = json!({"primary": null, "wait": {"Reports": ["a"]}});
        let volume = volume(age, &waits);
        let claim = claim_of(&volume);
        let source = json!({"name": "d", "persistentVolumeClaim": {"claimName": "data"}});
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {"phase": phase},
            "spec": {"nodeName": node, "containers": [{"name": "db"}], "volumes": [source]},
        });
        for (first, second) in [(&pod, &set), (&set, &pod)] {
            let found = judge_first(&[first, second, &claim, &volume]);
            assert_eq!(found.level, Some(level), "{found}");
            assert!(
                format!("{:?}", found.evidence).contains("AwaitsReplicas"),
                "{found}"
            );
        }
    }
}

#[test]
fn a_new_pod_may_wait_a_moment_for_the_mount_of_a_replicated_volume_only() {
    let volumes = ["data", "local"].map(pvc_volume);
    let mut local = claim();
    local["metadata"]["name"] = json!("local");
    local["spec"]["volumeName"] = json!("other");
    for (age, name, level) in [
        (10, "data", Level::Notice),
        (600, "data", Level::Failing),
        (10, "local", Level::Failing),
    ] {
        let time = at(-age).to_string();
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "status": {"phase": "Pending"},
            "metadata": {"name": "db", "namespace": "shop", "creationTimestamp": time},
            "spec": {"nodeName": "b", "containers": [{"name": "db"}], "volumes": volumes},
        });
        let message = format!("MountVolume.SetUp failed for volume {name:?} : not yet");
        let event = json!({
            "apiVersion": "v1", "kind": "Event", "metadata": {"namespace": "shop"},
            "type": "Warning", "reason": "FailedMount", "message": message, "lastTimestamp": time,
            "involvedObject": {"kind": "Pod", "namespace": "shop", "name": "db"},
        });
        let found = judge_first(&[&pod, &event, &claim(), &local, &volume(5, &json!({}))]);
        assert!(matches!(found.state, State::MountFailed { .. }), "{found}");
        assert_eq!(found.level, Some(level), "{found}");
    }
}
