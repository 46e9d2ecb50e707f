//! The inverse of changes.

mod tenants;

use super::*;
use crate::suite::stage::deployment;
use pontoon_types::internal::ACKNOWLEDGED;
use wire::undo_request::Conflicts;

const WEB: [&str; 3] = ["deployments.apps", "default", "web"];
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";

impl Stage {
    pub(super) async fn undo_as(
        &self,
        who: Identity,
        revision: u64,
    ) -> Result<wire::UndoResponse, Status> {
        let request = wire::UndoRequest {
            revision,
            ..Default::default()
        };
        Ok(self.history(who).undo(request).await?.into_inner())
    }

    async fn undo_with(&self, revision: u64, conflicts: Conflicts) -> wire::UndoResponse {
        let request = wire::UndoRequest {
            revision,
            conflicts: conflicts.into(),
            ..Default::default()
        };
        let answer = self.history(admin()).undo(request).await;
        answer.unwrap().into_inner()
    }

    /// An undo that conflicts may refuse.
    async fn try_undo(&self, revision: u64) -> wire::UndoResponse {
        self.undo_with(revision, Conflicts::Refuse).await
    }

    /// An undo that must be written.
    async fn undo(&self, revision: u64) -> wire::UndoResponse {
        let answer = self.try_undo(revision).await;
        assert_ne!(answer.revision, 0, "{answer:?}");
        answer
    }

    fn value(&self, name: &str) -> Option<Value> {
        Some(self.stored("configmaps", "default", name)?["data"]["k"].take())
    }

    /// The values of the ConfigMaps `a` and `b`.
    fn values(&self) -> [Option<Value>; 2] {
        [self.value("a"), self.value("b")]
    }
}

/// The conflict and the notes of an object.
fn said(answer: &wire::UndoResponse, name: &str) -> String {
    let step = answer
        .steps
        .iter()
        .find(|it| it.object.as_ref().unwrap().name == name);
    let step = step.unwrap_or_else(|| panic!("no {name} in {answer:?}"));
    format!("{}{}", step.conflict, step.notes.join("; "))
}

fn service(name: &str, port: u16) -> Value {
    let spec = json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]});
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})
}

fn claim(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "spec": {"volumeName": name, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    })
}

fn job(name: &str) -> Value {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]});
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": {"spec": pod}}})
}

#[tokio::test]
async fn an_apply_is_undone_in_one_transaction_around_what_controllers_did_and_can_be_redone() {
    let stage = Stage::new().await;
    let (image, mut web) = ("/spec/template/spec/containers/0/image", deployment("web"));
    stage.apply(&[web.clone(), map("a", "1")]).await;
    let managers = stage.object(WEB)["metadata"]["managedFields"].take();
    *web.pointer_mut(image).unwrap() = "new".into();
    web["metadata"]["labels"] = json!({"added": "yes"});
    let revision = stage.apply(&[web, map("a", "2"), map("b", "1")]).await;
    let scale = |web: &mut Value| {
        web["spec"]["replicas"] = 9.into();
        web["metadata"]["annotations"]["theirs"] = "1".into();
    };
    stage.control(WEB, scale);
    stage.collect(|_| false).await;

    assert_eq!(stage.undo(0).await.revision, revision + 2);
    let web = stage.object(WEB);
    assert_eq!(web.pointer(image).unwrap(), "host");
    assert_eq!(
        (&web["spec"]["replicas"], &web["metadata"]["labels"]),
        (&json!(9), &Value::Null)
    );
    assert_eq!(web["metadata"]["annotations"]["theirs"], "1");
    assert_eq!(web["metadata"]["managedFields"], managers);
    assert_eq!(stage.values(), [Some(json!("1")), None]);
    assert_eq!(
        stage.try_undo(revision).await.revision,
        0,
        "nothing is left"
    );

    assert_eq!(stage.undo(0).await.change.unwrap().undoes, revision);
    assert_eq!(stage.values(), [Some(json!("2")), Some(json!("1"))]);
    stage.undo(revision).await;
    assert_eq!(stage.values(), [Some(json!("1")), None]);
}

