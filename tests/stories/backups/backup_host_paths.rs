//! A host path is listed or backed up, and comes back before its pod starts.

use crate::expect::{assert_has_all, until_holds};
use pontoon_fixtures::eventually;
use pontoon_tests::Cluster;
use std::fs;

const POD: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: db, namespace: shop, annotations: {backup.pontoon/host-paths: /data}}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: rows, hostPath: {path: ROOT/rows}}, {name: cache, hostPath: {path: ROOT/cache}}]
  containers:
  - name: main
    image: host
    command: [sleep, infinity]
    volumeMounts: [{name: rows, mountPath: /data}, {name: cache, mountPath: /cache}]
"#;

#[test]
fn a_pod_waits_for_its_lost_host_path_and_a_copy_of_its_namespace_gets_a_pvc() {
    let cluster = Cluster::start();
    let root = cluster
        .directory()
        .canonicalize()
        .unwrap()
        .display()
        .to_string();
    let ask = |words: &str| cluster.pontoon(words.split(' '));
    let run = |words: &str| ask(words).ok();
    let row_in = |namespace: &str| {
        run(&format!(
            "wait --for=condition=Ready pod/db -n {namespace} --timeout=180s"
        ));
        run(&format!("exec db -n {namespace} -- cat /data/row"))
    };
    let (pod, row) = (POD.replace("ROOT", &root), format!("{root}/rows/row"));
    fs::create_dir(format!("{root}/rows")).unwrap();
    fs::write(&row, "saved").unwrap();
    fs::write(format!("{root}/secret"), "correct horse battery").unwrap();
    cluster.apply("apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n");
    cluster.apply(&pod);
    assert_eq!(row_in("shop"), "saved");
    run(&format!(
        "backup target {root}/target --passphrase-file {root}/secret"
    ));
    let made = run("backup now --wait");
    assert_has_all(&made, &["1 copied, 1 not covered", "/cache"]);
    let name = made
        .split_whitespace()
        .find(|it| it.starts_with("hostpath/"))
        .unwrap();
    let restore = format!("restore {name} -n shop");

    fs::write(&row, "later").unwrap();
    let _ = ask(&format!("{restore} --yes")).failed();
    run("restore namespace/shop --as copy --yes");
    assert_eq!([row_in("copy"), row_in("shop")], ["saved", "later"]);

    run("delete pod db -n shop");
    let pods = || run("get pods -n shop");
    until_holds("the pod is gone", pods, |pods| !pods.contains("db"));
    fs::remove_dir_all(format!("{root}/rows")).unwrap();
    cluster.apply(&pod);
    let command = eventually("`why` names the command", || {
        let said = ask("why pod/db -n shop").stdout;
        let mut commands = said.split('`').filter_map(|it| it.strip_prefix("pontoon "));
        let command = commands.find(|it| it.starts_with(&restore));
        command.map(str::to_owned).ok_or_else(|| said.clone())
    });
    run(&format!("{command} --yes"));
    assert_eq!(row_in("shop"), "saved");
}
