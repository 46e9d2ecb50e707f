//! The verbs, typed at a cluster.
#![allow(clippy::unwrap_used)]

mod access;
mod findings;
mod habits;
mod machines;
mod rebalance;
mod replicas;
mod rollouts;
mod sets;
mod streams;
mod surveys;
mod values;

use rollouts::{deployment, replica_set};

use crate::harness::{Captured, Harness, assert_contains, assert_starts};
use pontoon_fixtures::{Edit as _, condition, object};
use serde_json::{Value, json};

const WEB: &str = "\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: host, command: [web]}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {a: b}
";

/// What `get` prints of one field of an object.
async fn field(at: &Harness, object: &str, path: &str) -> String {
    let line = format!("get {object} -o 'jsonpath={{{path}}}'");
    at.run(&line).await.fine()
}

fn node(name: &str) -> Value {
    object("v1", "Node", name)
}

fn ready_node(name: &str) -> Value {
    node(name).set("/status/conditions", [condition("Ready", "True")])
}

fn config_map(name: &str) -> Value {
    object("v1", "ConfigMap", &format!("default/{name}"))
}

/// A pending pod whose container waits in this way.
fn waiting_pod(name: &str, waiting: Value) -> Value {
    let state = json!({"waiting": waiting});
    pod(name, "Pending").set("/status/containerStatuses/0/state", state)
}

fn pod(name: &str, phase: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": "web"},
            "creationTimestamp": "2026-01-02T03:04:05Z"},
        "spec": {"nodeName": "one", "containers": [{"name": "web", "image": "host", "ports": [{"name": "http", "containerPort": 8080}]}]},
        "status": {"phase": phase, "conditions": [{"type": "Ready", "status": if phase == "Running" { "True" } else { "False" }}],
            "containerStatuses": [{"name": "web", "ready": phase == "Running", "restartCount": 0, "image": "host", "imageID": "",
                "state": {"running": {"startedAt": "2026-01-02T03:04:05Z"}}}]},
    })
}

#[tokio::test]
async fn a_file_is_applied_as_a_whole_and_told_object_by_object() {
    let at = Harness::new().await;
    let told = at.apply(WEB).await;
    assert_eq!(
        told,
        "deployment.apps/web created\nconfigmap/settings created\n"
    );
    let told = at.apply(&WEB.replace("{a: b}", "{a: c}")).await;
    assert_eq!(
        told,
        "deployment.apps/web unchanged\nconfigmap/settings configured\n"
    );
    let bad = WEB
        .replace("replicas: 3", "replicas: -3")
        .replace("{a: b}", "{a: d}");
    let told = at.run_with("apply -f -", &bad).await.failed();
    assert_starts(
        &told,
        "STDIN:5: The Deployment \"web\" is invalid: spec.replicas: Invalid value: -3",
    );
    let kept = field(&at, "cm settings", ".data.a").await;
    assert_eq!(kept, "c", "a refused transaction changes nothing");
}

#[tokio::test]
async fn a_dry_run_says_so_and_changes_nothing() {
    let at = Harness::new().await;
    let told = at.run_with("apply -f - --dry-run=server", WEB).await.fine();
    assert_eq!(
        told,
        "deployment.apps/web created (server dry run)\nconfigmap/settings created (server dry run)\n"
    );
    let told = at
        .run("create cm x --from-literal=a=b --dry-run=client -o yaml")
        .await
        .fine();
    assert_eq!(
        told,
        "apiVersion: v1\ndata:\n  a: b\nkind: ConfigMap\nmetadata:\n  name: x\n"
    );
    at.run("create ns other").await.fine();
    let elsewhere = at.run_with("apply -n other -f -", &told).await.fine();
    assert_eq!(elsewhere, "configmap/x created\n");
    let told = at.run("get cm").await.succeeded().errors;
    assert_eq!(told, "No resources found in default namespace.\n");
}

