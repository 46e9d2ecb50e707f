//! What a forecast says of pods, on a store in memory that is never written.

use crate::cluster::{created, with_nodes};
use jiff::Timestamp;
use pontoon_controllers::catalog;
use pontoon_fixtures::{Edit as _, Store as _, key_of, object, pod};
use pontoon_reconcile::forecast::{Fate, Forecast, Foresight};
use pontoon_state::{Key, Replica as _, Solo, Transaction, encode};
use serde_json::{Value, json};
use std::sync::Arc;

struct Today(Arc<Solo>);

impl Today {
    /// A namespace, and nodes of 4 processors each.
    fn with_nodes(nodes: &[&str]) -> Self {
        Self(with_nodes(nodes, "4"))
    }

    fn put(&self, object: Value) {
        self.0.commit(write(object));
    }

    fn forecast(&self, object: Value) -> Forecast {
        self.forecast_while(object, &|| true)
    }

    fn forecast_while(&self, object: Value, in_time: &dyn Fn() -> bool) -> Forecast {
        let before = self.0.view().revision();
        let forecast = Foresight {
            view: &self.0.view(),
            controllers: &catalog::all(),
            now: Timestamp::from_second(1_800_000_000).unwrap(),
            seed: 1,
            in_time,
        }
        .forecast(write(object));
        assert_eq!(self.0.view().revision(), before, "nothing is written");
        forecast
    }

    /// Makes a deployment and its pods of today, as a forecast of them says.
    fn running(nodes: &[&str], deployment: Value) -> Self {
        let today = Self::with_nodes(nodes);
        let replicas = deployment["spec"]["replicas"].as_u64().unwrap();
        let template = deployment["spec"]["template"].clone();
        today.put(deployment);
        let revision = json!({"deployment.kubernetes.io/revision": "1"});
        let mut set = json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet",
            "metadata": {
                "name": "web-1", "namespace": "default", "annotations": revision,
                "labels": {"app": "web", "pod-template-hash": "1"},
                "ownerReferences": [owner("apps/v1", "Deployment", "web")],
            },
            "spec": {
                "replicas": replicas,
                "selector": {"matchLabels": {"app": "web", "pod-template-hash": "1"}}, "template": template,
            },
        });
        set["spec"]["template"]["metadata"]["labels"]["pod-template-hash"] = json!("1");
        today.put(set);
        for index in 0..replicas {
            let node = nodes[usize::try_from(index).unwrap() % nodes.len()];
            let name = format!("web-1-{index}");
            let mut spec = template["spec"].clone();
            spec["nodeName"] = json!(node);
            today
                .put(json!({
                    "apiVersion": "v1", "kind": "Pod",
                    "metadata": {
                        "name": name, "generateName": "web-1-", "namespace": "default",
                        "labels": {"app": "web", "pod-template-hash": "1"},
                        "ownerReferences": [owner("apps/v1", "ReplicaSet", "web-1")],
                    },
                    "spec": spec,
                    "status": {"phase": "Running", "conditions": [
                        {"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"},
                    ]},
                }));
        }
        today
    }
}

fn owner(api_version: &str, kind: &str, name: &str) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "name": name, "uid": uid(kind, name), "controller": true})
}

fn uid(kind: &str, name: &str) -> String {
    format!("uid-of-{kind}-{name}")
}

/// A write of a whole object, as the verb layer would make it.
fn write(object: Value) -> Transaction {
    let (key, status) = (key_of(&object), object["status"].clone());
    let uid = uid(object["kind"].as_str().unwrap(), &key.name);
    let mut object = created(object, &uid);
    if !status.is_null() {
        object["status"] = status;
    }
    Transaction::default().put(key, encode(&object).unwrap())
}

fn deployment(replicas: i64, image: &str, cpu: &str) -> Value {
    let container = json!({"name": "c", "image": image, "resources": {"requests": {"cpu": cpu}}});
    let web = pontoon_fixtures::deployment("default/web", replicas);
    web.set("/spec/template/spec/containers/0", container)
}

fn first_pod() -> Key {
    Key::new("pods", "default", "web-1-0")
}

