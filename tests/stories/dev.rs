//! The life of `pontoon dev`: what it prints, what it refuses, what it leaves.

mod dev_detached;
pub(crate) mod rootless;
mod tutorial;

use crate::cli::{Cli, Kubectl};
use crate::expect::{assert_has_all, until_empty, until_equals, until_holds};
use crate::manifests::{app_pod, documents, host, pod_spec, service};
use nix::sys::signal::Signal;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{
    Cluster, NetworkTraces, Process, User, control_groups_of, mounts_below, processes_of,
};
use std::path::PathBuf;

/// A pod and a service. The pod's program is found on the machine by what it sleeps.
pub(crate) fn sleeper(seconds: &str) -> String {
    let container = host(&["sleep", seconds]).set("/resources/limits/memory", "64Mi");
    documents(&[
        app_pod("sleeper", pod_spec(2, container)),
        service("sleeper", 80),
    ])
}

/// The program of [`sleeper`].
pub(crate) fn program_of(cluster: &Cluster, seconds: &str) -> Option<Process> {
    let processes = processes_of(cluster.directory(), None);
    processes
        .into_iter()
        .find(|process| process.command == format!("sleep {seconds}"))
}

/// Applies [`sleeper`], waits until it is ready, and gives the pid of its program.
#[track_caller]
pub(crate) fn start_sleeper(cluster: &Cluster, seconds: &str) -> i32 {
    cluster.apply(&sleeper(seconds));
    cluster.wait("condition=Ready", "pod/sleeper");
    pid_of(cluster, seconds).expect("the pod's program is found from outside")
}

pub(crate) fn pid_of(cluster: &Cluster, seconds: &str) -> Option<i32> {
    program_of(cluster, seconds).map(|process| process.pid)
}

/// Ends the cluster. Nothing of it is left, and its network is as it was `before`.
#[track_caller]
fn assert_clean_end(
    cluster: &mut Cluster,
    signal: Signal,
    groups: &[PathBuf],
    before: &NetworkTraces,
) {
    assert_eq!(cluster.stop(signal), 0, "{}", cluster.log());
    assert_nothing_left(cluster, groups);
    assert_eq!(&cluster.namespace().traces(), before);
}

/// Everything that a cluster with a running pod holds: its processes, and the directories of its control groups.
pub(crate) fn holdings(cluster: &Cluster) -> (Vec<Process>, Vec<PathBuf>) {
    let processes = processes_of(cluster.directory(), Some(cluster.namespace().inode()));
    let groups = control_groups_of(&processes);
    (processes, groups)
}

/// Nothing of the cluster is left: `groups` are the control groups it had.
#[track_caller]
pub(crate) fn assert_nothing_left(cluster: &Cluster, groups: &[PathBuf]) {
    until_empty("every process of the cluster ends", || {
        processes_of(cluster.directory(), Some(cluster.namespace().inode()))
    });
    assert_eq!(mounts_below(cluster.directory()), Vec::<String>::new());
    let left: Vec<_> = groups.iter().filter(|group| group.exists()).collect();
    assert!(left.is_empty(), "control groups are left: {left:?}");
}

#[test]
fn dev_prints_what_it_made_and_leaves_nothing_when_it_ends() {
    for signal in [Signal::SIGINT, Signal::SIGTERM] {
        let mut cluster = Cluster::new(User::Root, &[]);
        let before = cluster.namespace().traces();
        cluster.run();
        cluster.wait_for_node();
        let kubeconfig = cluster.kubeconfig().display().to_string();
        assert_has_all(
            &cluster.log(),
            &[&kubeconfig, "https://127.0.0.1:", "node-1"],
        );
        cluster.apply(&sleeper("81001"));
        cluster.wait("condition=Ready", "pod/sleeper");
        let (processes, groups) = holdings(&cluster);
        assert!(program_of(&cluster, "81001").is_some(), "{processes:?}");
        assert!(!groups.is_empty(), "a limited pod has a control group");
        assert_ne!(cluster.namespace().traces(), before, "a pod has a link");
        assert_clean_end(&mut cluster, signal, &groups, &before);
    }
}

#[test]
fn a_cluster_that_is_told_to_end_while_it_starts_leaves_nothing() {
    let mut cluster = Cluster::new(User::Root, &[]);
    let before = cluster.namespace().traces();
    cluster.launch();
    let traces = || cluster.namespace().traces();
    until_holds("the node's network is begun", traces, |it| *it != before);
    assert_clean_end(&mut cluster, Signal::SIGINT, &[], &before);
}

#[test]
fn kept_pods_outlive_dev_and_are_found_again() {
    let mut cluster = Cluster::new(User::Root, &["--keep-pods"]);
    cluster.run();
    cluster.wait_for_node();
    let first = start_sleeper(&cluster, "81002");
    assert_eq!(cluster.stop(Signal::SIGINT), 0, "{}", cluster.log());
    assert_eq!(pid_of(&cluster, "81002"), Some(first));
    cluster.run();
    cluster.wait_for_node();
    cluster.wait("condition=Ready", "pod/sleeper");
    let restarts = "{.status.containerStatuses[0].restartCount}";
    assert_eq!(Kubectl(&cluster).field("pod sleeper", restarts), "0");
    assert_eq!(pid_of(&cluster, "81002"), Some(first));
    let _ = cluster.kubectl(["delete", "pod", "sleeper"]).ok();
    until_equals("its program ends", None::<i32>, || {
        pid_of(&cluster, "81002")
    });
}

