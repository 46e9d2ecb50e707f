//! A pod's commands run before and after the moment of its backup.

use pontoon_tests::{Cluster, eventually};

/// The command before does what the file `before` says.
const POD: &str = r#"
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: db
  annotations:
    pre.hook.backup.velero.io/command: '["sh", "-c", "echo before >> /data/log; . /data/before"]'
    post.backup.pontoon/command: '["sh", "-c", "echo after >> /data/log"]'
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  containers:
  - {name: main, image: host, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}
"#;

fn prepare(cluster: &Cluster, before: &str) {
    let script = format!("echo '{before}' > /data/before; : > /data/log");
    let _ = cluster.exec("db", &["sh", "-c", &script]).ok();
}

#[track_caller]
fn log_begins(cluster: &Cluster, wanted: &str) {
    eventually(wanted, || {
        let log = cluster.exec("db", &["cat", "/data/log"]).stdout;
        log.starts_with(wanted).then_some(()).ok_or(log)
    });
}

#[test]
fn the_command_after_a_backup_runs_also_after_a_failure_and_after_a_crash() {
    let mut cluster = Cluster::start();
    let [target, secret] = ["target", "secret"].map(|it| cluster.directory().join(it));
    std::fs::write(&secret, "correct horse battery").unwrap();
    let (target, secret) = (target.display(), secret.display());
    let set = format!("backup target {target} --passphrase-file {secret}");
    let _ = cluster.pontoon(set.split(' ')).ok();
    let back_up = |cluster: &Cluster| cluster.pontoon(["backup", "now", "--wait"]);
    let _ = back_up(&cluster).ok();
    cluster.apply(POD);
    cluster.wait("condition=Ready", "pod/db");

    prepare(&cluster, "true");
    let _ = back_up(&cluster).ok();
    log_begins(&cluster, "before\nafter\n");
    let dump =
        format!("--no-cache -r {target}/volumes/default/data -p {secret} dump latest /data/log");
    assert_eq!(cluster.call("restic", dump.split(' '), "").ok(), "before\n");

    prepare(&cluster, "echo locked; exit 7");
    let _ = back_up(&cluster).failed();
    let listed = cluster.pontoon(["backup", "list", "latest"]).ok();
    assert!(listed.contains("exited with 7: locked"), "{listed}");
    log_begins(&cluster, "before\nafter\n");

    prepare(&cluster, "rm /data/before; sleep 20");
    let _ = cluster.pontoon(["backup", "now"]).ok();
    log_begins(&cluster, "before\n");
    cluster.kill();
    cluster.run();
    log_begins(&cluster, "before\nafter\n");
}
