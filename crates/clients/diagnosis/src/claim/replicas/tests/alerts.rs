//! Who is paged when node `a`, which has the primary, fails and stays down.

use super::{answer, at, claim_of, volume};
use crate::alerts::tracker::{AlertTracker, AlertUpdate};
use crate::finding::Level;
use crate::survey::Survey;
use pontoon_fixtures::owner;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

fn condition(kind: &str, status: &str, second: i64) -> Value {
    json!({"type": kind, "status": status, "lastTransitionTime": at(second).to_string()})
}

/// The old pod, and from the promotion on its successor, which needs five seconds.
fn pod(second: i64, promoted: i64) -> Value {
    let (node, created) = if second < promoted {
        ("a", -900)
    } else {
        ("b", promoted)
    };
    let status = match second < created + 5 {
        true => json!({"phase": "Pending"}),
        false => json!({"phase": "Running", "conditions": [condition("Ready", "True", created)]}),
    };
    let source = json!({"name": "d", "persistentVolumeClaim": {"claimName": "data"}});
    json!({
        "apiVersion": "v1", "kind": "Pod", "status": status,
        "metadata": {
            "name": format!("db-{node}"), "namespace": "shop", "labels": {"app": "db"},
            "ownerReferences": owner("ReplicaSet", "db"), "creationTimestamp": at(created).to_string(),
        },
        "spec": {"nodeName": node, "containers": [{"name": "db"}], "volumes": [source]},
    })
}

/// `third` is the replica on the healthy node `c` after the promotion.
fn survey(second: i64, promoted: i64, third: &Value) -> Survey {
    let [mut a, b, c] = ["a", "b", "c"].map(|name| {
        let status = json!({"conditions": [condition("Ready", "True", -900)]});
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status})
    });
    let ready = match second {
        ..40 => condition("Ready", "True", -900),
        _ => condition("Ready", "Unknown", 40),
    };
    a["status"]["conditions"] = json!([ready, condition("Suspected", "True", 0)]);
    let ok = json!({"isCurrent": true});
    let mut summary = json!({"copies": 3, "replicas": {"a": ok, "b": ok, "c": ok}});
    if second >= promoted {
        summary["replicas"] = json!({"a": {"error": "its node is not ready"}, "b": ok, "c": third});
    } else if second >= 10 {
        summary["primary"] = Value::Null;
        summary["wait"] = json!({"Lease": "a"});
    } else {
        summary["primary"] = json!("a");
    }
    let volume = volume(0, &summary);
    let claim = claim_of(&volume);
    let set = json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": "db", "namespace": "shop", "uid": "db"},
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "db"}}},
        "status": {"replicas": 1, "readyReplicas": i32::from(second >= promoted + 5)},
    });
    let pod = pod(second, promoted);
    answer(&[&a, &b, &c, &claim, &volume, &set, &pod], |known| {
        known.survey("", at(second))
    })
}

/// The names in the alerts of 20 minutes. Ten bad seconds raise one.
fn paged(third: &Value) -> Vec<String> {
    let (mut tracker, mut open, mut names) = (AlertTracker::default(), BTreeMap::new(), Vec::new());
    for second in (0..1200).step_by(5) {
        let survey = survey(second, 50, third);
        for (key, update) in tracker.observe(&survey, &open, Duration::from_secs(10), at(second)) {
            if let AlertUpdate::Firing { alert, .. } = update
                && open.insert(key.clone(), alert).is_none()
            {
                names.push(key.name);
            }
        }
    }
    names
}

#[test]
fn a_failover_pages_only_for_the_dead_node() {
    assert_eq!(paged(&json!({"isCurrent": true})), ["a"]);
    assert_eq!(paged(&json!({"resync": 5})), ["a"]);
}

#[test]
fn a_dead_node_does_not_hide_a_replica_that_fails_elsewhere() {
    assert_eq!(paged(&json!({"error": "its disk fails"})), ["a", "data"]);
}

#[test]
fn the_old_pod_and_its_workload_are_failing_only_after_a_minute() {
    for (second, level) in [
        (0, Level::Notice),
        (55, Level::Notice),
        (65, Level::Failing),
    ] {
        let survey = survey(second, 900, &Value::Null);
        for name in ["data", "db-a", "db"] {
            let found = survey.findings().find(|it| it.subject.name == name);
            assert_eq!(
                found.and_then(|it| it.level),
                Some(level),
                "{name} at {second}: {survey}"
            );
        }
    }
}
