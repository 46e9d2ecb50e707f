//! Owners and status of restored objects, and whose data a namespace gets.

use super::mishaps::backed_up;
use super::namespace::owned_by;
use super::restores::{CLAIMS, VOLUMES, ask, request};
use super::stage::Stage;
use crate::records;
use pontoon_fixtures::{Edit as _, object};
use serde_json::{Value, json};

const MAPS: &str = "configmaps";
const DATABASES: &str = "databases.example.test";

/// A custom resource that owns the PVC `a` and these ConfigMaps.
fn add_database(stage: &Stage, maps: &[&str]) {
    let names = json!({"plural": "databases", "singular": "database", "kind": "Database", "listKind": "DatabaseList"});
    let version = json!({
        "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
    });
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": DATABASES},
        "spec": {"group": "example.test", "scope": "Namespaced", "names": names, "versions": [version]},
        "status": {"acceptedNames": names, "conditions": [{"type": "Established", "status": "True"}]},
    });
    stage.put(definition);
    let seen = json!({"metadata": {"generation": 7}, "status": {"observedGeneration": 7}});
    stage.put(object("example.test/v1", "Database", "shop/db").with(seen));
    let owners =
        json!([{"apiVersion": "example.test/v1", "kind": "Database", "name": "db", "uid": "db"}]);
    for (resource, name) in maps.iter().map(|it| (MAPS, *it)).chain([(CLAIMS, "a")]) {
        stage.set(
            [resource, "shop", name],
            "/metadata/ownerReferences",
            owners.clone(),
        );
    }
}

fn owner(object: &Value) -> &str {
    object["metadata"]["ownerReferences"][0]["uid"]
        .as_str()
        .unwrap()
}

#[tokio::test]
async fn an_operators_pod_comes_back_only_together_with_its_resource() {
    let stage = backed_up().await;
    add_database(&stage, &[]);
    let owners = json!([{"apiVersion": "example.test/v1", "kind": "Database", "name": "db", "uid": "db", "controller": true}]);
    let pod = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
    stage.put(
        object("v1", "Pod", "shop/db-1")
            .with(pod)
            .set("/metadata/ownerReferences", owners),
    );
    stage.back_up().await;
    stage.remove("pods", "shop", "db-1");
    stage.restore("", "", false).await.unwrap();
    assert!(stage.get("pods", "shop", "db-1").is_null());
    stage.remove(DATABASES, "shop", "db");
    stage.restore("", "", false).await.unwrap();
    let database = stage.get(DATABASES, "shop", "db");
    assert_eq!(
        database["metadata"]["uid"],
        owner(&stage.get("pods", "shop", "db-1"))
    );
}

#[tokio::test]
async fn owners_and_status_come_back_in_one_transaction_whatever_the_order() {
    let stage = backed_up().await;
    stage.put(owned_by("egg", object("v1", "ConfigMap", "shop/hen")));
    stage.put(owned_by("hen", object("v1", "ConfigMap", "shop/egg")));
    add_database(&stage, &[]);
    stage.back_up().await;
    stage.restore("", "trial", false).await.unwrap();
    let get = |resource: &str, name: &str| stage.get(resource, "trial", name);
    let (database, claim) = (get(DATABASES, "db"), get(CLAIMS, "a"));
    assert_eq!(database["metadata"]["uid"], owner(&claim));
    assert_eq!(
        database["metadata"]["resourceVersion"],
        claim["metadata"]["resourceVersion"]
    );
    assert_eq!(database["status"]["observedGeneration"], 7);
    assert_eq!(database["metadata"]["generation"], 7);
    for (one, other) in [("hen", "egg"), ("egg", "hen")] {
        assert_eq!(get(MAPS, one)["metadata"]["uid"], owner(&get(MAPS, other)));
    }

    stage.remove(CLAIMS, "shop", "a");
    stage.restore("a", "", false).await.unwrap();
    assert_eq!(owner(&stage.get(CLAIMS, "shop", "a")), "db");
}