#[test]
fn a_killed_dev_leaves_pods_running_and_the_next_ends_them() {
    let mut cluster = Cluster::new(User::Root, &[]);
    let before = cluster.namespace().traces();
    cluster.run();
    cluster.wait_for_node();
    let first = start_sleeper(&cluster, "81003");
    let (_, groups) = holdings(&cluster);
    cluster.kill();
    assert_eq!(pid_of(&cluster, "81003"), Some(first));
    cluster.run();
    cluster.wait_for_node();
    cluster.wait("condition=Ready", "pod/sleeper");
    assert_eq!(pid_of(&cluster, "81003"), Some(first));
    assert_clean_end(&mut cluster, Signal::SIGINT, &groups, &before);
}

#[test]
fn pods_run_again_after_a_restart_of_the_machine_as_root_and_as_an_ordinary_user() {
    for user in [User::Root, User::Ordinary] {
        let mut cluster = Cluster::start_as(user);
        cluster.apply(&sleeper("81004"));
        cluster.wait("condition=Ready", "pod/sleeper");
        cluster.restart_machine();
        assert_eq!(program_of(&cluster, "81004"), None);
        let before = cluster.namespace().traces();
        cluster.run();
        cluster.wait_for_node();
        eventually("the pod's program runs again", || {
            let program = program_of(&cluster, "81004");
            program.map(drop).ok_or_else(|| {
                let described = cluster.kubectl(["describe", "pod", "sleeper"]);
                described.stdout
            })
        });
        cluster.wait("condition=Ready", "pod/sleeper");
        let address = cluster.exec("sleeper", &["ip", "-o", "-4", "address", "show", "eth0"]);
        assert!(address.ok().contains("10."), "it has its network");
        let (_, groups) = holdings(&cluster);
        assert_clean_end(&mut cluster, Signal::SIGINT, &groups, &before);
    }
}

#[test]
fn a_directory_in_use_a_taken_port_or_network_and_a_newer_format_are_refused() {
    let cluster = Cluster::start();
    let refusal = |mut command: std::process::Command| {
        let output = command.output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{error}");
        error
    };
    let error = refusal(cluster.dev_command(&[]));
    let directory = cluster.data_dir().display().to_string();
    assert!(
        error.contains(&directory) && error.contains("in use"),
        "{error}"
    );

    let server = Kubectl(&cluster).must("config view -o jsonpath={.clusters[0].cluster.server}");
    let address = server.trim_start_matches("https://").trim();
    let other = cluster.home().join("other");
    let dev = |listen: &str| {
        let mut command = cluster.command(pontoon_tests::binary());
        command
            .args(["dev", "--listen", listen, "--data-dir"])
            .arg(&other);
        command
    };
    let error = refusal(dev(address));
    assert!(
        error.contains(address) && error.to_lowercase().contains("in use"),
        "{error}"
    );

    // Both would answer for the same addresses, and whoever ends first would take them from the other.
    let before = cluster.namespace().traces();
    let error = refusal(dev("127.0.0.1:0"));
    assert_has_all(&error, &["another Pontoon", "--pod-cidr"]);

    let newer = r#"{"format": 1000, "cluster": "c", "node": 1}"#;
    let formats: Vec<PathBuf> = find(&cluster.data_dir(), "format");
    let place = formats
        .first()
        .expect("the store writes its format down")
        .strip_prefix(cluster.data_dir())
        .unwrap();
    let _ = std::fs::remove_dir_all(&other);
    std::fs::create_dir_all(other.join(place).parent().unwrap()).unwrap();
    std::fs::write(other.join(place), newer).unwrap();
    let mut command = dev("127.0.0.1:0");
    command.args(["--pod-cidr", "10.245.0.0/16"]);
    command.args(["--service-cidr", "10.97.0.0/16"]);
    let error = refusal(command);
    assert!(error.contains("1000") && error.contains("newer"), "{error}");
    assert_eq!(
        std::fs::read_to_string(other.join(place)).unwrap(),
        newer,
        "nothing is changed"
    );
    assert_eq!(cluster.namespace().traces(), before);
    assert_eq!(
        cluster.kubectl(["get", "--raw", "/readyz"]).ok(),
        "ok",
        "the first cluster is not disturbed"
    );
}

/// Files of this name below a directory.
fn find(directory: &std::path::Path, name: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory)
        .map(|entries| entries.flatten().map(|entry| entry.path()).collect());
    let entries: Vec<PathBuf> = entries.unwrap_or_default();
    let below = entries
        .iter()
        .filter(|path| path.is_dir() && !path.is_symlink())
        .flat_map(|path| find(path, name));
    let here = entries
        .iter()
        .filter(|path| path.is_file() && path.ends_with(name))
        .cloned();
    here.chain(below).collect()
}
