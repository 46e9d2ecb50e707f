//! Logs of pods that are gone, and usage over time.

use nix::sys::signal::Signal;
use pontoon_tests::{Cluster, eventually, testdata};

fn run(cluster: &Cluster, words: &str) -> String {
    cluster.pontoon(words.split(' ')).ok()
}

fn until(wanted: &str, mut look: impl FnMut() -> String) -> String {
    eventually(wanted, || match look() {
        found if found.contains(wanted) => Ok(found),
        found => Err(found),
    })
}

fn usage(cluster: &Cluster, kind: &str, name: &str) -> String {
    cluster
        .python(&testdata("usage_history.py"), &[kind, name])
        .ok()
}

#[test]
fn logs_and_usage_outlast_their_pods_and_a_restart_but_not_their_namespace() {
    let mut cluster = Cluster::start();
    cluster.apply(include_str!("../../testdata/past.yaml"));
    run(&cluster, "-n team create job once --from cronjob/report");
    run(&cluster, "-n team wait --for condition=Complete job/once");
    run(
        &cluster,
        "-n team delete cronjob report --cascade=foreground",
    );
    let search = "-n team logs cronjob/report --since 8h --grep fig";
    assert!(run(&cluster, search).ends_with("/main] figures\n"));
    run(&cluster, "delete namespace team");
    run(&cluster, "create namespace team");
    assert_eq!(run(&cluster, search), "");

    let measures = "memory_bytes requests_per_second";
    until(measures, || {
        let fetch = "-qs -m 5 --noproxy * http://127.0.0.1/".split(' ');
        cluster.call("curl", fetch, "").stdout + &usage(&cluster, "Deployment", "web")
    });
    until("disk_bytes", || {
        usage(&cluster, "PersistentVolumeClaim", "data")
    });
    run(&cluster, "scale deploy/web --replicas 0");
    run(&cluster, "delete pods --all --ignore-not-found");
    assert_eq!(cluster.stop(Signal::SIGTERM), 0);
    cluster.run();
    let search = "logs deploy/web --tail 5 -i --grep hello";
    let lines = until("/main] Hello", || cluster.pontoon(search.split(' ')).stdout);
    assert_eq!(lines.lines().count(), 1, "{lines}");
    until(measures, || usage(&cluster, "Deployment", "web"));
    until("disk_bytes memory_bytes", || {
        usage(&cluster, "Node", "node-1")
    });
}
