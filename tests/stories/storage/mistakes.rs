//! Mistakes with the data of a StatefulSet, and the ways back.

use crate::cli::Cli;
use crate::membership::join_node;
use pontoon_tests::Servers;

const DATABASE: &str = r#"
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: host
        volumeMounts: [{name: data, mountPath: /data}]
        command: [sh, -c, 'echo start >>/data/log; echo "$(wc -l </data/log) starts"; exec sleep 600']
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
"#;

#[test]
fn a_deleted_pvc_stops_a_drain_is_kept_by_undo_and_does_not_expire_unannounced() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "one", &[]);
    servers.submit(DATABASE);
    servers.until_prints("logs db-0", "1 starts");
    let volume = servers.field("pvc data-db-0", "{.spec.volumeName}");

    servers.must("delete pvc data-db-0 --wait=false");
    servers.refuses(
        "drain one --move-volumes --dry-run",
        "pod default/db-0 holds the deleted PVC data-db-0",
    );
    servers.prints("undo --yes", "its deletion is cancelled");
    servers.must("delete pod db-0");
    servers.until_prints("logs db-0", "2 starts");

    servers.must("delete pvc data-db-0 --wait=false");
    servers.must("delete pod db-0");
    servers.until_prints("logs db-0", "1 starts");
    let warning = format!("may have newer data in volume {volume}");
    servers.until_prints("why -n default", &warning);
    let retain = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
    let patch = format!("pontoon patch pv {volume} -p '{retain}'");
    servers.prints("why pvc/data-db-0", &patch);
    let _ = servers
        .pontoon(1, ["patch", "pv", &volume, "-p", retain])
        .ok();
    let state = "{.status.phase},{.status.reason}";
    servers.until_field(&format!("pv {volume}"), state, "Released,");
}

#[test]
fn undo_gives_a_pvc_that_was_made_again_its_data_back_and_restore_pv_the_other() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "one", &[]);
    servers.submit(DATABASE);
    servers.until_prints("logs db-0", "1 starts");
    servers.must("delete pod db-0");
    servers.until_prints("logs db-0", "2 starts");

    servers.must("delete pvc data-db-0 --wait=false");
    let history = servers.must("history pvc/data-db-0 --limit 1 -o json");
    let history: serde_json::Value = serde_json::from_str(&history).unwrap();
    servers.must("delete pod db-0");
    servers.until_prints("logs db-0", "1 starts");
    let empty = servers.field("pvc data-db-0", "{.spec.volumeName}");
    servers.must(&format!("undo {} --yes", history["changes"][0]["revision"]));
    servers.until_prints("logs db-0", "3 starts");

    let command = format!("restore pv/{empty}");
    servers.until_prints("why pvc/data-db-0", &command);
    servers.must(&format!("{command} --yes"));
    servers.until_prints("logs db-0", "2 starts");
}

#[test]
fn a_wrong_restore_is_undone_and_so_is_each_undo() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "one", &[]);
    let target = servers.directory().join("backups");
    std::fs::create_dir(&target).unwrap();
    servers.must(&format!("backup target {}", target.display()));
    servers.submit(DATABASE);
    servers.until_prints("logs db-0", "1 starts");
    servers.must("backup now --wait");
    for starts in 2..=5 {
        servers.must("delete pod db-0");
        servers.until_prints("logs db-0", &format!("{starts} starts"));
    }
    servers.must("restore pvc/data-db-0 --yes");
    servers.until_prints("logs db-0", "2 starts");
    for starts in [6, 3, 7] {
        let told = crate::cli::both_outputs(&servers.ask("undo -n default --yes"));
        assert!(
            told.contains("is undone") && !told.contains("warning"),
            "{told}"
        );
        servers.until_prints("logs db-0", &format!("{starts} starts"));
    }
}

#[test]
fn a_shared_disk_and_the_deletion_of_a_bound_volume_or_its_node_get_warnings() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "one", &[]);
    let warns = |line: &str, input: &str, part: &str| {
        let told = servers.feed(line, input).stderr;
        assert!(told.contains(part), "{line}: {told}");
    };
    let disk = |name: &str| {
        let node = "{matchFields: [{key: metadata.name, operator: In, values: [one]}]}";
        format!(
            "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{
                storageClassName: disks, capacity: {{storage: 1Gi}}, accessModes: [ReadWriteOnce],
                local: {{path: /dev/absent}}, nodeAffinity: {{required: {{nodeSelectorTerms: [{node}]}}}}}}}}"
        )
    };
    servers.submit(disk("first"));
    warns(
        "apply -f -",
        &disk("second"),
        "first has /dev/absent of node one too",
    );
    let inside = disk("third").replace("/dev/absent", "/dev/absent/part");
    warns("apply -f -", &inside, "first has /dev/absent/part of node");
    let replicated = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: x}, spec: {
        storageClassName: pontoon-replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}";
    let line = "apply -f - --dry-run=server";
    warns(line, replicated, "a replicated volume needs two nodes");

    servers.submit(DATABASE);
    servers.until_prints("logs db-0", "1 starts");
    let volume = servers.field("pvc data-db-0", "{.spec.volumeName}");
    let delete = format!("delete pv {volume} --wait=false");
    warns(&delete, "", "has the data of PVC default/data-db-0");
    servers.prints("undo --yes", "its deletion is cancelled");
    let deleted = servers.field(&format!("pv {volume}"), "{.metadata.deletionTimestamp}");
    assert_eq!(deleted, "");

    let only = "only node one has the volume of PVC default/data-db-0";
    warns("delete node one --dry-run=server", "", only);
    warns("delete node one", "", only);
}