fn config_map(namespace: &str) -> Value {
    object("v1", "ConfigMap", &format!("{namespace}/m"))
}

fn mark_deleted(object: &mut Value) {
    object["metadata"]["deletionTimestamp"] = json!("2026-01-02T00:00:00Z");
}

/// One line for each pod, sorted.
fn lines(forecast: &Forecast) -> Vec<String> {
    assert!(forecast.complete, "{forecast:?}");
    let mut lines: Vec<String> = forecast
        .pods
        .iter()
        .map(|pod| match &pod.fate {
            Fate::Made(Ok(node)) => format!("+{} {node}", pod.name),
            Fate::Made(Err(reason)) => format!("+{} none: {reason}", pod.name),
            Fate::Placed(node) => format!("={} {node}", pod.name),
            Fate::Removed(node) => format!("-{} {}", pod.name, node.as_deref().unwrap_or("")),
        })
        .collect();
    lines.sort();
    lines
}

#[test]
fn a_new_deployments_pods_are_told_with_the_nodes_they_would_get() {
    let today = Today::with_nodes(&["n1", "n2"]);
    let forecast = today.forecast(deployment(4, "v1", "1"));
    assert_eq!(
        lines(&forecast),
        ["+web-* n1", "+web-* n1", "+web-* n2", "+web-* n2"]
    );
    assert_eq!(forecast.warnings, [] as [&str; 0]);
}

#[test]
fn pods_that_fit_nowhere_are_told_with_the_schedulers_reason() {
    let today = Today::with_nodes(&["n1"]);
    let lines = lines(&today.forecast(deployment(3, "v1", "2")));
    assert_eq!(lines[..2], ["+web-* n1", "+web-* n1"]);
    assert!(
        lines[2].starts_with("+web-* none: 0/1 nodes are available: 1 Insufficient cpu"),
        "{lines:?}"
    );
}

#[test]
fn a_rollout_is_followed_to_its_end() {
    let today = Today::running(&["n1", "n2"], deployment(3, "v1", "1"));
    let lines = lines(&today.forecast(deployment(3, "v2", "1")));
    assert_eq!(lines.len(), 6, "{lines:?}");
    assert!(lines[..3].iter().all(|line| line.starts_with("+web-* n")));
    assert_eq!(lines[3..], ["-web-1-0 n1", "-web-1-1 n2", "-web-1-2 n1"]);
}

#[test]
fn a_rollout_waits_out_min_ready_seconds_without_taking_them() {
    let today = Today::running(&["n1"], deployment(2, "v1", "1"));
    let mut slow = deployment(2, "v2", "1");
    slow["spec"]["minReadySeconds"] = json!(60);
    assert_eq!(
        lines(&today.forecast(slow)),
        ["+web-* n1", "+web-* n1", "-web-1-0 n1", "-web-1-1 n1"]
    );
}

#[test]
fn pods_that_are_starting_today_are_counted_on_and_failing_ones_are_not() {
    let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
    for (state, restarts, timed_out) in [
        (waiting("ContainerCreating"), 0, false),
        (json!({"running": {}}), 0, false),
        (waiting("CrashLoopBackOff"), 3, true),
    ] {
        let today = Today::running(&["n1"], deployment(2, "v1", "1"));
        let mut pod = today.0.value(&first_pod()).unwrap();
        pod["status"] = json!({"phase": "Pending", "containerStatuses": [
            {"name": "main", "image": "v1", "imageID": "", "ready": false, "restartCount": restarts, "state": state},
        ]});
        pod["metadata"]["creationTimestamp"] = json!("2027-01-15T07:59:00Z");
        today.0.put(pod);
        let forecast = today.forecast(deployment(3, "v1", "1"));
        assert_eq!(lines(&forecast), ["+web-* n1"]);
        let warned = forecast
            .warnings
            .iter()
            .any(|warning| warning.contains("timed out"));
        assert_eq!(warned, timed_out, "{:?}", forecast.warnings);
    }
}