#[tokio::test]
async fn objects_are_listed_as_kubectl_lists_them() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    at.cluster.put(pod("web-2", "Pending"));
    at.session(
        "$ get pods
        NAME    READY   STATUS    RESTARTS   AGE
        web-1   1/1     Running   0          10m
        web-2   0/1     Pending   0          10m
        $ get po -A --no-headers -l app=web --field-selector status.phase=Running --show-labels
        default   web-1   1/1   Running   0     10m   app=web
        $ get po -o name
        pod/web-1
        pod/web-2
        $ get pods -o 'jsonpath={.items[*].metadata.name}'
        web-1 web-2%
        $ get pods -o custom-columns=N:.metadata.name,P:.status.phase --sort-by=.status.phase
        N       P
        web-2   Pending
        web-1   Running",
    )
    .await;
    at.cluster.put(config_map("x"));
    let both = at.run("get pods,cm").await.fine();
    for part in ["pod/web-1", "\n\nNAME", "configmap/x"] {
        assert_contains(&both, part);
    }
}

#[tokio::test]
async fn what_does_not_exist_is_told_as_kubectl_tells_it() {
    let at = Harness::new().await;
    at.session(
        r#"$ get pod x
        ! Error from server (NotFound): pods "x" not found
        $ get deploy/x
        ! Error from server (NotFound): deployments.apps "x" not found
        $ get pood
        ! error: the server doesn't have a resource type "pood"
        hint: did you mean "pod"?
        $ get pod x --ignore-not-found"#,
    )
    .await;
}

#[tokio::test]
async fn a_list_is_printed_as_one_document() {
    let at = Harness::new().await;
    at.cluster.put(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x", "namespace": "default"}, "data": {"a": "1"}}));
    let list: Value = serde_json::from_str(&at.run("get cm -o json").await.fine()).unwrap();
    assert_eq!(list["kind"], "List");
    assert_eq!(list["items"][0]["data"]["a"], "1");
    let one = at.run("get cm x -o yaml").await.fine();
    assert_starts(
        &one,
        "apiVersion: v1\ndata:\n  a: \"1\"\nkind: ConfigMap\nmetadata:\n  creationTimestamp: \"2026-01-02T03:04:05Z\"\n  name: x\n",
    );
}

#[tokio::test]
async fn a_watch_prints_each_change() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Pending"));
    let happening = async |output: &Captured| {
        output.until("Pending").await;
        at.cluster.put(pod("web-1", "Running"));
        output.until("Running").await;
    };
    assert_eq!(
        at.interrupt("get pods -w", happening).await,
        "NAME    READY   STATUS    RESTARTS   AGE\n\
         web-1   0/1     Pending   0          10m\n\
         web-1   1/1     Running   0          10m\n"
    );
}

#[tokio::test]
async fn objects_are_created_from_flags_and_refused_twice() {
    let at = Harness::new().await;
    at.session(
        r#"$ create deployment web --image=host --replicas=2
        deployment.apps/web created
        $ create ns other
        namespace/other created
        $ create secret generic s --from-literal=p=hunter2
        secret/s created
        $ get secret s -o 'jsonpath={.data.p}'
        aHVudGVyMg==%
        $ create svc clusterip web --tcp=80:8080
        service/web created
        $ create ns other
        ! Error from server (AlreadyExists): namespaces "other" already exists"#,
    )
    .await;
    let told = at
        .run_with(
            "create -f -",
            "apiVersion: v1\nkind: Namespace\nmetadata: {name: other}\n",
        )
        .await
        .failed();
    assert_eq!(
        told,
        "Error from server (AlreadyExists): error when creating \"STDIN:1\": namespaces \"other\" already exists\n"
    );
}

#[tokio::test]
async fn the_log_of_a_cron_job_refuses_flags_that_it_cannot_heed() {
    let at = Harness::new().await;
    for flag in ["-f", "-p", "--limit-bytes 5"] {
        let told = at.run(&format!("logs cronjob/a {flag}")).await.failed();
        assert_contains(&told, "name one of its Jobs");
    }
}

#[tokio::test]
async fn only_global_flags_may_stand_before_the_kind_to_create() {
    let at = Harness::new().await;
    at.run("create ns other").await.fine();
    for flag in ["--dry-run=client", "-f x.yaml", "-o yaml"] {
        let told = at.run(&format!("create -n other {flag} cm x")).await;
        assert_contains(&told.errors, "flags after it");
    }
    at.run("create -n other cm x").await.fine();
    assert_eq!(
        at.run("get cm -n other -o name").await.fine(),
        "configmap/x\n"
    );
}

