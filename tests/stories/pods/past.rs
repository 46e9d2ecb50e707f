//! Logs of pods that are gone, and usage over time.

use crate::cli::Cli;
use crate::expect::until_has;
use nix::sys::signal::Signal;
use pontoon_tests::{Cluster, testdata};

fn usage(cluster: &Cluster, kind: &str, name: &str) -> String {
    cluster
        .python(&testdata("usage_history.py"), &[kind, name])
        .ok()
}

#[test]
fn logs_and_usage_outlast_their_pods_and_a_restart_but_not_their_namespace() {
    let mut cluster = Cluster::start();
    cluster.apply(include_str!("../../testdata/past.yaml"));
    cluster.must("-n team create job once --from cronjob/report");
    cluster.must("-n team wait --for condition=Complete job/once");
    cluster.must("-n team delete cronjob report --cascade=foreground");
    let search = "-n team logs cronjob/report --since 8h --grep fig";
    assert!(cluster.must(search).ends_with("/main] figures\n"));
    cluster.must("delete namespace team");
    cluster.must("create namespace team");
    assert_eq!(cluster.must(search), "");

    let measures = "memory_bytes requests_per_second";
    until_has(measures, || {
        let fetch = "-qs -m 5 --noproxy * http://127.0.0.1/".split(' ');
        cluster.call("curl", fetch, "").stdout + &usage(&cluster, "Deployment", "web")
    });
    until_has("disk_bytes", || {
        usage(&cluster, "PersistentVolumeClaim", "data")
    });
    cluster.must("scale deploy/web --replicas 0");
    cluster.must("delete pods --all --ignore-not-found");
    assert_eq!(cluster.stop(Signal::SIGTERM), 0);
    cluster.run();
    let search = "logs deploy/web --tail 5 -i --grep hello";
    let lines = cluster.until_prints(search, "/main] Hello");
    assert_eq!(lines.lines().count(), 1, "{lines}");
    until_has(measures, || usage(&cluster, "Deployment", "web"));
    until_has("disk_bytes memory_bytes", || {
        usage(&cluster, "Node", "node-1")
    });
}
