//! What only the process runtime does with images. Needs root.

use crate::subject_under_test::{ProcessSubject, subject};
use nix::sys::statvfs::{FsFlags, statvfs};
use pontoon_runtime::conformance::case::pid_of;
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::conformance::{Case, Subject};
use pontoon_runtime::internal::PROBE_VARIABLE;
use pontoon_runtime::{ExecSpec, ProcessScope, RuntimeError};
use std::fs;
use std::path::Path;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_left_of_a_container_of_an_image() {
    let mut case = Case::new(ProcessSubject::with_images().await).await;
    case.runtime().remove_sandbox(&case.sandbox).await.unwrap();
    case.sandbox_spec.attempt = 1;
    case.sandbox_spec.processes = ProcessScope::Pod;
    case.create_sandbox().await;
    let status = case.run(&Program::Forever).await;
    let pid = pid_of(&status);
    assert_eq!(status.warnings, Vec::<String>::new());
    let firsts = case.subject.firsts();
    assert_eq!(firsts.len(), 1);
    let own = case.subject.directory().display().to_string();
    let mounted = || -> Vec<String> {
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        let points = mounts
            .lines()
            .filter(|line| line.contains(&own))
            .filter_map(|line| line.split(' ').nth(4));
        points.map(str::to_owned).collect()
    };
    let mut unshared = mounted();
    unshared.retain(|point| !point.ends_with("/shm") && !point.ends_with("/ipc"));
    assert_eq!(unshared, [""; 0], "a container's mount reached the node");
    case.runtime().remove_sandbox(&case.sandbox).await.unwrap();
    assert_eq!(mounted(), [""; 0]);
    for pid in [pid, firsts[0]] {
        let left = fs::read_link(format!("/proc/{pid}/cwd"));
        assert!(left.is_err(), "{pid} is left");
    }
    let sandboxes = fs::read_dir(case.subject.state_dir().join("sandboxes")).unwrap();
    assert_eq!(sandboxes.count(), 0);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_shim_of_an_image_runs_from_a_read_only_mount() {
    let case = Case::new(ProcessSubject::with_images().await).await;
    let status = case.run(&Program::Forever).await;
    let pid = pid_of(&status);
    let text = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let shim = text.lines().find_map(|line| line.strip_prefix("PPid:"));
    let program = format!("/proc/{}/exe", shim.unwrap().trim());
    let found = statvfs(Path::new(&program)).unwrap();
    assert!(found.flags().contains(FsFlags::ST_RDONLY));
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_capability_that_does_not_exist_is_named() {
    let case = Case::new(ProcessSubject::with_images().await).await;
    let mut spec = case.container(&Program::Forever);
    spec.privileges.added = vec!["NET_ADMN".to_owned()];
    let error = case.start(&spec).await.unwrap_err();
    assert!(
        matches!(error, RuntimeError::StartError { .. }),
        "{error:?}"
    );
    assert!(error.to_string().contains("NET_ADMN"), "{error}");
    case.finish().await;
}

/// A program of the node gives up what it is told to, and nothing else.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_of_the_node_can_have_fewer_rights() {
    let case = Case::new(subject().await).await;
    let place = case.subject.directory().join("written");
    let script = format!(
        "grep -E 'CapEff|NoNewPrivs' /proc/self/status | cut -f 2; echo > {} || echo refused",
        place.display()
    );
    let mut spec = case.container(&Program::Script { script });
    spec.privileges.dropped = vec!["ALL".to_owned()];
    spec.privileges.no_new_privileges = true;
    spec.privileges.read_only_root = true;
    let (told, _) = case.output_of(&spec).await;
    assert!(told.contains("0000000000000000\n1\n"), "{told}");
    assert!(told.contains("refused") && !place.exists(), "{told}");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probes_add_no_orphans_to_a_program_that_collects_zombies() {
    let case = Case::new(ProcessSubject::with_images().await).await;
    let status = case.run(&Program::Forever).await;
    let pid = pid_of(&status);
    let adopted = || {
        let list = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
        list.unwrap().split_whitespace().count()
    };
    let exec = async |script: &str, variable: &str| {
        let spec = ExecSpec {
            command: ["sh", "-c", script].map(String::from).into(),
            terminal: None,
            stdin: false,
            env: vec![(variable.to_owned(), "1".to_owned())],
        };
        case.runtime().exec(&status.id, &spec).await.unwrap()
    };
    let run = async |script: &str, variable: &str| {
        let mut session = exec(script, variable).await;
        while session.output.recv().await.is_some() {}
        session.exit.await.unwrap().unwrap().exit_code
    };
    let many = "i=0; while [ $i -lt 32 ]; do (sleep 1 &); i=$((i+1)); done";
    assert_eq!(run(many, PROBE_VARIABLE).await, 0);
    let before = adopted();
    assert!(before >= 16, "{before}");

    let daemon = "exec >/dev/null 2>&1; (sleep 1000 &); sleep 1; exit 7";
    assert_eq!(run(daemon, PROBE_VARIABLE).await, 7);
    let mut timed_out = exec("sleep 1000 & echo ready; wait", PROBE_VARIABLE).await;
    timed_out.output.recv().await.unwrap();
    drop(timed_out.output);
    timed_out.exit.await.unwrap().unwrap();
    assert_eq!(adopted(), before);

    assert_eq!(run(daemon, "BY_HAND").await, 7);
    assert_eq!(adopted(), before + 1);
    case.finish().await;
}