#[tokio::test]
async fn bad_manifests_are_refused_before_anything_is_sent() {
    let at = Harness::new().await;
    for (text, told) in [
        ("a: [", "error: error parsing STDIN: "),
        (
            "a: b",
            "error: error validating \"STDIN:1\": error validating data: [apiVersion not set, kind not set]",
        ),
        (
            "apiVersion: v1\nkind: Pood\nmetadata: {name: x}",
            "error: resource mapping not found for name: \"x\"",
        ),
        ("", "error: the files hold no objects"),
    ] {
        let failed = at.run_with("apply -f -", text).await.failed();
        assert_starts(&failed, told);
    }
    let elsewhere = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x, namespace: a}";
    let failed = at.run_with("apply -n b -f -", elsewhere).await.failed();
    assert_contains(&failed, "does not match the namespace \"b\"");
    let failed = at.run("apply -f /none/web.yaml").await.failed();
    assert_eq!(
        failed,
        "error: the path \"/none/web.yaml\" does not exist\n"
    );
}

#[tokio::test]
async fn deletion_is_told_and_waited_for() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    let happening = async |output: &Captured| {
        output.until("deleted").await;
        at.cluster.remove("pods", "default", "web-1");
    };
    let done = at.run_beside("delete pod web-1", "", happening).await;
    let deleted = "pod \"web-1\" deleted from default namespace\n";
    assert_eq!(done.succeeded().output, deleted);
    at.session(
        r#"$ delete pod web-1
        ! Error from server (NotFound): pods "web-1" not found
        $ delete pod web-1 --ignore-not-found"#,
    )
    .await;
    at.cluster.put(object("v1", "Namespace", "other"));
    let happening = async |output: &Captured| {
        output.until("namespace \"other\" deleted\n").await;
        at.cluster.remove("namespaces", "", "other");
    };
    let done = at.run_beside("delete ns other", "", happening).await;
    done.succeeded();
    for name in ["a", "b"] {
        at.cluster.put(config_map(name));
    }
    let told = at.run("delete cm --all -o name").await.fine();
    assert_eq!(told, "configmap/a\nconfigmap/b\n");
    let told = at.run("delete pods").await.failed();
    assert_starts(
        &told,
        "error: resource(s) were provided, but no name was specified",
    );
}

#[tokio::test]
async fn forced_deletion_warns() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    let done = at.run("delete pod web-1 --force --grace-period=0").await;
    assert_eq!(
        done.output,
        "pod \"web-1\" force deleted from default namespace\n"
    );
    assert_starts(&done.errors, "Warning: Immediate deletion does not wait");
}

#[tokio::test]
async fn replicas_are_scaled_unless_they_are_not_what_was_expected() {
    let at = Harness::new().await;
    at.apply(WEB).await;
    at.session(
        "$ scale deploy/web --replicas=5
        deployment.apps/web scaled
        $ get deploy web -o 'jsonpath={.spec.replicas}'
        5%
        $ scale deploy web --replicas=1 --current-replicas=3
        ! error: Expected replicas to be 3, was 5",
    )
    .await;
}

#[tokio::test]
async fn labels_and_annotations_are_set_and_removed() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    at.session(
        "$ label pod web-1 tier=front
        pod/web-1 labeled
        $ label pod web-1 tier=front
        pod/web-1 not labeled
        $ label pod web-1 tier=back
        ! error: 'tier' already has a value (front), and --overwrite is false
        $ label pod web-1 tier=back --overwrite
        pod/web-1 labeled
        $ label pod web-1 --list
        app=web
        tier=back
        $ label pods -l app=web tier-
        pod/web-1 unlabeled
        $ annotate pods --all note='a b'
        pod/web-1 annotated",
    )
    .await;
}

#[tokio::test]
async fn patches_of_each_language_are_sent() {
    let at = Harness::new().await;
    at.apply(WEB).await;
    at.session(
        r#"$ patch cm settings --type=merge -p '{"data":{"a":null,"c":"d"}}'
        configmap/settings patched
        $ patch cm settings --type=merge -p '{"data":{"a":null,"c":"d"}}'
        configmap/settings patched (no change)
        $ patch cm settings --type=json -p '[{"op":"replace","path":"/data/c","value":"e"}]'
        configmap/settings patched
        $ patch deploy web -p '{"spec":{"template":{"spec":{"containers":[{"name":"web","image":"two"}]}}}}' -o 'jsonpath={.spec.template.spec.containers[*].image}'
        two%
        $ set image deploy/web web=three
        deployment.apps/web image updated"#,
    )
    .await;
}

