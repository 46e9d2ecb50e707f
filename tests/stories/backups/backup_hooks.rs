//! A pod's commands run before and after the moment of its backup.

use crate::cli::Cli;
use crate::expect::until_holds;
use crate::manifests::{documents, pvc};
use pontoon_tests::Cluster;

/// The command before does what the file `before` says.
const POD: &str = r#"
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
    let log = || cluster.exec("db", &["cat", "/data/log"]).stdout;
    until_holds(wanted, log, |log| log.starts_with(wanted));
}

#[test]
fn the_command_after_a_backup_runs_also_after_a_failure_and_after_a_crash() {
    let mut cluster = Cluster::start();
    let [target, secret] = ["target", "secret"].map(|it| cluster.directory().join(it));
    std::fs::write(&secret, "correct horse battery").unwrap();
    let (target, secret) = (target.display(), secret.display());
    cluster.must(&format!(
        "backup target {target} --passphrase-file {secret}"
    ));
    let back_up = |cluster: &Cluster| cluster.pontoon(["backup", "now", "--wait"]);
    let _ = back_up(&cluster).ok();
    cluster.apply(&format!("{}---{POD}", documents(&[pvc("data")])));
    cluster.wait("condition=Ready", "pod/db");

    prepare(&cluster, "true");
    let _ = back_up(&cluster).ok();
    log_begins(&cluster, "before\nafter\n");
    let dump =
        format!("--no-cache -r {target}/volumes/default/data -p {secret} dump latest /data/log");
    assert_eq!(cluster.call("restic", dump.split(' '), "").ok(), "before\n");

    prepare(&cluster, "echo locked; exit 7");
    let _ = back_up(&cluster).failed();
    cluster.prints("backup list latest", "exited with 7: locked");
    log_begins(&cluster, "before\nafter\n");

    prepare(&cluster, "rm /data/before; sleep 20");
    let _ = cluster.pontoon(["backup", "now"]).ok();
    log_begins(&cluster, "before\n");
    cluster.kill();
    cluster.run();
    log_begins(&cluster, "before\nafter\n");
}
