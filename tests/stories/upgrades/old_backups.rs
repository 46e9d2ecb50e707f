//! The old version makes a backup, and the new one restores it.

use super::join;
use crate::cli::Cli;
use pontoon_fixtures::eventually_within;
use pontoon_tests::{PATIENCE, Servers, binary, old_binary};
use std::fs;

const SHOP: &str = r"
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Secret
metadata: {name: key, namespace: shop}
stringData: {KEY: sesame}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: host
        command: [sleep, infinity]
        envFrom: [{secretRef: {name: key}}]
        volumeMounts: [{name: data, mountPath: /data}, {name: wal, mountPath: /wal}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
  - metadata: {name: wal}
    spec: {storageClassName: pontoon-directory, accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
";

/// The sparse file is larger than its volume, so it is restored only with its holes.
const FILL: &str = "cd /data
head -c 3M /dev/urandom >table; chown 70:71 table; chmod 640 table
ln -f table hard; ln -sf /wal/log soft; echo first >/wal/log
echo start >sparse; truncate -s 20M sparse; echo middle >>sparse; truncate -s 48M sparse";

const CHANGE: &str = "echo end >>/data/sparse; echo second >>/wal/log";

const DESCRIBE: &str =
    "echo $KEY; stat -c '%N %s %a %u:%g %h %Y' /data/* /wal/*; cksum /data/* /wal/*";

#[test]
fn a_backup_of_the_old_version_restores_after_an_upgrade_and_in_a_new_cluster() {
    let mut servers = Servers::of(1);
    let mut agent = join(&servers, "old", &old_binary());
    let [target, passphrase] = ["target", "passphrase"].map(|it| servers.directory().join(it));
    fs::write(&passphrase, "correct horse battery\n").unwrap();
    let access = format!(
        "{} --passphrase-file {}",
        target.display(),
        passphrase.display()
    );
    let _ = servers
        .call(1, old_binary(), ["apply", "-f", "-"], SHOP)
        .ok();
    shell(&servers, "shop", FILL);
    let saved = shell(&servers, "shop", DESCRIBE);
    for words in [
        format!("backup target {access}").as_str(),
        "backup now --wait",
    ] {
        let _ = servers.call(1, old_binary(), words.split(' '), "").ok();
    }
    shell(&servers, "shop", CHANGE);
    let changed = shell(&servers, "shop", DESCRIBE);
    assert_ne!(changed, saved);
    assert_eq!(agent.stop(), 0);
    assert_eq!(servers.stop(1), 0);

    assert_eq!(describe_in_new_cluster(&access), saved);

    servers.install(&binary());
    servers.start(1, &[]);
    agent.install(&binary());
    agent.run(&servers, &[]);
    assert_eq!(shell(&servers, "shop", DESCRIBE), changed);
    servers.must("restore namespace/shop --as before --yes");
    assert_eq!(shell(&servers, "before", DESCRIBE), saved);

    // The next backup shares data with the old one.
    servers.must("backup now --wait");
    servers.must("backup prune");
    servers.must("backup check");
    servers.must("restore namespace/shop --as after --yes");
    assert_eq!(shell(&servers, "after", DESCRIBE), changed);
}

fn describe_in_new_cluster(access: &str) -> String {
    let mut servers = Servers::new();
    let into = servers.data_dir(1).display().to_string();
    servers.must(&format!(
        "cluster restore --from {access} --data-dir {into} --forget-nodes"
    ));
    servers.install(&binary());
    servers.start(1, &[]);
    let _agent = join(&servers, "new", &binary());
    servers.must("restore");
    shell(&servers, "shop", DESCRIBE)
}

/// Runs a script in the pod as soon as that runs.
#[track_caller]
fn shell(servers: &Servers, namespace: &str, script: &str) -> String {
    // The pod of a forgotten node may be replaced only after a grace period.
    eventually_within(PATIENCE * 3, script, || {
        let output = servers.pontoon(
            1,
            ["exec", "db-0", "-n", namespace, "--", "sh", "-ec", script],
        );
        (output.code == 0)
            .then_some(output.stdout)
            .ok_or(output.stderr)
    })
}