#[tokio::test]
async fn an_acknowledgement_blocks_no_undo_and_is_undone_only_by_its_revision() {
    let stage = Stage::new().await;
    let (bob, patch) = (administrator("bob"), format!("PATCH {MAPS}/a"));
    let ack = |text: &str| json!({"metadata": {"annotations": {ACKNOWLEDGED: text}}});
    let annotations =
        || stage.object(["configmaps", "default", "a"])["metadata"]["annotations"].clone();
    stage.apply(&[map("a", "1")]).await;
    let revision = stage.apply(&[map("a", "2")]).await;
    let first = stage.send(&bob, &[], &patch, ack("1")).await;
    let second = stage.send(&bob, &[], &patch, ack("2")).await;
    assert_eq!(stage.try_undo(first).await.revision, 0);
    stage.undo(second).await;
    stage.apply(&[map("pontoon-acknowledgements", "")]).await;

    assert_eq!(stage.undo(0).await.change.unwrap().revision, revision);
    assert_eq!(stage.value("a").unwrap(), "1");
    assert_eq!(annotations()[ACKNOWLEDGED], "1");

    let revision = stage.apply(&[map("a", "3")]).await;
    let mut mixed = ack("3");
    mixed["data"] = json!({"other": "1"});
    let later = stage.send(&bob, &[], &patch, mixed).await;
    stage.send(&bob, &[], &patch, ack("4")).await;
    assert_eq!(
        said(&stage.try_undo(revision).await, "a"),
        format!("bob has changed it since, in revision {later}")
    );
}

#[tokio::test]
async fn a_later_change_is_a_conflict_until_it_is_undone_skipped_or_overwritten() {
    let stage = Stage::new().await;
    let (bob, patch) = (administrator("bob"), format!("PATCH {MAPS}/a"));
    stage.apply(&[map("a", "1"), map("b", "1")]).await;
    let revision = stage.apply(&[map("a", "2"), map("b", "2")]).await;
    let later = stage
        .send(&bob, &[], &patch, json!({"data": {"other": "1"}}))
        .await;
    let refused = stage.try_undo(revision).await;
    assert_eq!(
        said(&refused, "a"),
        format!("bob has changed it since, in revision {later}")
    );
    assert_eq!(
        (refused.revision, stage.store.view().revision().0),
        (0, later)
    );
    let values = || ["a", "b"].map(|name| stage.value(name).unwrap());

    stage.undo_with(revision, Conflicts::Skip).await;
    assert_eq!(values(), ["2", "1"]);
    stage.undo(0).await;
    stage.undo_with(revision, Conflicts::Overwrite).await;
    assert_eq!(values(), ["1", "1"]);
    assert_eq!(
        stage.object(["configmaps", "default", "a"])["data"]["other"],
        "1"
    );
    stage.undo(0).await;

    stage.undo(later).await;
    stage.send(&bob, &[], &patch, map("a", "there")).await;
    stage.send(&bob, &[], &patch, map("a", "2")).await;
    stage.undo(revision).await;
    assert_eq!(values(), ["1", "1"]);
}

#[tokio::test]
async fn a_plan_that_has_changed_since_it_was_shown_is_not_written() {
    let stage = Stage::new().await;
    let revision = stage.apply(&[map("a", "1")]).await;
    let mut request = wire::UndoRequest {
        revision,
        dry_run: true,
        ..Default::default()
    };
    request.set_conflicts(Conflicts::Overwrite);
    let shown = stage
        .history(admin())
        .undo(request.clone())
        .await
        .unwrap()
        .into_inner();
    stage.apply(&[map("a", "2")]).await;
    (request.dry_run, request.digest) = (false, shown.digest);
    let refused = stage.history(admin()).undo(request).await.unwrap_err();
    assert_eq!(
        (refused.code(), stage.value("a")),
        (Code::Aborted, Some(json!("2")))
    );
}

