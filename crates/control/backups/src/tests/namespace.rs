//! What a restored namespace has, and where its volumes go.

use super::mishaps::backed_up;
use super::restores::{ask, request};
use super::stage::Stage;
use pontoon_fixtures::{Edit as _, condition, deployment, object, pod};
use serde_json::{Value, json};

/// Gives an object a ConfigMap as its controller.
pub(super) fn owned_by(owner: &str, object: Value) -> Value {
    let reference = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": owner, "controller": true});
    object.set("/metadata/ownerReferences", [reference])
}

fn ended_job(name: &str, end: &str) -> Value {
    object("batch/v1", "Job", name).set("/status/conditions", [condition(end, "True")])
}

#[tokio::test]
async fn a_namespace_gets_what_people_made_and_no_claim_gets_an_empty_volume() {
    let stage = Stage::with_claims(&[("shared", "")]);
    let service = json!({"clusterIP": "10.96.0.77", "ports": [{"port": 80}]});
    stage.put(object("v1", "ServiceAccount", "shop/default"));
    stage.put(object("v1", "ConfigMap", "shop/operator"));
    stage.put(owned_by(
        "operator",
        object("v1", "Secret", "shop/password"),
    ));
    stage.put(owned_by("gone", object("v1", "Secret", "shop/stray")));
    stage.put(pod("shop/bare").set("/spec/nodeName", "n1"));
    stage.put(owned_by("operator", pod("shop/owned")).set("/spec/nodeName", "n1"));
    stage.put(ended_job("shop/migration", "Complete"));
    stage.put(object("v1", "Service", "shop/web").set("/spec", service));
    stage.put(object("example.test/v1", "Widget", "shop/w"));
    stage.keep_only_last().await;
    stage.finish_backup().await;

    let revision = stage.view().revision();
    let refusal = stage.restore("", "trial", false).await.unwrap_err();
    assert!(refusal.message().contains("no CRD"), "{refusal}");
    let mut asked = request("");
    (asked.new_name, asked.partial, asked.dry_run) = ("trial".into(), true, true);
    let plan = ask(&stage, &asked).await.unwrap();
    assert_eq!(stage.view().revision(), revision);
    let lines = plan
        .items
        .iter()
        .map(|it| format!("{} {} {}", it.action, it.name, it.notes.join(" ")));
    assert_eq!(
        Vec::from_iter(lines.map(|line| line.trim().to_owned())),
        [
            "create trial",
            "create default",
            "create shared The backup has no copy. It waits for a volume with the name pv-shared.",
            "create operator",
            "skip migration It had finished.",
            "create password",
            "create stray It loses its owner \"gone\", which is gone.",
            "create web It gets another address than 10.96.0.77.",
            "skip w It is left out: the cluster has no CRD widgets.example.test: install it first.",
            "create bare",
        ]
    );
    asked.dry_run = false;
    ask(&stage, &asked).await.unwrap();
    let owner =
        |name| stage.get("secrets", "trial", name)["metadata"]["ownerReferences"][0]["uid"].clone();
    assert_eq!(
        owner("password"),
        stage.get("configmaps", "trial", "operator")["metadata"]["uid"]
    );
    assert!(owner("stray").is_null());
    assert!(stage.get("pods", "trial", "bare")["spec"]["nodeName"].is_null());
    assert_eq!(
        stage.get("persistentvolumeclaims", "trial", "shared")["spec"]["volumeName"],
        "pv-shared"
    );
    let again = ask(&stage, &asked).await.unwrap();
    assert!(
        again.items.iter().all(|it| it.action != "create"),
        "{again:?}"
    );
}

#[tokio::test]
async fn the_volumes_of_one_lost_node_stay_together_and_apart_from_those_of_another() {
    assert_eq!(places(["9Mi", "9Mi"]).await, ["x", "y", "x"]);
}

#[tokio::test]
async fn the_volumes_of_one_lost_node_go_where_all_of_them_have_room() {
    assert_eq!(places(["1Mi", "2Mi"]).await, ["y", "x", "y"]);
}

/// Where claims of 1 MiB go that were on n1, n2 and n1, when the nodes x and y have this room.
async fn places(room: [&str; 2]) -> Vec<String> {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n2"), ("c", "n1")]);
    stage.keep_only_last().await;
    stage.finish_backup().await;
    for (lost, new, room) in [("n1", "x", room[0]), ("n2", "y", room[1])] {
        stage.remove("nodes", "", lost);
        stage.add_node(new);
        let capacity = json!({"pontoon/volume-space": room});
        stage.set(["nodes", "", new], "/status/capacity", capacity);
    }
    stage.restore("", "trial", false).await.unwrap();
    let nodes = stage.until(|view| {
        crate::records::restores(view)
            .map(|(_, it)| it.node)
            .collect::<Option<Vec<_>>>()
    });
    nodes.await
}

#[tokio::test]
async fn a_stopped_service_comes_back_stopped() {
    let stage = backed_up().await;
    let cases = [
        ("stopped", "1=true,2=true", 0),
        ("mixed", "1=true,2=failed", 0),
        ("half", "1=true", 2),
        ("running", "", 2),
        ("exited", "1=completed,2=failed", 2),
    ];
    for (name, record, _) in cases {
        let deployment = deployment(&format!("shop/{name}"), 2);
        let set = object("apps/v1", "ReplicaSet", &format!("shop/{name}-1"));
        let mut set = owned_by(name, set).set("/spec", deployment["spec"].clone());
        set["metadata"]["ownerReferences"][0]["kind"] = "Deployment".into();
        set["metadata"]["annotations"] = json!({"pontoon/exited-replicas": record});
        stage.put(deployment);
        stage.put(set);
    }
    stage.back_up().await;
    let mut warned = stage.restore("", "trial", true).await.unwrap().items;
    warned.retain(|item| item.notes.iter().any(|it| it.ends_with("run again.")));
    let mut names = Vec::from_iter(warned.iter().map(|it| it.name.as_str()));
    names.sort_unstable();
    assert_eq!(names, ["exited", "half"]);
    stage.restore("", "trial", false).await.unwrap();
    for (name, _, replicas) in cases {
        let restored = stage.get("deployments.apps", "trial", name);
        let before = restored["metadata"]["annotations"]["compose.pontoon/stopped"].as_str();
        assert_eq!(restored["spec"]["replicas"], replicas, "{name}");
        assert_eq!(before, (replicas == 0).then_some("2"), "{name}");
    }
}

#[tokio::test]
async fn a_compose_service_does_not_wait_for_a_job_that_had_completed() {
    let stage = backed_up().await;
    let after = |order| json!({"metadata": {"annotations": {"pontoon/start-after": order}}});
    stage.put(ended_job("shop/good", "Complete").with(after("deployment/db")));
    stage.put(ended_job("shop/bad", "Failed"));
    let order = "job/good=completed,job/bad=completed";
    let cases = [
        (
            "composed",
            "compose.pontoon/service",
            "job/bad=completed,deployment/db",
        ),
        ("plain", "app", order),
    ];
    for (name, label, _) in cases {
        let labels = json!({label: name});
        let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        let spec = json!({"selector": {"matchLabels": labels}, "template": template});
        let deployment = object("apps/v1", "Deployment", &format!("shop/{name}"));
        stage.put(deployment.set("/spec", spec).with(after(order)));
    }
    stage.back_up().await;
    stage.restore("", "trial", false).await.unwrap();
    for (name, _, kept) in cases {
        let restored = stage.get("deployments.apps", "trial", name);
        assert_eq!(
            restored["metadata"]["annotations"]["pontoon/start-after"],
            kept
        );
    }
}