#[test]
fn scaling_down_makes_room_for_a_pod_that_waits() {
    let today = Today::running(&["n1"], deployment(2, "v1", "2"));
    let spec = deployment(1, "v1", "2")["spec"]["template"]["spec"].take();
    today.put(pod("default/single").set("/spec", spec));
    let lines = lines(&today.forecast(deployment(1, "v1", "2")));
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert!(lines[0].starts_with("-web-1-"));
    assert_eq!(lines[1], "=single n1");
}

#[test]
fn what_happens_anyway_in_another_namespace_is_left_out() {
    let today = Today::running(&["n1"], deployment(2, "v1", "1"));
    today.put(object("v1", "Namespace", "shop"));
    today.0.edit(&first_pod(), mark_deleted);
    for (namespace, count) in [("default", 1), ("shop", 0)] {
        let forecast = today.forecast(config_map(namespace));
        assert_eq!(lines(&forecast).len(), count, "{namespace}");
    }
}

#[test]
fn what_changes_no_pod_foretells_nothing() {
    let today = Today::running(&["n1"], deployment(2, "v1", "1"));
    let map = config_map("default");
    assert_eq!(lines(&today.forecast(map)), [] as [&str; 0]);
}

#[test]
fn a_forecast_that_runs_out_of_time_says_so() {
    let today = Today::with_nodes(&["n1"]);
    let forecast = today.forecast_while(deployment(3, "v1", "1"), &|| false);
    assert!(!forecast.complete);
    assert_eq!(forecast.pods, []);
}

#[test]
fn a_pod_with_a_start_order_is_placed_if_its_job_runs() {
    let today = Today::with_nodes(&["a"]);
    let containers = json!([{"name": "c", "image": "i"}]);
    let order = json!({"pontoon/start-after": "job/migrate"});
    let web = pontoon_fixtures::deployment("default/web", 1).set("/metadata/annotations", order);
    let fate = || today.forecast(web.clone()).pods.pop().unwrap().fate;
    assert!(matches!(fate(), Fate::Made(Err(why)) if why.ends_with("job/migrate does not exist")));
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "migrate", "namespace": "default"},
        "spec": {"manualSelector": true, "selector": {"matchLabels": {"app": "migrate"}}, "template": {
            "metadata": {"labels": {"app": "migrate"}}, "spec": {"restartPolicy": "Never", "containers": containers},
        }},
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": "migrate-1", "namespace": "default", "labels": {"app": "migrate"},
            "ownerReferences": [owner("batch/v1", "Job", "migrate")],
        },
        "spec": {"nodeName": "a", "containers": containers}, "status": {"phase": "Running"},
    });
    today.put(job);
    today.put(pod);
    assert!(matches!(fate(), Fate::Made(Ok(_))));
}

#[test]
fn the_pods_of_a_stateful_set_have_their_real_names() {
    let mut set = deployment(1, "v1", "1");
    set["kind"] = json!("StatefulSet");
    set["spec"]["serviceName"] = json!("web");
    let forecast = Today::with_nodes(&["n1"]).forecast(set);
    assert_eq!(lines(&forecast), ["+web-0 n1"]);
}

#[test]
fn a_warning_names_its_object() {
    let forecast = Today::with_nodes(&["n1"]).forecast(json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"name": "shop", "namespace": "default"},
        "spec": {"rules": [{"host": "shop.test", "http": {"paths": [{
            "path": "/", "pathType": "Prefix",
            "backend": {"service": {"name": "missing", "port": {"number": 80}}},
        }]}}]},
    }));
    let names_it = |it: &String| it.starts_with("ingresses.networking.k8s.io/default/shop: ");
    assert!(forecast.warnings.iter().any(names_it), "{forecast:?}");
}

#[test]
fn another_namespace_that_is_being_deleted_is_no_part_of_a_forecast() {
    let today = Today::running(&["n1"], deployment(2, "one", "1"));
    today.put(object("v1", "Namespace", "shop"));
    for key in [first_pod(), Key::new("namespaces", "", "default")] {
        today.0.edit(&key, mark_deleted);
    }
    for (namespace, is_quiet) in [("default", false), ("shop", true)] {
        let told = today.forecast(config_map(namespace));
        assert_eq!(
            told.warnings.is_empty() && told.pods.is_empty(),
            is_quiet,
            "{told:?}"
        );
    }
}