#[tokio::test]
async fn roles_and_quotas_hold_and_a_right_to_scale_undoes_a_scale() {
    let stage = Stage::new().await;
    stage
        .grant("default", &["get", "list"], &["configmaps"])
        .await;
    let mut web = deployment("web");
    web["spec"]["template"]["spec"]["containers"][0]["image"] = "web".into();
    stage.apply(&[map("a", "1"), web]).await;
    let deleted = stage.delete(&format!("{MAPS}/a")).await;
    let refused = stage.undo_as(robot(), 0).await.unwrap_err();
    assert!(
        refused
            .message()
            .contains("cannot create resource \"configmaps\""),
        "{refused}"
    );
    let spec = json!({"hard": {"configmaps": "0"}});
    stage.apply(&[json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": spec})]).await;
    let refused = stage.undo_as(admin(), deleted).await.unwrap_err();
    assert!(refused.message().contains("exceeded quota"), "{refused}");

    let rules = json!({"rules": [
        {"verbs": ["get"], "apiGroups": ["apps"], "resources": ["deployments"]},
        {"verbs": ["patch"], "apiGroups": ["apps"], "resources": ["deployments/scale"]},
    ]});
    let role = "PATCH /apis/rbac.authorization.k8s.io/v1/namespaces/default/roles/r";
    stage.send(&admin(), &[], role, rules).await;
    let scale = json!({"spec": {"replicas": 0}});
    let line = format!("PATCH {DEPLOYMENTS}/web/scale");
    stage.send(&robot(), &[], &line, scale).await;
    stage.undo_as(robot(), 0).await.unwrap();
    assert_eq!(stage.object(WEB)["spec"]["replicas"], 2);
}

/// A namespace with one of everything that needs care, deleted; gives the revision of that.
async fn deleted_shop(stage: &Stage) -> u64 {
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "kept"}, "spec": {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "nfs": {"server": "nas", "path": "/"},
        "claimRef": {"namespace": "shop", "name": "kept", "uid": "old"},
    }});
    let mut objects = vec![namespace("shop"), volume];
    let content = [
        deployment("web"),
        service("free", 30001),
        service("taken", 30002),
        claim("kept"),
        claim("lost"),
        job("done"),
        job("busy"),
    ];
    objects.extend(content.map(|it| within("shop", it)));
    stage.apply(&objects).await;
    let finish = |job: &mut Value| {
        job["status"] = json!({"conditions": [{"type": "Complete", "status": "True"}]})
    };
    stage.control(["jobs.batch", "shop", "done"], finish);
    let uid = stage.object([WEB[0], "shop", "web"])["metadata"]["uid"].take();
    let owners = json!([{"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": uid, "controller": true}]);
    let mut set = deployment("set");
    set["kind"] = "ReplicaSet".into();
    for (resource, mut object) in [("configmaps", map("owned", "1")), ("replicasets.apps", set)] {
        object["metadata"]["ownerReferences"] = owners.clone();
        let name = object["metadata"]["name"].as_str().unwrap();
        let key = Key::new(resource, "shop", name);
        object["metadata"]["uid"] = resource.into();
        stage.store.put_at(key, object);
    }
    stage.delete("/api/v1/namespaces/shop").await
}

#[tokio::test]
async fn a_service_comes_back_with_the_state_in_its_endpoints() {
    let stage = Stage::new().await;
    let metadata = json!({"name": "db", "namespace": "default", "annotations": {"leader": "db-0"}});
    let lock = json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata});
    let spec = json!({"clusterIP": "None", "selector": {"app": "db"}});
    let db = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    stage.apply(&[db, lock]).await;
    let revision = stage.delete("/api/v1/namespaces/default/services/db").await;
    stage.collect(|key| &*key.name == "db").await;
    stage.undo(revision).await;
    let endpoints = stage.object(["endpoints", "default", "db"]);
    assert_eq!(endpoints["metadata"]["annotations"]["leader"], "db-0");
}

