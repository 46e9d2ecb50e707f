#![allow(clippy::unwrap_used)]

use crate::step::step;
use pontoon_fixtures::{Edit as _, Store as _, node, object, owner, pod, pvc, pvc_volume};
use pontoon_objects::internal::OwnStore;
use pontoon_objects::internal::operation::{Operation, Purpose};
use pontoon_objects::{NoWebhooks, Origin, Request, User, Writer};
use pontoon_state::{Key, Replica as _, Solo};
use pontoon_wire::internal::pontoon::v1::drained_pod::State;
use pontoon_wire::internal::pontoon::v1::{DrainProgress, DrainRequest};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;

/// The cordoned node `a` with the pod `n/db`, whose PVC `data` has a volume there, and the node `b`.
struct Stage {
    store: Arc<Solo>,
    asked: DrainRequest,
}

impl Stage {
    fn new(move_volumes: bool, change: impl FnOnce(Value) -> Value) -> Self {
        let store = Solo::new();
        store.put(object("v1", "Namespace", "n"));
        for name in ["a", "b"] {
            let keeps = json!({"pontoon/local-volumes": "true"});
            store.put(
                node(name)
                    .set("/metadata/labels", keeps)
                    .set("/spec/unschedulable", name == "a"),
            );
        }
        let spec = json!({"volumeName": "volume", "accessModes": ["ReadWriteOnce"]});
        store.put(pvc("n/data").with(json!({"spec": spec, "status": {"phase": "Bound"}})));
        store.put(object("v1", "PersistentVolume", "volume").with(json!({
            "metadata": {"labels": {"pontoon/node": "a"}},
            "spec": {
                "capacity": {"storage": "1Gi"}, "claimRef": {"namespace": "n", "name": "data", "uid": "data"},
                "csi": {"driver": "local.pontoon", "volumeHandle": "volume"},
            },
        })));
        let db = pod("n/db").set("/spec/volumes", json!([pvc_volume("data")]));
        store.put(change(
            db.set("/metadata/ownerReferences", owner("StatefulSet", "db"))
                .running_on("a"),
        ));
        let asked = DrainRequest {
            node: "a".into(),
            move_volumes,
            ..DrainRequest::default()
        };
        Self { store, asked }
    }

    /// The check at first, and then the next step.
    async fn step(&mut self) -> DrainProgress {
        let store = OwnStore {
            replica: self.store.clone(),
            writer: Writer::new(self.store.clone(), Arc::new(NoWebhooks)),
            world: World::real(),
            request: Arc::new(|| Request::new(User::default(), Origin::Server, &World::real())),
        };
        let progress = step(&store, &self.asked).await.unwrap();
        let mut previous = progress.clone();
        previous.moves.retain(|_| self.asked.previous.is_some());
        self.asked.previous = Some(previous);
        progress
    }

    fn restore(&self) {
        let restore = Operation {
            purpose: Purpose::Replace,
            claim_uid: "data".into(),
            former_node: "a".into(),
            ..Operation::default()
        };
        self.store.put_record("n/data", &restore);
    }

    fn remove(&self, resource: &str, namespace: &str, name: &str) {
        self.store.remove(Key::new(resource, namespace, name));
    }
}

#[tokio::test]
async fn a_check_writes_nothing_and_the_first_step_begins_the_move() {
    let mut stage = Stage::new(true, |it| it);
    let before = stage.store.view().revision();
    assert_eq!(stage.step().await.moves[0].to, "b");
    assert_eq!(stage.store.view().revision(), before);
    let progress = stage.step().await;
    assert!(Operation::holder(&stage.store.view(), "n/data").is_some());
    assert_eq!(
        (progress.pods[0].state(), progress.is_done),
        (State::Waiting, false)
    );
}

#[tokio::test]
async fn a_drain_waits_for_a_restore_and_moves_the_volume_afterwards() {
    for move_volumes in [false, true] {
        let mut stage = Stage::new(move_volumes, |it| it);
        stage.restore();
        assert_eq!(stage.step().await.failures, [""; 0]);
        let progress = stage.step().await;
        assert!(
            progress.waiting[0].contains("PVC n/data is being restored"),
            "{progress:?}"
        );
        assert_eq!(
            (progress.pods[0].state(), progress.moves.len()),
            (State::Waiting, 0)
        );
        stage.remove("backuprestores.pontoon", "", "n/data");
        let progress = stage.step().await;
        assert_eq!(progress.moves.len(), usize::from(move_volumes));
        assert_eq!(progress.pods[0].state() == State::Due, !move_volumes);
    }
}

