//! Objects and volumes go to a target, and come back: a claim, a namespace, a whole cluster.

mod backup_campaign;
mod backup_hooks;
mod backup_host_paths;
mod images;
mod rehearsals;
pub(crate) mod site;
mod trial_restore;

use crate::cli::{Cli, Kubectl, Via};
use crate::expect::assert_has;
use crate::files::files;
use pontoon_fixtures::eventually;
use site::Site;
use std::fs;
use std::path::Path;

/// Each start of a pod adds to `starts` what it found in `row`.
const SHOP: &str = r#"
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {selector: {app: db}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Secret
metadata: {name: key, namespace: shop}
stringData: {key: sesame}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  replicas: REPLICAS
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      containers:
      - name: main
        image: host
        command: [sh, -c, 'echo "found $(cat /data/row)." >> /data/starts; exec sleep infinity']
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
"#;

fn open_shop(site: &Site, replicas: usize) {
    site.servers
        .submit(SHOP.replace("REPLICAS", &replicas.to_string()));
    for number in 0..replicas {
        site.until(
            &format!("exec db-{number} -n shop -- cat /data/starts"),
            "found .",
        );
    }
}

fn write_row(site: &Site, pod: &str, row: &str) {
    let write = format!("exec -i {pod} -n shop -- tee /data/row");
    let _ = site.servers.feed(&write, row).ok();
}

/// Waits for the pod to have started on a volume with this row, and on no other since the first.
#[track_caller]
fn finds(site: &Site, pod: &str, row: &str) {
    let starts = format!("exec {pod} -- cat /data/starts");
    site.until(&starts, &format!("found {row}."));
    assert_eq!(site.run(&starts), format!("found .\nfound {row}.\n"));
}

/// Names a directory as the target, and keeps the passphrase in the file `passphrase`.
fn set_target(site: &Site) {
    let said = site.run(&format!("backup target {}", site.path("target")));
    let passphrase = said.split_once("Passphrase: ").unwrap().1;
    fs::write(site.path("passphrase"), passphrase).unwrap();
    assert!(!site.run("backup target").contains(passphrase.trim()));
}

/// Damages each pack of a restic repository. A second call repairs them.
pub(crate) fn flip_bits(repository: &str) {
    for pack in files(&Path::new(repository).join("data")) {
        let mut bytes = fs::read(&pack).unwrap();
        bytes[20] ^= 1;
        fs::write(pack, bytes).unwrap();
    }
}

#[test]
fn a_claim_and_a_namespace_come_back_and_a_damaged_backup_costs_no_data() {
    let site = Site::with_node();
    open_shop(&site, 1);
    assert_has(
        &site.ask("cluster check").stdout,
        "No backup has the data of PVC shop/data-db-0",
    );
    write_row(&site, "db-0", "saved");
    set_target(&site);
    assert_has(&site.run("backup now --wait"), "Volumes: 1 copied.");
    assert_has(
        &site.run("why pvc/data-db-0 -n shop"),
        "Its newest copy is from backup",
    );
    let (repository, passphrase) = (
        site.path("target/volumes/shop/data-db-0"),
        site.path("passphrase"),
    );
    let dump =
        format!("--no-cache --no-lock -r {repository} -p {passphrase} dump latest /data/row");
    assert_eq!(
        site.servers.call(1, "restic", dump.split(' '), "").ok(),
        "saved"
    );

    write_row(&site, "db-0", "spoilt");
    let former = site.run("get pvc data-db-0 -n shop -o jsonpath={.spec.volumeName}");
    let unasked = site.ask("restore pvc/data-db-0 -n shop");
    assert_has(
        &unasked.stdout,
        &format!("Its present data stays in volume {former}"),
    );
    assert_has(&unasked.failed(), "--yes");
    assert_has(
        &site.run("restore pvc/data-db-0 -n shop --yes"),
        "PVC shop/data-db-0 is restored.",
    );
    finds(&site, "db-0 -n shop", "saved");
    site.until(&format!("get pv {former}"), "Released");

    site.run("restore namespace/shop --as trial --yes");
    finds(&site, "db-0 -n trial", "saved");
    let address = "get service db -n shop -o jsonpath={.spec.clusterIP}";
    let before = site.run(address);
    site.run("delete namespace shop");
    site.run("restore namespace/shop --yes");
    finds(&site, "db-0 -n shop", "saved");
    assert_eq!(site.run(address), before);
    assert_eq!(
        site.run("get secret key -n shop -o jsonpath={.data.key}"),
        "c2VzYW1l"
    );

    assert_has(&site.run("backup check"), "No damage");
    flip_bits(&repository);
    write_row(&site, "db-0", "precious");
    site.servers
        .refuses("restore pvc/data-db-0 -n shop --yes", "is not restored");
    assert_eq!(site.run("exec db-0 -n shop -- cat /data/row"), "precious");
    site.servers
        .refuses("backup check", "volumes/shop/data-db-0 is damaged");
    assert_has(&site.run("why"), "has damaged backups");
}

#[test]
fn a_backup_outlives_its_leader_and_tells_of_a_target_that_is_full_or_gone() {
    let mut site = Site::new();
    for number in [2, 3] {
        let token = site.servers.token(1, "server");
        site.servers
            .start(number, &["--join", &Site::url(1), "--token", &token]);
    }
    site.join("n1");
    open_shop(&site, 1);
    site.until("cluster check", "3 vote and are ready");
    let target = site.path("target");
    fs::create_dir(&target).unwrap();
    let mount = || {
        let (kind, flags) = (Some("tmpfs"), nix::mount::MsFlags::empty());
        nix::mount::mount(kind, &*target, kind, flags, Some("size=4m")).unwrap();
    };
    mount();

    // The first backup waits for the node, whose agent is away.
    assert_eq!(site.agents[0].stop(), 0);
    set_target(&site);
    let config = Path::new(&target).join("volumes/shop/data-db-0/config");
    eventually("the leader has begun", || config.exists());
    let leader = site.servers.await_leader(1);
    site.servers.kill(leader);
    site.agents[0].run_on(&site.machines[0], &[]);
    site.until("backup list", "1 copied");
    let listed = site.run("backup list");
    let rounds = listed
        .lines()
        .skip(1)
        .filter(|it| !it.contains("completes"));
    assert_eq!(rounds.count(), 1, "{listed}");
    assert_has(&site.run("backup cancel"), "No backup is running.");

    site.run("exec db-0 -n shop -- dd if=/dev/urandom of=/data/large bs=1M count=8");
    let full = site.ask("backup now --wait");
    assert_eq!(full.code, 1, "{full:?}");
    assert_has(&site.run("why"), "No space left");
    site.run("exec db-0 -n shop -- rm /data/large");

    // An empty directory is what a share that is gone leaves.
    mount();
    site.run("backup now");
    site.until("why", "waits for its target");
    assert_has(&site.run("why"), "mounted on this machine");
    assert_has(
        &site.ask("cluster check").stdout,
        "PROBLEM  target    The backup waits",
    );
    eventually("the metrics tell", || {
        let metrics = Kubectl(&Via(&site.servers, site.via()))
            .ask("get --raw /metrics")
            .stdout;
        let count = metrics.split_once("\npontoon_backup_problems ");
        let has_problems = count.is_some_and(|(_, it)| !it.starts_with('0'));
        has_problems.then_some(()).ok_or(metrics)
    });
    assert_eq!(fs::read_dir(&target).unwrap().count(), 0);
    nix::mount::umount(&*target).unwrap();
    site.run("backup now --wait");
    site.run("backup check");
    assert!(!site.run("why").contains("Backup"));
}

#[test]
fn a_restored_cluster_gets_the_volumes_of_lost_nodes_and_leaves_the_others() {
    let mut site = Site::new();
    ["n1", "n2", "n3"]
        .into_iter()
        .for_each(|name| site.join(name));
    open_shop(&site, 3);
    let pods = ["n1", "n2", "n3"].map(|node| {
        let on = format!("get pods -n shop --field-selector spec.nodeName={node} -o jsonpath={{.items[0].metadata.name}}");
        let pod = site.run(&on);
        write_row(&site, &pod, node);
        pod
    });
    set_target(&site);
    site.run("backup now --wait");
    write_row(&site, &pods[0], "newer");
    site.servers.kill(1);
    site.lose(1);
    site.lose(2);
    let target = site.path("target");
    let before = files(Path::new(&target));

    fs::rename(site.servers.data_dir(1), site.path("lost")).unwrap();
    fs::write(site.path("wrong"), "guess").unwrap();
    let restore = |passphrase: &str| {
        let (into, file) = (site.servers.data_dir(1), site.path(passphrase));
        let words = format!(
            "cluster restore --from {target} --data-dir {} --passphrase-file {file}",
            into.display()
        );
        site.servers.ask(&words)
    };
    assert_has(&restore("wrong").failed(), "passphrase");
    assert_has(&restore("passphrase").ok(), "Volumes: 3 copied.");
    site.servers.start(1, &[]);
    site.until(
        &format!("why pvc/data-{} -n shop", pods[2]),
        "pontoon delete node n3",
    );
    site.join("n2");
    site.join("other");
    site.run("delete node n3");
    // Otherwise the pod goes forty seconds after its node.
    site.run(&format!(
        "delete pod {} -n shop --force --grace-period=0 --wait=false",
        pods[2]
    ));
    site.run("restore");
    finds(&site, &format!("{} -n shop", pods[1]), "n2");
    finds(&site, &format!("{} -n shop", pods[2]), "n3");
    let survivor = format!("exec {} -n shop -- cat /data/row /data/starts", pods[0]);
    assert_eq!(site.run(&survivor), "newerfound .\n");

    assert_has(&site.run("why"), "is paused");
    site.servers.refuses("backup now", "--take-over");
    assert_eq!(files(Path::new(&target)), before);
    site.run("backup target --take-over --keep-last 1");
    assert_has(&site.run("backup now --wait"), "Volumes: 3 copied.");
    assert_has(&site.run("backup list"), "made by an earlier cluster");
}