#[tokio::test]
async fn a_namespace_comes_back_with_its_objects_once_it_is_gone() {
    let stage = Stage::new().await;
    let revision = deleted_shop(&stage).await;
    let address = stage.object(["services", "shop", "free"])["spec"]["clusterIP"].take();
    let early = stage.try_undo(0).await;
    assert_eq!(
        (early.revision, early.awaited),
        (0, vec!["namespace/shop".to_owned()])
    );
    stage.collect(is_of_shop).await;
    stage.apply(&[service("thief", 30002)]).await;

    let undone = stage.undo(revision).await;
    assert!(!undone.more);
    let stored = |resource, name| stage.object([resource, "shop", name]);
    let free = stored("services", "free");
    assert_eq!(
        (
            &free["spec"]["clusterIP"],
            &free["spec"]["ports"][0]["nodePort"]
        ),
        (&address, &json!(30001))
    );
    assert_ne!(
        stored("services", "taken")["spec"]["ports"][0]["nodePort"],
        30002
    );
    assert!(said(&undone, "taken").contains("node port 30002"));
    let owner = stored("configmaps", "owned")["metadata"]["ownerReferences"][0]["uid"].take();
    assert_eq!(owner, stored(WEB[0], "web")["metadata"]["uid"]);
    assert_eq!(stage.stored("replicasets.apps", "shop", "set"), None);

    let [kept, lost] = ["kept", "lost"].map(|name| stored("persistentvolumeclaims", name));
    assert_eq!(
        [&kept["spec"]["volumeName"], &lost["spec"]["volumeName"]],
        [&json!("kept"), &Value::Null]
    );
    assert!(kept["metadata"]["annotations"]["pv.kubernetes.io/bind-completed"].is_null());
    let volume = stage.object(["persistentvolumes", "", "kept"]);
    assert_eq!(volume["spec"]["claimRef"]["uid"], kept["metadata"]["uid"]);
    assert!(said(&undone, "lost").contains("DATA IS GONE"));
    assert_eq!(
        stored("jobs.batch", "done")["status"]["conditions"][0]["type"],
        "Complete"
    );
    assert!(said(&undone, "busy").contains("RUNS AGAIN"));
}

#[tokio::test]
async fn the_deletion_of_a_claim_is_cancelled_while_a_pod_holds_it_that_stays() {
    let stage = Stage::new().await;
    let key = ["persistentvolumeclaims", "default", "data"];
    let is_deleted = || stage.object(key)["metadata"]["deletionTimestamp"].is_string();
    let spec = json!({
        "nodeName": "n", "containers": [{"name": "c", "image": "i"}],
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}],
    });
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db"}, "spec": spec});
    stage.apply(&[claim("data"), pod]).await;
    let uid = stage.object(key)["metadata"]["uid"].take();
    let path = "/api/v1/namespaces/default/persistentvolumeclaims/data";
    let deletion = stage.delete(path).await;
    stage.grant("default", &["get", "list"], &[key[0]]).await;
    let refused = stage.undo_as(robot(), deletion).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");

    let undone = stage.undo(deletion).await;
    assert!(said(&undone, "data").contains("deletion is cancelled"));
    assert!(!is_deleted() && stage.object(key)["metadata"]["uid"] == uid);
    assert_eq!(stage.try_undo(deletion).await.revision, 0);
    stage.undo(undone.revision).await;
    assert!(is_deleted());

    let gone = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "u", "controller": true}]);
    stage.control(["pods", "default", "db"], |pod| {
        pod["metadata"]["ownerReferences"] = gone;
    });
    let waiting = stage.try_undo(deletion).await;
    assert_eq!((waiting.revision, waiting.awaited.len()), (0, 1));
}

#[tokio::test]
async fn a_namespace_is_not_taken_back_with_what_others_put_into_it() {
    let stage = Stage::new().await;
    let revision = stage.apply(&[namespace("shop")]).await;
    stage.apply(&[within("shop", map("theirs", "1"))]).await;
    let refused = stage.try_undo(revision).await;
    assert!(said(&refused, "shop").starts_with("configmap/theirs has been created in it"));
    assert_eq!(refused.revision, 0);
}