#[tokio::test]
async fn an_edit_sends_what_was_changed() {
    let at = Harness::new().await;
    at.apply(WEB).await;
    at.session(
        "$ edit deploy web
        deployment.apps/web edited
        $ get deploy web -o 'jsonpath={.spec.replicas}'
        5%",
    )
    .await;
    let told = at.run("edit deploy web").await.succeeded().errors;
    assert_eq!(told, "Edit cancelled, no changes made.\n");
}

#[tokio::test]
async fn a_plan_shows_what_would_change_and_changes_nothing() {
    let at = Harness::new().await;
    let done = at.run_with("plan -f -", WEB).await;
    assert_eq!(done.code, 1);
    assert_contains(&done.output, "configmap/settings would be created\n");
    assert!(
        done.output.ends_with(
            "Plan: 2 to create, 0 to change, 0 unchanged.\n\
             POD     COUNT   CHANGE   NODE\n\
             web-*   1       new      node-1\n\
             Pods: 1 new, 0 removed.\n"
        ),
        "{}",
        done.output
    );
    at.apply(WEB).await;
    at.run_with("plan -f -", WEB).await.fine();
    let done = at
        .run_with("plan -f -", &WEB.replace("replicas: 3", "replicas: 4"))
        .await;
    assert_contains(&done.output, "-  replicas: 3\n  +  replicas: 4\n");
    assert_eq!(done.errors, "");
    assert_eq!(field(&at, "deploy web", ".spec.replicas").await, "3");
}

#[tokio::test]
async fn a_wait_ends_when_the_wish_comes_true() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Pending"));
    let happening = async |_: &Captured| at.cluster.put(pod("web-1", "Running"));
    let line = "wait --for=condition=Ready pod/web-1";
    let done = at.run_beside(line, "", happening).await;
    assert_eq!(done.succeeded().output, "pod/web-1 condition met\n");
    let met = "wait pods -l app=web --for=jsonpath='{.status.phase}'=Running";
    let done = at.run(met).await.succeeded();
    assert_eq!(done.output, "pod/web-1 condition met\n");
    at.session(
        r#"$ wait --for=delete pod/web-1 --timeout=100ms
        ! error: timed out waiting for the condition on pods/web-1
        $ wait --for=condition=Ready pod/none
        ! Error from server (NotFound): pods "none" not found
        $ wait --for=delete pod/none
        pod/none condition met"#,
    )
    .await;
}

#[tokio::test]
async fn events_are_told_in_order_and_with_the_object() {
    let at = Harness::new().await;
    at.cluster.put(pod("web-1", "Running"));
    for (name, time, reason) in [("b", "03:13:05", "Started"), ("a", "03:12:05", "Pulled")] {
        at.cluster.put(json!({"apiVersion": "v1", "kind": "Event", "metadata": {"name": name, "namespace": "default"},
            "involvedObject": {"kind": "Pod", "name": "web-1", "uid": "uid-web-1"}, "type": "Normal", "reason": reason,
            "message": "said", "lastTimestamp": format!("2026-01-02T{time}Z")}));
    }
    assert_eq!(
        at.run("events --for pod/web-1").await.fine(),
        "LAST SEEN   TYPE     REASON    OBJECT      MESSAGE\n\
         2m          Normal   Pulled    pod/web-1   said\n\
         60s         Normal   Started   pod/web-1   said\n"
    );
    let told = at.run("describe pod web").await.fine();
    assert_contains(&told, "Name:         web-1\n");
    assert_contains(&told, "  Normal  Started  60s");
}

#[tokio::test]
async fn events_are_followed_and_chosen_by_type() {
    let at = Harness::new().await;
    let event = |name: &str, kind: &str| {
        json!({"apiVersion": "v1", "kind": "Event", "metadata": {"name": name, "namespace": "default"},
            "involvedObject": {"kind": "Pod", "name": "web-1"}, "type": kind, "reason": name,
            "message": "said", "lastTimestamp": "2026-01-02T03:14:05Z"})
    };
    let happening = async |output: &Captured| {
        at.cluster.put(event("one", "Normal"));
        at.cluster.put(event("two", "Warning"));
        output.until("two").await;
    };
    let line = "events -w --types=Warning --no-headers";
    let told = at.interrupt(line, happening).await;
    assert_eq!(told, "0s    Warning   two   pod/web-1   said\n");
}

