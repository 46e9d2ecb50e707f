//! What controllers hold back in a trial restore, and what they tell of it.

use crate::world::{World, ago, named, object, with_spec};
use pontoon_controllers::catalog;
use pontoon_fixtures::{Edit as _, pvc_volume};
use pontoon_objects::internal::trial::Trial;
use pontoon_state::Transaction;
use pontoon_state::records::Record as _;
use serde_json::{Value, json};

/// The writes of a controller in a real cluster and in a trial.
fn writes(controller: &str, key: &str, objects: &[Value]) -> [String; 2] {
    let all = catalog::of_cluster(String::new());
    let controller = all.iter().find(|it| it.name() == controller).unwrap();
    let record = Trial::default().encoded(Trial::NAME);
    let trial = Transaction::default().put(Trial::key(Trial::NAME), record);
    [Transaction::default(), trial].map(|records| {
        let world = World::with_records(records, objects.iter().cloned());
        world.writes(&**controller, key).join("; ")
    })
}

#[test]
fn a_cron_job_starts_nothing() {
    let template = json!({"spec": {"template": {"spec": {"containers": []}}}});
    let spec = json!({"schedule": "* * * * *", "jobTemplate": template});
    let cron =
        with_spec("batch/v1", "CronJob", "mail", spec).set("/metadata/creationTimestamp", ago(90));
    let [real, trial] = writes("cronjob-controller", "cronjobs.batch/default/mail", &[cron]);
    assert!(real.contains("create Job"), "{real}");
    assert_eq!(trial, "");
}

#[test]
fn a_held_pod_says_so_and_goes_without_its_node() {
    let deleted = json!({"deletionTimestamp": ago(0), "deletionGracePeriodSeconds": 30});
    for (metadata, write) in [
        (json!({}), "pods/vip: pontoon/HeldBack=True"),
        (deleted, "delete pods/vip"),
    ] {
        let mut pod = object("v1", "Pod", "vip", metadata);
        pod["spec"] = json!({"nodeName": "a", "hostNetwork": true, "containers": []});
        let both = writes("trial-restore-controller", "pods/default/vip", &[pod]);
        assert_eq!(both, ["", write]);
    }
}

#[test]
fn no_disk_is_attached() {
    let mut volume = named("PersistentVolume", "disk");
    volume["spec"] = json!({
        "csi": {"driver": "san", "volumeHandle": "1"}, "accessModes": ["ReadWriteOnce"],
        "claimRef": {"namespace": "default", "name": "data", "uid": "data"},
    });
    let mut claim = object("v1", "PersistentVolumeClaim", "data", json!({}));
    claim["spec"] = json!({"volumeName": "disk"});
    claim["status"] = json!({"phase": "Bound"});
    let spec = json!({"nodeName": "a", "containers": [], "volumes": [pvc_volume("data")]});
    let pod = with_spec("v1", "Pod", "db", spec);
    let all = [named("Node", "a"), volume, claim, pod];
    let [real, trial] = writes("attachdetach-controller", "persistentvolumes//disk", &all);
    assert!(real.contains("create VolumeAttachment"), "{real}");
    assert_eq!(trial, "");
}

#[test]
fn a_pod_is_held_if_it_can_write_to_a_host_path() {
    let held = "pods/db: pontoon/HeldBack=True";
    for (list, read_only, write) in [
        ("containers", false, held),
        ("initContainers", false, held),
        ("containers", true, ""),
    ] {
        let mut pod = object("v1", "Pod", "db", json!({}));
        let volume = json!({"name": "v", "hostPath": {"path": "/data"}});
        let mount = json!({"name": "v", "mountPath": "/data", "readOnly": read_only});
        pod["spec"] = json!({"nodeName": "a", "containers": [], "volumes": [volume]});
        pod["spec"][list] = json!([{"name": "c", "volumeMounts": [mount]}]);
        let both = writes("trial-restore-controller", "pods/default/db", &[pod]);
        assert_eq!(both, ["", write]);
    }
}
