//! `pontoon dev` in the background: its ports on the machine, `stop` and `reset`.

use crate::cli::Cli;
use crate::dev::rootless::{RANGES, equip};
use crate::dev::{assert_nothing_left, holdings, program_of, sleeper};
use crate::expect::{assert_has, until_has};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, Output, User};
use std::fs;
use std::net::TcpListener;

const DETACH: &str = "--detach --listen 127.0.0.1:0 --node-name node-1";

const WEB: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  containers:
  - name: main
    image: host
    command: [python3, -m, http.server, "8000"]
    workingDir: /usr/share/doc
    ports: [{containerPort: 8000, hostPort: 81}, {containerPort: 8000, hostPort: 7001, hostIP: 127.0.0.1}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 7000, targetPort: 8000, nodePort: 30700}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 7000}}}}
"#;

fn dev(cluster: &Cluster, words: &str) -> Output {
    let data_dir = format!("--data-dir={}", cluster.data_dir().display());
    cluster.ask(&format!("dev {words} {data_dir}"))
}

#[test]
fn a_users_cluster_answers_on_localhost_and_is_reset_after_a_kill() {
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    equip(&mut cluster, RANGES, true);
    let bind = || {
        cluster
            .namespace()
            .inside(|| TcpListener::bind("127.0.0.1:7000"))
    };
    let taken = bind().unwrap();
    let error = dev(&cluster, "-d --listen 127.0.0.1:7000").failed();
    assert!(error.contains("7000 is already in use"), "{error}");
    let banner = dev(&cluster, DETACH).ok();
    assert!(banner.contains("http://127.0.0.1:8080"), "{banner}");

    cluster.apply(WEB);
    cluster.until_prints("why node/node-1", "7000/tcp of Service default/web");
    drop(taken);
    for port in [7000, 30700, 7001, 8081, 8080] {
        let url = format!("http://127.0.0.1:{port}/");
        until_has("<title>", || {
            cluster.call("curl", ["-sSm5", &url], "").stdout
        });
    }
    cluster.until_prints("get ingress", "127.0.0.1");
    cluster.until_prints("why ingress/web", "127.0.0.1:8080");
    let _ = cluster.pontoon(["delete", "service/web"]).ok();
    eventually("the port closes", || {
        bind().map(drop).map_err(|error| error.to_string())
    });

    let foreign = cluster.data_dir().join("agent/of-a-subordinate-id");
    fs::create_dir_all(foreign.join("inner")).unwrap();
    std::os::unix::fs::chown(foreign, Some(700_001), Some(700_001)).unwrap();
    let (processes, _) = holdings(&cluster);
    let own = processes
        .iter()
        .find(|it| it.command.ends_with("--detached-child"));
    kill(Pid::from_raw(own.unwrap().pid), Signal::SIGKILL).unwrap();
    let _ = dev(&cluster, "reset --yes").ok();
    assert_nothing_left(&cluster, &[]);
    assert_eq!(fs::read_dir(cluster.data_dir()).unwrap().count(), 0);
    assert!(dev(&cluster, "stop").ok().contains("no cluster"));
}

#[test]
fn stop_ends_kept_pods_and_the_next_start_runs_them_again() {
    let cluster = Cluster::new(User::Root, &[]);
    let notes = cluster.data_dir().join("notes");
    fs::create_dir_all(&notes).unwrap();
    assert_has(&dev(&cluster, "reset --yes").failed(), "not the directory");
    let before = cluster.namespace().traces();
    for more in [" --keep-pods", ""] {
        let _ = dev(
            &cluster,
            &format!("{DETACH} --service-cidr 10.97.0.0/16{more}"),
        )
        .ok();
        if !more.is_empty() {
            cluster.apply(&sleeper("82071"));
        }
        eventually("the pod runs", || {
            program_of(&cluster, "82071").ok_or_else(|| cluster.pontoon(["why"]).stdout)
        });
        let (_, groups) = holdings(&cluster);
        let _ = dev(&cluster, "stop").ok();
        assert_nothing_left(&cluster, &groups);
        assert_eq!(cluster.namespace().traces(), before);
    }
    assert_has(&dev(&cluster, "reset --yes").failed(), "nothing is deleted");
    assert!(notes.exists());
}