#[tokio::test]
async fn a_definition_comes_back_with_its_objects() {
    let stage = Stage::new().await;
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "widgets.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
                 "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]},
    });
    let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}, "spec": {"size": 3}});
    stage.apply(&[definition, widget]).await;
    stage
        .rest
        .delete("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com")
        .await;
    stage
        .collect(|key| key.to_string().contains("widgets"))
        .await;
    assert!(!stage.undo(0).await.more);
    assert_eq!(
        stage.object(["widgets.example.com", "default", "w"])["spec"]["size"],
        3
    );
}

#[tokio::test]
async fn what_cannot_be_changed_back_is_replaced_or_named() {
    let stage = Stage::new().await;
    let mut sealed = map("a", "2");
    sealed["immutable"] = true.into();
    stage
        .apply(&[map("a", "1"), service("old", 30001), job("j")])
        .await;
    let send = async |line: String, body| {
        let run = [("kubectl-session", "1")];
        stage.send(&admin(), &run, &line, body).await
    };
    let services = "/api/v1/namespaces/default/services";
    send(format!("PATCH {MAPS}/a"), sealed).await;
    send(format!("DELETE {services}/old"), json!({})).await;
    let revision = send(format!("POST {services}"), service("new", 30001)).await;
    assert!(stage.undo(revision).await.more);
    assert!(!stage.undo(revision).await.more);
    assert_eq!(stage.value("a"), Some(json!("1")));
    assert_eq!(
        stage.object(["services", "default", "old"])["spec"]["ports"][0]["nodePort"],
        30001
    );

    let mut unbound = claim("c");
    unbound["spec"]["volumeName"].take();
    stage.apply(&[unbound]).await;
    let bind = "PATCH /api/v1/namespaces/default/persistentvolumeclaims/c";
    stage
        .send(&admin(), &[], bind, json!({"spec": {"volumeName": "v"}}))
        .await;
    let refused = stage.try_undo(0).await;
    assert!(
        said(&refused, "c").starts_with("it cannot have its old values"),
        "{refused:?}"
    );
}

#[tokio::test]
async fn the_claims_that_a_shrinking_set_deletes_come_back_with_its_replicas() {
    let stage = Stage::new().await;
    let mut set = deployment("db");
    set["kind"] = "StatefulSet".into();
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
    set["spec"]["volumeClaimTemplates"] =
        json!([{"metadata": {"name": "data"}, "spec": claim("")["spec"]}]);
    stage
        .apply(&[set.clone(), claim("data-db-0"), claim("data-db-1")])
        .await;
    set["spec"]["replicas"] = 1.into();
    stage.apply(&[set]).await;
    stage.collect(|key| &*key.name == "data-db-1").await;
    assert_eq!(stage.undo(0).await.steps.len(), 2);
    assert!(
        stage
            .stored("persistentvolumeclaims", "default", "data-db-1")
            .is_some()
    );
}

#[tokio::test]
async fn a_namespace_that_is_too_large_for_one_transaction_comes_back_with_its_workloads_last() {
    let stage = Stage::new().await;
    stage
        .apply(&[namespace("shop"), within("shop", deployment("web"))])
        .await;
    for number in 0..9 {
        // The padding counts for the size. It is no field, so the write does not have to carry it.
        let name = format!("m{number}");
        let mut large = within("shop", map(&name, ""));
        large["padding"] = "x".repeat(1_000_000).into();
        stage.store.put(large);
    }
    let revision = stage.delete("/api/v1/namespaces/shop").await;
    stage.collect(is_of_shop).await;
    let counts = || ["configmaps", WEB[0]].map(|it| stage.store.view().count(it, Some("shop")));
    assert_eq!((stage.undo(revision).await.more, counts()), (true, [7, 0]));
    assert_eq!((stage.undo(revision).await.more, counts()), (false, [9, 1]));
}