#[tokio::test]
async fn dependents_that_need_several_transactions_get_their_owner_too() {
    let stage = backed_up().await;
    let maps = ["x", "y", "z"];
    for name in maps {
        let map = object("v1", "ConfigMap", &format!("shop/{name}"));
        stage.put(map.set("/data/text", "a".repeat(800_000)));
    }
    add_database(&stage, &maps);
    stage.back_up().await;
    stage.restore("", "trial", false).await.unwrap();
    let database = stage.get(DATABASES, "trial", "db");
    for (resource, name) in [(CLAIMS, "a"), (MAPS, "x"), (MAPS, "z")] {
        assert_eq!(
            database["metadata"]["uid"],
            owner(&stage.get(resource, "trial", name))
        );
    }
}

#[tokio::test]
async fn a_restored_namespace_gets_its_earlier_data_and_a_namesake_does_not() {
    let stage = backed_up().await;
    stage.remove(CLAIMS, "shop", "a");
    stage.remove("namespaces", "", "shop");
    for claim in ["", "", "a"] {
        ask(&stage, &request(claim)).await.unwrap();
    }

    stage.remove(CLAIMS, "shop", "a");
    stage.set(["namespaces", "", "shop"], "/metadata/uid", "another");
    let plan = stage.restore("a", "", true).await.unwrap();
    assert!(
        plan.items[0]
            .notes
            .concat()
            .contains("WARNING: Namespace shop"),
        "{plan:?}"
    );
    stage.restore("", "", true).await.unwrap_err();
    let binding = object("rbac.authorization.k8s.io/v1", "RoleBinding", "shop/team");
    let role =
        json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"});
    stage.put(binding.set("/roleRef", role));
    for claim in ["", "a"] {
        let mut asked = request(claim);
        let refusal = ask(&stage, &asked).await.unwrap_err();
        assert!(refusal.message().contains("--hand-over"), "{refusal}");
        (asked.hand_over, asked.dry_run) = (true, true);
        ask(&stage, &asked).await.unwrap();
    }
}

#[tokio::test]
async fn a_pvc_gets_the_copy_of_its_predecessor_only_in_the_same_namespace() {
    let stage = backed_up().await;
    stage.set([CLAIMS, "shop", "a"], "/metadata/uid", "second");
    stage.silence("n1");
    for (created, is_same) in [
        ("2000-01-01T00:00:00Z", true),
        ("2999-01-01T00:00:00Z", false),
    ] {
        stage.set(
            ["namespaces", "", "shop"],
            "/metadata/creationTimestamp",
            created,
        );
        stage.back_up().await;
        let mut asked = request("a");
        (asked.backup, asked.dry_run) = (records::backups(&stage.view()).pop().unwrap().0, true);
        let outcome = ask(&stage, &asked).await;
        if let Err(refusal) = &outcome {
            assert!(refusal.message().contains("--hand-over"), "{refusal}");
        }
        assert_eq!(
            outcome.is_ok_and(|it| it.items[0].obstacle.is_empty()),
            is_same
        );
    }
}

#[tokio::test]
async fn a_restore_gives_no_volume_or_address_that_was_only_named() {
    let stage = backed_up().await;
    let reference = json!({"namespace": "shop", "name": "a", "uid": "of an earlier team"});
    stage.set([VOLUMES, "", "pv-a"], "/spec/claimRef", reference);
    let pod = json!({"spec": {"containers": []}, "status": {"podIP": "10.244.0.9"}});
    stage.put(owned_by("set", object("v1", "Pod", "shop/p").with(pod)));
    let endpoints = json!({"subsets": [{"addresses": [{"ip": "10.244.0.9"}]}]});
    stage.put(object("v1", "Endpoints", "shop/e").with(endpoints));
    stage.back_up().await;
    stage.remove(CLAIMS, "shop", "a");
    stage.remove("endpoints", "shop", "e");
    let plan = ask(&stage, &request("")).await.unwrap();
    assert!(plan.items[1].lacks_data, "{plan:?}");
    assert_eq!(
        stage.get(VOLUMES, "", "pv-a")["spec"]["claimRef"]["uid"],
        "of an earlier team"
    );
    assert!(stage.get("endpoints", "shop", "e").is_null());
}