#[tokio::test]
async fn why_follows_the_owners_and_the_node() {
    let at = Harness::new().await;
    let mut waiting = pod("web-1", "Pending");
    waiting["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1", "uid": "uid-web-1", "controller": true}]);
    at.cluster.put(replica_set(1, "one"));
    at.cluster.put(deployment(1));
    at.cluster.put(waiting);
    let told = at.run("why pod/web-1").await.fine();
    assert_starts(&told, "Pod default/web-1 is starting");
    assert_contains(&told, "It belongs to ReplicaSet web-1 of Deployment web.");
    let told = at.run("why deploy/web").await.fine();
    assert_starts(&told, "Deployment default/web is rolling out: 1 out of 2");
}

#[tokio::test]
async fn why_without_a_name_lists_what_is_ill_and_what_it_could_not_check() {
    let at = Harness::new().await;
    at.cluster.put(ready_node("one"));
    at.cluster.put(pod("web-1", "Pending"));
    at.cluster.put(pod("web-2", "Running"));
    at.cluster.put(deployment(1));
    let told = at.run("why").await.fine();
    assert_starts(&told, "Pod default/web-1 is starting");
    for words in [
        "\nEffect: Deployment default/web is rolling out",
        "\nNot checked: what pod default/web-2 listens on: node one is not connected",
    ] {
        assert_contains(&told, words);
    }
    let told = at.run("why -n kube-system").await.fine();
    assert_starts(&told, "No fault was found in 1 object.");
}

#[tokio::test]
async fn what_the_server_has_is_listed() {
    let at = Harness::new().await;
    at.session(
        "$ api-resources --api-group=apps
        NAME                  SHORTNAMES   APIVERSION   NAMESPACED   KIND
        controllerrevisions                apps/v1      true         ControllerRevision
        daemonsets            ds           apps/v1      true         DaemonSet
        deployments           deploy       apps/v1      true         Deployment
        replicasets           rs           apps/v1      true         ReplicaSet
        statefulsets          sts          apps/v1      true         StatefulSet
        $ version
        Client Version: v0.1.0
        Server Version: v1.36.0 (pontoon 0.1.0)
        $ completion bash
        ...complete...",
    )
    .await;
}

#[test]
fn the_command_line_is_consistent() {
    crate::harness::command().debug_assert();
}

#[tokio::test]
async fn files_are_applied_however_they_were_saved() {
    let at = Harness::new().await;
    let directory = tempfile::tempdir().unwrap();
    let units = WEB.replace('\n', "\r\n");
    let units = units.encode_utf16().flat_map(u16::to_le_bytes);
    let bytes: Vec<u8> = [0xff, 0xfe].into_iter().chain(units).collect();
    let path = directory.path().join("web.yaml");
    std::fs::write(&path, bytes).unwrap();
    let apply = format!("apply -f {}", path.display());
    assert_eq!(
        at.run(&apply).await.fine(),
        "deployment.apps/web created\nconfigmap/settings created\n"
    );
    std::fs::write(&path, b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\ndata: {city: K\xf6ln, street: Stra\xdfe}\n").unwrap();
    let told = at.run(&apply).await.failed();
    assert_contains(
        &told,
        "web.yaml: line 4 is not UTF-8. The file looks like windows-1252",
    );
}

#[tokio::test]
async fn three_thousand_objects_are_applied() {
    let at = Harness::new().await;
    let map = |n: u32| {
        format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: map-{n}}}\ndata: {{a: b}}\n---\n"
        )
    };
    let all: String = (0..3_000).map(map).collect();
    let done = at.run_with("apply -f -", &all).await.succeeded();
    assert_eq!(done.output.lines().count(), 3_000);
    assert!(
        at.cluster
            .get("configmaps", "default", "map-2999")
            .is_some()
    );
}

#[tokio::test]
async fn kustomizations_are_built_and_urls_fetched() {
    let at = Harness::new().await;
    assert_eq!(
        at.run("apply -k overlays/test").await.fine(),
        "configmap/built created\n"
    );
    let built = at.cluster.get("configmaps", "default", "built").unwrap();
    assert_eq!(built["data"]["arguments"], "build overlays/test");
    at.session(
        "$ apply -f https://host.invalid/web.yaml
        configmap/fetched created
        $ apply -f https://host.invalid/missing.yaml
        ! error: `curl -fsSL --retry 3 -- https://host.invalid/missing.yaml` failed...",
    )
    .await;
}
