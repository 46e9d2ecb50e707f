//! A PVC that is deleted by mistake while its StatefulSet runs.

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
