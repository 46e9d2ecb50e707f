//! Restores of replicated volumes.

use super::mishaps::backed_up;
use super::restores::{CLAIMS, VOLUMES, ask, is_noted, request, tells};
use super::stage::Stage;
use crate::claims;
use crate::records::Purpose;
use pontoon_fixtures::Store as _;
use pontoon_objects::internal::replication::{NODE_REPLICATES, ReplicatedVolume};
use pontoon_replication::internal::{
    Activity, Config, Epoch, Incarnation, REPLICATE, ReplicaState, Report,
};
use serde_json::json;

/// The PVC `a` has replicas on `n1` and `n2`. Neither node has the label.
async fn replicated() -> (Stage, ReplicatedVolume) {
    let stage = backed_up().await;
    stage.add_node("n2");
    stage.edit([VOLUMES, "", "pv-a"], |it| {
        it["spec"]["csi"]["volumeAttributes"] = json!({"replicas": "2"});
    });
    let mut config = Config::first("n1", 2, Epoch(1));
    config.replicas.insert("n2".into());
    let record = ReplicatedVolume::new("", config);
    stage.store.put_record("pv-a", &record);
    (stage, record)
}

fn recover(stage: &Stage, record: &mut ReplicatedVolume) {
    record.protocol.distrust();
    stage.store.put_record("pv-a", &*record);
    let volume = claims::volume_named(&stage.view(), "pv-a").unwrap();
    let source = super::source_of(&stage.view(), "shop/a", &volume);
    let mut restore = crate::restore::new_restore(Purpose::Recover, source, "n1", "pv-a".into());
    (restore.claim_uid, restore.node) = ("a".into(), Some("n1".into()));
    stage.store.put_record("shop/a", &restore);
}

#[tokio::test]
async fn a_restored_cluster_takes_the_backup_when_all_replicas_are_blank() {
    let (stage, mut record) = replicated().await;
    recover(&stage, &mut record);
    let blank = Report {
        state: ReplicaState::EMPTY.accept(record.config()).unwrap(),
        incarnation: Incarnation(1),
        is_continuous: false,
        activity: Activity::Expired,
        bytes: 1 << 20,
        fault: None,
    };
    for (node, words) in [("n1", "replicas on n2 may"), ("n2", "can keep replicas")] {
        record.protocol.take(node, blank.clone());
        stage.store.put_record("pv-a", &record);
        tells(&stage, words).await;
    }
    stage.edit(["nodes", "", "n2"], |it| {
        it["metadata"]["labels"][NODE_REPLICATES] = json!("true");
    });
    let job = stage.end_job("a", "").await;
    stage.restores_ended().await;
    assert!(stage.get(VOLUMES, "", "pv-a").is_null());
    let volume = stage.get(VOLUMES, "", &job.volume);
    assert_eq!(volume["spec"]["csi"]["volumeAttributes"]["replicas"], "2");
}

#[tokio::test]
async fn a_restored_cluster_keeps_replicas_that_have_their_data() {
    let (stage, mut record) = replicated().await;
    stage.remove("nodes", "", "n1");
    recover(&stage, &mut record);
    tells(&stage, "newer data").await;
    record.protocol.is_verified = true;
    stage.store.put_record("pv-a", &record);
    stage.restores_ended().await;
    assert_eq!(stage.get(CLAIMS, "shop", "a")["spec"]["volumeName"], "pv-a");
}

#[tokio::test]
async fn a_failover_ends_the_restore_of_a_lost_primary() {
    let (stage, mut record) = replicated().await;
    stage.remove("nodes", "", "n1");
    assert_eq!(stage.status().await.claims[0].restorable_node, "");
    is_noted(&stage, &request("a"), "LOSES ITS REPLICAS").await;
    ask(&stage, &request("a")).await.unwrap();
    record.protocol.config.primary = "n2".into();
    stage.store.put_record("pv-a", &record);
    tells(&stage, "has taken over").await;
}

#[tokio::test]
async fn the_restore_of_a_deleted_primary_keeps_the_volume_of_the_other_replica() {
    let (stage, _) = replicated().await;
    stage.remove("nodes", "", "n1");
    stage.silence("n1");
    ask(&stage, &request("a")).await.unwrap();
    let job = stage.end_job("a", "").await;
    stage.restores_ended().await;
    assert_eq!(
        stage.get(CLAIMS, "shop", "a")["spec"]["volumeName"],
        job.volume
    );
    assert!(stage.get(VOLUMES, "", "pv-a").is_object());
}

#[tokio::test]
async fn a_converted_directory_keeps_its_replicas_with_a_backup_from_before() {
    let stage = backed_up().await;
    stage.edit([VOLUMES, "", "pv-a"], |it| {
        it["spec"]["csi"]["volumeAttributes"] = json!({"enforceSize": "false"});
    });
    stage.back_up().await;
    stage.edit([VOLUMES, "", "pv-a"], |it| {
        it["metadata"]["annotations"][REPLICATE] = json!("2");
    });
    is_noted(&stage, &request("a"), "LOSES ITS REPLICAS").await;
    stage.edit(["nodes", "", "n1"], |it| {
        it["metadata"]["labels"][NODE_REPLICATES] = json!("true");
    });
    ask(&stage, &request("a")).await.unwrap();
    let job = stage.end_job("a", "").await;
    stage.restores_ended().await;
    let volume = stage.get(VOLUMES, "", &job.volume);
    assert_eq!(volume["spec"]["csi"]["volumeAttributes"]["replicas"], "2");
    assert!(job.fill.unwrap().enforce_size);
}

#[tokio::test]
async fn discarding_needs_the_node_of_each_replica() {
    let (stage, _) = replicated().await;
    stage.edit([VOLUMES, "", "pv-a"], |it| {
        it["metadata"]["finalizers"] = json!(["pontoon/local-data"]);
    });
    let set = |node: &str, space: &str, ready: &str| {
        stage.edit(["nodes", "", node], |it| {
            it["status"]["capacity"]["pontoon/volume-space"] = json!(space);
            it["status"]["conditions"] = json!([{"type": "Ready", "status": ready}]);
        });
    };
    set("n1", "1Mi", "True");
    set("n2", "1Ki", "Unknown");
    let mut asked = request("a");
    (asked.discard_current_data, asked.dry_run) = (true, true);
    let item = ask(&stage, &asked).await.unwrap().items.remove(0);
    assert!(item.obstacle.contains("pontoon delete node n2"), "{item:?}");
    set("n2", "1Ki", "True");
    asked.dry_run = false;
    ask(&stage, &asked).await.unwrap();
    tells(&stage, "pv-a on n2 must be deleted").await;
}