#[tokio::test]
async fn endpoints_come_back_for_the_state_in_them_but_without_former_addresses() {
    let stage = backed_up().await;
    let pod = json!({"spec": {"containers": []}, "status": {"podIP": "10.244.0.9"}});
    stage.put(owned_by("set", object("v1", "Pod", "shop/p").with(pod)));
    let service = json!({"spec": {"clusterIP": "None", "selector": {"app": "db"}}});
    stage.put(object("v1", "Service", "shop/db").with(service));
    let endpoints = json!({"subsets": [{"addresses": [{"ip": "10.244.0.9"}]}]});
    let mut endpoints = object("v1", "Endpoints", "shop/db").with(endpoints);
    endpoints["metadata"]["annotations"] = json!({"initialize": "7001"});
    stage.put(endpoints);
    stage.back_up().await;
    stage.remove("endpoints", "shop", "db");
    ask(&stage, &request("")).await.unwrap();
    let restored = stage.get("endpoints", "shop", "db");
    assert_eq!(restored["metadata"]["annotations"]["initialize"], "7001");
    assert!(restored["subsets"].is_null());
}

#[tokio::test]
async fn a_deployment_that_was_rolled_back_comes_back_with_the_template_that_ran() {
    let stage = backed_up().await;
    let workload = |kind, name, image: &str, note: Value| {
        let labels = json!({"app": "web"});
        let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": image}]}});
        let spec = json!({"selector": {"matchLabels": labels}, "template": template});
        object("apps/v1", kind, name)
            .set("/spec", spec)
            .set("/metadata/annotations", note)
    };
    let note = json!({"rollout.pontoon/rolled-back": "it crashed"});
    stage.put(workload("Deployment", "shop/web", "bad", note));
    let uid = &stage.get("deployments.apps", "shop", "web")["metadata"]["uid"];
    let owner = json!([{"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": uid, "controller": true}]);
    let good = workload(
        "ReplicaSet",
        "shop/web-1",
        "good",
        json!({"rollout.pontoon/standing": "good"}),
    );
    stage.put(good.set("/metadata/ownerReferences", owner));
    stage.back_up().await;
    stage.remove("deployments.apps", "shop", "web");
    ask(&stage, &request("")).await.unwrap();
    let restored = stage.get("deployments.apps", "shop", "web");
    assert_eq!(
        restored["spec"]["template"]["spec"]["containers"][0]["image"],
        "good"
    );
}

#[tokio::test]
async fn a_pod_comes_back_with_what_it_owns_except_other_pods() {
    let stage = backed_up().await;
    let pod = |name| {
        object("v1", "Pod", name)
            .with(json!({"spec": {"containers": [{"name": "c", "image": "i"}]}}))
    };
    let owners = json!([{"apiVersion": "v1", "kind": "Pod", "name": "driver", "uid": "driver", "controller": true}]);
    stage.put(pod("shop/driver"));
    for owned in [
        pod("shop/executor"),
        object("v1", "ConfigMap", "shop/settings"),
    ] {
        stage.put(owned.set("/metadata/ownerReferences", owners.clone()));
    }
    stage.back_up().await;
    stage.restore("", "copy", false).await.unwrap();
    let driver = stage.get("pods", "copy", "driver");
    assert_eq!(
        driver["metadata"]["uid"],
        owner(&stage.get(MAPS, "copy", "settings"))
    );
    assert!(stage.get("pods", "copy", "executor").is_null());
}
