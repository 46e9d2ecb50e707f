//! Operators as people write them, and the other programs that extend a cluster.

use crate::background::spawn;
use crate::cli::{Cli, Kubectl};
use crate::expect::{assert_has, until_equals};
use crate::kube_client::with_client;
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher;
use kube::{Api, Client, Resource as _, ResourceExt as _};
use pontoon_fixtures::until;
use pontoon_tests::{Cluster, client_program, root, testdata};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

fn example(path: &str) -> String {
    root().join("examples").join(path).display().to_string()
}

#[track_caller]
fn has(printed: &str, words: &str) {
    assert_has(&Vec::from_iter(printed.split_whitespace()).join(" "), words);
}

#[test]
fn the_example_operator_waits_for_its_service_and_then_keeps_copies() {
    let cluster = Cluster::start();
    let kubectl = |line: &str| cluster.kubectl(line.split(' '));
    let pontoon = |line: &str| cluster.pontoon(line.split(' '));
    let applied = cluster.pontoon(["apply", "-f", &example("redis-slave")]);
    has(&applied.ok(), "redisslave.example.com/cache created");
    let mut kopf = cluster.command(client_program("kopf"));
    kopf.args(["run", "--quiet", "--standalone", "-A"]);
    kopf.arg(example("redis-slave/redis_operator.py"));
    let operator = spawn(kopf.env("PYTHONDONTWRITEBYTECODE", "1"));
    cluster.wait("jsonpath={.status.phase}=Waiting", "redis-slave/cache");
    has(&kubectl("get deploy cache").failed(), "NotFound");

    cluster.apply(&std::fs::read_to_string(example("guestbook/redis.yaml")).unwrap());
    cluster.wait("jsonpath={.status.ready}=1", "redis-slave/cache");
    Kubectl(&cluster).prints("scale redis-slave/cache --replicas=2", "scaled");
    cluster.wait("jsonpath={.status.ready}=2", "redis-slave/cache");
    for (line, words) in [
        (
            "get redis-slaves",
            "NAME VERSION PHASE READY cache host Running 2",
        ),
        (
            "explain redis-slave.spec",
            "replicas <integer> How many copies run.",
        ),
    ] {
        has(&kubectl(line).ok(), words);
        has(&pontoon(line).ok(), words);
    }
    has(
        &kubectl("explain redis-slave.spec --output=plaintext-openapiv2").ok(),
        "How many copies run.",
    );
    let moved =
        kubectl(r#"patch redis-slave/cache --type=merge -p {"spec":{"wait-for-service":"b"}}"#);
    has(&moved.failed(), "copies cannot move to another server");
    drop(operator);

    Kubectl(&cluster).prints("delete crd redis-slaves.example.com", "deleted");
    until_equals("what its objects owned goes", "", || {
        kubectl("get deploy,pods -l redis-slave -o name").ok()
    });
}

#[test]
fn conversion_webhooks_and_extension_servers_work_and_fail_clearly() {
    let cluster = Cluster::start();
    has(
        &cluster.python(&testdata("extensions.py"), &[]).ok(),
        "done",
    );
}

/// Keeps a ConfigMap with the version of each RedisSlave.
async fn control(client: Client, kind: ApiResource) {
    let maps: Api<ConfigMap> = Api::default_namespaced(client.clone());
    let slaves = Api::default_namespaced_with(client, &kind);
    let reconcile = |slave: Arc<DynamicObject>, maps: Arc<Api<ConfigMap>>| {
        let wanted = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {
                "name": slave.name_any(), "labels": {"kept": "yes"},
                "ownerReferences": [slave.controller_owner_ref(&kind)],
            },
            "data": {"version": slave.data["spec"]["version"]},
        });
        async move {
            let applied = maps
                .patch(
                    &slave.name_any(),
                    &PatchParams::apply("keeper"),
                    &Patch::Apply(wanted),
                )
                .await;
            applied.map(|_| Action::await_change())
        }
    };
    Controller::new_with(
        slaves,
        watcher::Config::default().streaming_lists(),
        kind.clone(),
    )
    .run(
        reconcile,
        |_, _, _| Action::requeue(Duration::from_millis(100)),
        Arc::new(maps),
    )
    .for_each(|_| async {})
    .await;
}

async fn restart_story(client: Client) {
    let group = kube::discovery::group(&client, "example.com")
        .await
        .unwrap();
    let (kind, _) = group.recommended_kind("RedisSlave").unwrap();
    let slaves: Api<DynamicObject> = Api::default_namespaced_with(client.clone(), &kind);
    let set = async |name: &str, version: &str| {
        let slave = DynamicObject::new(name, &kind)
            .data(json!({"spec": {"version": version, "wait-for-service": "redis"}}));
        slaves
            .patch(name, &PatchParams::apply("user"), &Patch::Apply(slave))
            .await
            .unwrap();
    };
    let maps: Api<ConfigMap> = Api::default_namespaced(client.clone());
    let run_until = async |wanted: [&str; 2]| {
        let followed = until("the ConfigMaps follow", async || {
            let listed = maps
                .list(&ListParams::default().labels("kept"))
                .await
                .unwrap();
            let found = listed
                .into_iter()
                .map(|map| format!("{}={}", map.name_any(), map.data.unwrap()["version"]));
            found.eq(wanted)
        });
        tokio::select! {
            () = Box::pin(control(client.clone(), kind.clone())) => panic!("the controller ended"),
            () = followed => {}
        }
    };
    set("a", "6").await;
    set("b", "6").await;
    run_until(["a=6", "b=6"]).await;
    slaves.delete("a", &DeleteParams::default()).await.unwrap();
    set("b", "7").await;
    set("c", "8").await;
    run_until(["b=7", "c=8"]).await;
}

#[test]
fn a_restarted_controller_catches_up_with_what_it_missed() {
    let cluster = Cluster::start();
    cluster.apply(&std::fs::read_to_string(example("redis-slave/definition.yaml")).unwrap());
    cluster.wait("condition=Established", "crd/redis-slaves.example.com");
    with_client(&cluster, restart_story);
}
