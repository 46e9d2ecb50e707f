//! An undo brings back what a team had, and gives it nothing more.

use super::*;
use pontoon_objects::traffic::ports::GIVEN;

const SHOP: &str = "/api/v1/namespaces/shop";
const CLAIMS: &str = "persistentvolumeclaims";
const DATABASES: &str = "databases.example.com";

impl Stage {
    async fn with_shop() -> Self {
        let stage = Self::new().await;
        stage.apply(&[namespace("shop")]).await;
        stage
            .grant("shop", &["*"], &["services", "databases", CLAIMS])
            .await;
        stage
    }

    fn uid(&self, resource: &str, name: &str) -> Value {
        self.object([resource, "shop", name])["metadata"]["uid"].take()
    }
}

fn balancer(name: &str, port: u16) -> Value {
    let spec = json!({"type": "LoadBalancer", "ports": [{"port": port}]});
    json!({"metadata": {"name": name, "annotations": {GIVEN: "192.0.2.1"}}, "spec": spec})
}

#[tokio::test]
async fn a_service_gets_port_80_back_only_if_it_had_it() {
    let stage = Stage::with_shop().await;
    for (who, name, is_refused) in [(robot(), "teams", true), (admin(), "admins", false)] {
        let (post, path) = (
            format!("POST {SHOP}/services"),
            format!("{SHOP}/services/{name}"),
        );
        stage.send(&who, &[], &post, balancer(name, 80)).await;
        // A team with a right to the status can write the first form.
        let mut entry = json!({"ports": [{"port": 80, "protocol": "TCP"}]});
        entry[if is_refused { "hostname" } else { "ip" }] = "192.0.2.1".into();
        let serve = |it: &mut Value| it["status"] = json!({"loadBalancer": {"ingress": [entry]}});
        stage.control(["services", "shop", name], serve);
        let (patch, moved) = (format!("PATCH {path}"), balancer(name, 8081));
        stage.send(&robot(), &[], &patch, moved).await;
        stage.undo(0).await;
        assert_eq!(stage.is_refused_its_port(name), is_refused);

        stage.delete(&path).await;
        stage.collect(|key| key.name.starts_with("excuse/")).await;
        stage.undo(0).await;
        assert_eq!(stage.is_refused_its_port(name), is_refused);
    }
}

#[tokio::test]
async fn a_claim_gets_the_volume_that_it_had_and_none_that_it_only_named() {
    let stage = Stage::with_shop().await;
    let cases = [
        ("own", "local.pontoon"),
        ("named", "local.pontoon"),
        ("far", "nas.test"),
    ];
    for (name, driver) in cases {
        stage.apply(&[within("shop", claim(name))]).await;
        let uid = if name == "own" {
            stage.uid(CLAIMS, name)
        } else {
            json!("earlier")
        };
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
            "spec": {
                "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
                "csi": {"driver": driver, "volumeHandle": name},
                "claimRef": {"namespace": "shop", "name": name, "uid": uid},
            },
        });
        stage.apply(&[volume]).await;
        let release = |it: &mut Value| it["status"]["phase"] = "Released".into();
        stage.control(["persistentvolumes", "", name], release);
    }
    let undone = stage.undo(stage.remove_shop().await).await;
    for (name, _) in cases {
        let volume = stage.object(["persistentvolumes", "", name]);
        let is_reserved = volume["spec"]["claimRef"]["uid"] == stage.uid(CLAIMS, name);
        assert_eq!(is_reserved, name == "own");
        assert_eq!(said(&undone, name).contains("comes back"), is_reserved);
    }
}

#[tokio::test]
async fn objects_return_to_a_namespace_that_was_brought_back_and_not_to_a_new_one() {
    let stage = Stage::with_shop().await;
    stage.apply(&[within("shop", map("a", "1"))]).await;
    let of_map = stage.delete(&format!("{SHOP}/configmaps/a")).await;
    let of_shop = stage.remove_shop().await;
    stage.apply(&[namespace("shop")]).await;
    for revision in [of_map, of_shop] {
        assert_eq!(stage.undo_with(revision, Conflicts::Skip).await.revision, 0);
    }
    stage.remove_shop().await;
    stage.undo(of_shop).await;
    stage.undo(of_map).await;
}

/// A database with a status and a PVC. Each is an owner of the other.
async fn with_database() -> Stage {
    let stage = Stage::with_shop().await;
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": DATABASES},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "databases", "kind": "Database"}, "versions": [version]},
    });
    let database =
        json!({"apiVersion": "example.com/v1", "kind": "Database", "metadata": {"name": "db"}});
    stage
        .apply(&[
            definition,
            within("shop", database),
            within("shop", claim("db")),
        ])
        .await;
    let establish = |it: &mut Value| {
        it["status"]["acceptedNames"] = it["spec"]["names"].clone();
        it["status"]["conditions"] = json!([{"type": "Established", "status": "True"}]);
    };
    let definitions = pontoon_custom::definitions::RESOURCE;
    stage.control([definitions, "", DATABASES], establish);
    for (dependent, owner) in [(CLAIMS, DATABASES), (DATABASES, CLAIMS)] {
        let owner = stage.object([owner, "shop", "db"]);
        let owners = json!([{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": "db", "uid": owner["metadata"]["uid"]}]);
        let adopt = |it: &mut Value| it["metadata"]["ownerReferences"] = owners;
        stage.control([dependent, "shop", "db"], adopt);
    }
    let operate = |it: &mut Value| {
        it["metadata"]["generation"] = 2.into();
        it["status"] = json!({"primary": "db-2", "observedGeneration": 1});
    };
    stage.control([DATABASES, "shop", "db"], operate);
    stage
}

#[tokio::test]
async fn owners_come_back_in_any_order_and_a_status_with_the_right_to_write_it() {
    for (who, primary, generation) in [(admin(), json!("db-2"), 2), (robot(), Value::Null, 1)] {
        let stage = with_database().await;
        stage
            .delete("/apis/example.com/v1/namespaces/shop/databases/db")
            .await;
        stage.collect(|key| &*key.name == "db").await;
        stage.undo_as(who, 0).await.unwrap();
        for (dependent, owner) in [(CLAIMS, DATABASES), (DATABASES, CLAIMS)] {
            let dependent = stage.object([dependent, "shop", "db"]);
            assert_eq!(
                dependent["metadata"]["ownerReferences"][0]["uid"],
                stage.uid(owner, "db")
            );
        }
        let database = stage.object([DATABASES, "shop", "db"]);
        assert_eq!(database["status"]["primary"], primary);
        assert_eq!(database["metadata"]["generation"], generation);
    }
}