#[tokio::test]
async fn data_that_would_stay_behind_needs_force() {
    let path = json!([{"name": "v", "hostPath": {"path": "/srv"}}]);
    let mounts = json!([{"name": "v", "mountPath": "/v"}]);
    let with_path = Stage::new(true, |it| {
        it.set("/spec/volumes", path)
            .set("/spec/containers/0/volumeMounts", mounts)
    });
    let deleted = Stage::new(true, |it| it);
    deleted
        .store
        .edit(&Key::new("persistentvolumeclaims", "n", "data"), |it| {
            it["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        });
    let disk = Stage::new(true, |it| it);
    disk.store.edit(&Key::new("persistentvolumes", "", "volume"), |it| {
        let only = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]});
        it["spec"]["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [only]}});
        (it["spec"]["csi"], it["spec"]["local"]) = (Value::Null, json!({"path": "/dev/sdb"}));
    });
    for (mut stage, words) in [
        (with_path, "host path /srv"),
        (deleted, "deleted PVC"),
        (disk, "path or disk"),
    ] {
        let refused = stage.step().await;
        assert!(
            refused.needs_force && refused.failures[0].contains(words),
            "{refused:?}"
        );
        (stage.asked.force, stage.asked.previous) = (true, None);
        let forced = stage.step().await;
        assert!(
            forced.failures.is_empty() && forced.warnings.concat().contains(words),
            "{forced:?}"
        );
    }
}

#[tokio::test]
async fn a_drain_is_not_done_while_a_volume_of_the_node_is_about_to_be_bound() {
    let mut stage = Stage::new(true, |it| it);
    stage.remove("pods", "n", "db");
    let claim = Key::new("persistentvolumeclaims", "n", "data");
    stage
        .store
        .edit(&claim, |it| it["status"]["phase"] = json!("Pending"));
    stage.step().await;
    assert_eq!(
        stage.step().await.waiting,
        ["node a still has the volume of PVC n/data"]
    );
    stage.store.remove(claim);
    let progress = stage.step().await;
    assert!(
        progress.is_done && progress.warnings[0].contains("former data of PVC n/data"),
        "{progress:?}"
    );
}

#[tokio::test]
async fn a_compose_service_stays_if_it_has_exited_or_cannot_move() {
    let pinned = json!({"volumes": null, "nodeSelector": {"kubernetes.io/hostname": "a"}});
    for (spec, reason, move_volumes, stays) in [
        (json!({"volumes": null}), "", false, false),
        (json!({"volumes": null}), "ContainersCompleted", true, true),
        (pinned, "", false, true),
        (json!({}), "", false, true),
        (json!({}), "ContainersFailed", true, false),
    ] {
        let ready = json!([{"type": "Ready", "status": "False", "reason": reason}]);
        let mut stage = Stage::new(move_volumes, |it| {
            let restart = json!({pontoon_types::internal::restart::RESTART: "no"});
            it.with(json!({"metadata": {"annotations": restart}, "spec": spec, "status": {"conditions": ready}}))
        });
        assert_eq!(
            stage.step().await.pods.is_empty(),
            stays,
            "{reason} {move_volumes}"
        );
    }
}

#[tokio::test]
async fn a_pod_is_evicted_only_for_a_node_that_has_all_its_replicated_volumes() {
    let volumes = json!([pvc_volume("data"), pvc_volume("log")]);
    for (second, is_refused) in [("b", false), ("c", true)] {
        let mut stage = Stage::new(false, |it| it.set("/spec/volumes", volumes.clone()));
        stage.store.put(node("c"));
        stage
            .store
            .put(pvc("n/log").set("/spec/volumeName", "other"));
        let first = stage
            .store
            .value(&Key::new("persistentvolumes", "", "volume"))
            .unwrap();
        for (name, claim, node) in [("volume", "data", "b"), ("other", "log", second)] {
            let current = json!({"isCurrent": true});
            let summary =
                json!({"copies": 2, "primary": "a", "replicas": {"a": current, node: current}});
            stage.store.put(first.clone().with(json!({
                "metadata": {"name": name, "uid": name, "annotations": {"pontoon/replication": summary.to_string()}},
                "spec": {"claimRef": {"name": claim, "uid": claim}},
            })));
        }
        let failures = stage.step().await.failures.concat();
        assert_eq!(
            failures.contains("has their other volumes"),
            is_refused,
            "{failures}"
        );
        assert_eq!(failures.is_empty(), !is_refused);
    }
}
