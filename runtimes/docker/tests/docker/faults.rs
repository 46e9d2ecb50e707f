//! What becomes of containers when Docker or the agent dies, hangs or comes back.

use futures::StreamExt;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_runtime::conformance::case::{FifoReader, in_time, pid_of, tell_fifo};
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::conformance::{Case, Subject, images, sample};
use pontoon_runtime::{ContainerState, RuntimeError, RuntimeEvent, SandboxState};
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use crate::DockerSubject;

async fn case() -> Case<DockerSubject> {
    Case::new(DockerSubject::new().await).await
}

fn signal_docker(case: &mut Case<DockerSubject>, signal: Signal) {
    kill(Pid::from_raw(case.subject.engines().dockerd()), signal).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_outlive_a_killed_docker_and_an_end_meanwhile_is_known() {
    let mut case = case().await;
    let stays = case.run(&Program::Forever).await;
    let (go, alive) = (case.fifo("go"), case.fifo("alive"));
    let mut life = FifoReader::open(&alive);
    let script = format!("exec 9>{alive:?}; echo >&9; read line <{go:?}; exit 21");
    let mut spec = case.container(&Program::Script { script });
    spec.name = "ends".to_owned();
    let ends = case.start(&spec).await.unwrap();
    life.await_writer().await;
    signal_docker(&mut case, Signal::SIGKILL);
    let _told = tell_fifo(&go);
    life.await_end().await;
    let refused = case
        .runtime()
        .stop_container(&stays.id, Duration::ZERO)
        .await;
    assert!(
        matches!(refused, Err(RuntimeError::Unavailable { .. })),
        "{refused:?}"
    );
    case.subject.engines().revive_docker();
    case.subject.await_docker().await;
    assert_eq!(case.exit_of(&ends.id).await.exit_code, 21);
    assert_eq!(case.runtime().container_status(&stays.id).await, Ok(stays));
    let sandbox = case.runtime().sandbox_status(&case.sandbox).await.unwrap();
    assert_eq!(sandbox.state, SandboxState::Ready);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_docker_is_unavailable_and_nothing_has_ended() {
    let mut case = case().await;
    let status = case.run(&Program::Forever).await;
    signal_docker(&mut case, Signal::SIGSTOP);
    let mut spec = case.container(&Program::Exit { code: 4 });
    spec.attempt = 1;
    let refused = case.start(&spec).await;
    signal_docker(&mut case, Signal::SIGCONT);
    assert!(
        matches!(refused, Err(RuntimeError::Unavailable { .. })),
        "{refused:?}"
    );
    case.subject.await_docker().await;
    assert_eq!(
        case.runtime().container_status(&status.id).await,
        Ok(status)
    );
    assert_eq!(case.run_to_end(&spec).await.exit_code, 4);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_shim_ends_the_container_once() {
    let case = case().await;
    let status = case.run(&Program::Forever).await;
    let pid = pid_of(&status);
    let facts = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let shim = facts
        .lines()
        .find_map(|line| line.strip_prefix("PPid:\t"))
        .unwrap();
    let name = fs::read_to_string(format!("/proc/{shim}/comm")).unwrap();
    assert_eq!(name, "containerd-shim\n");
    kill(Pid::from_raw(shim.parse().unwrap()), Signal::SIGKILL).unwrap();
    let exit = case.exit_of(&status.id).await;
    assert_eq!(exit.exit_code, 137);
    assert_eq!(
        case.run(&Program::Forever).await.state,
        ContainerState::Exited(exit)
    );
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_pause_container_is_told() {
    let mut case = case().await;
    let mut events = case.runtime().events();
    case.subject
        .engines()
        .docker(&format!("stop {}", case.sandbox));
    let event = in_time("an event", events.next()).await;
    assert_eq!(
        event,
        Some(RuntimeEvent::SandboxNotReady(case.sandbox.clone()))
    );
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn our_containers_without_a_record_are_removed_and_no_others() {
    let mut case = case().await;
    case.run(&Program::Forever).await;
    case.subject.close();
    fs::remove_dir_all(case.subject.directory().join("state")).unwrap();
    let other = "create --name other --label pontoon.instance=test";
    case.subject
        .engines()
        .docker(&format!("{other} {} sh", sample::PLAIN));
    case.subject.restart().await;
    let engines = case.subject.engines();
    assert_eq!(engines.docker("ps --all --format {{.Names}}"), "other");
    engines.docker("rm other");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_while_no_agent_runs_is_logged_once() {
    let mut case = case().await;
    for (attempt, tty) in [(0, false), (1, true)] {
        let go = case.fifo(&format!("go-{attempt}"));
        let long = "head -c 40000 /dev/zero | tr '\\0' x";
        let script = format!("seq 500; read line <{go:?}; seq 501 1000; {long}; echo; printf end");
        let mut spec = case.container(&Program::Script { script });
        (spec.attempt, spec.tty) = (attempt, tty);
        spec.log_path.set_file_name(format!("{attempt}.log"));
        let id = case.start(&spec).await.unwrap().id;
        let first = async {
            while !String::from_utf8_lossy(&case.log(&spec)).contains(" F 500") {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        in_time("the first lines", first).await;
        case.subject.close();
        let _told = tell_fifo(&go);
        case.subject.engines().docker(&format!("wait {id}"));
        case.subject.restart().await;
        case.exit_of(&id).await;
        let text = case.text(&spec).replace('\r', "");
        let lines: String = (1..=1000).map(|line| format!("{line}\n")).collect();
        assert!(
            text == lines + &"x".repeat(40000) + "\nend",
            "tty {tty}: {} bytes",
            text.len()
        );
    }
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loaded_image_outlives_a_prune_and_its_removal_leaves_nothing() {
    let mut case = case().await;
    let runtime = case.runtime();
    // An earlier case may have left them only in Docker.
    images::load(&*runtime).await;
    let variant = sample::Variant::new("pruned", serde_json::json!({"User": "7"}));
    let (before, name) = (listed(&mut case), variant.load(&*runtime).await);
    runtime.remove_image(&name).await.unwrap();
    assert_eq!(listed(&mut case), before);

    let loaded = async || runtime.loaded_images().unwrap().loaded().await.unwrap();
    let images = loaded().await;
    case.subject.engines().docker("image prune --all --force");
    assert!(!listed(&mut case).contains("pontoon.invalid/loaded"));
    assert_eq!(loaded().await, images);
    case.run(&Program::Forever).await;
    drop(runtime);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_removal_of_a_loaded_image_spares_a_build_that_has_taken_its_name() {
    let mut case = case().await;
    let runtime = case.runtime();
    let variant = sample::Variant::new("rebuilt", serde_json::json!({"User": "8"}));
    let name = variant.load(&*runtime).await;
    let mut docker = |words: &str| case.subject.engines().docker(words);
    let container = docker(&format!("create {name} true"));
    let built = docker(&format!("commit {} {name}", container.trim()));
    docker(&format!("rm {}", container.trim()));
    runtime.remove_image(&name).await.unwrap();
    assert_eq!(docker(&format!("images -q --no-trunc {name}")), built);
    // Now the name means Docker's image.
    runtime.remove_image(&name).await.unwrap();
    assert!(!listed(&mut case).contains("rebuilt"));
    drop(runtime);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_image_that_an_earlier_release_loaded_into_docker_outlives_a_prune() {
    let mut case = case().await;
    images::load(&*case.runtime()).await;
    // Release 0.3.0 left the names in Docker and the grants, and had no library.
    fs::remove_dir_all(case.subject.directory().join("state/images/loaded")).unwrap();
    case.subject.restart().await;
    let runtime = case.runtime();
    let store = runtime.loaded_images().unwrap();
    let request = |name: &str| pontoon_runtime::ImageRequest {
        image: name.to_owned(),
        policy: pontoon_runtime::PullPolicy::Never,
        logins: Vec::new(),
    };
    let images = store.loaded().await.unwrap();
    let first = &images[0];
    let details = store.inspect(&request(&first.name)).await.unwrap();
    assert!(store.unmigrated().await.unwrap().contains(first));
    store.migrate().await.unwrap();
    assert_eq!(store.unmigrated().await.unwrap(), []);
    case.subject.engines().docker("image prune --all --force");
    assert_eq!(store.loaded().await.unwrap(), images);
    let after = store.inspect(&request(&first.name)).await.unwrap();
    assert_eq!((after.digest, after.id), (details.digest, details.id));

    // A copy for another node, and a second name, have the same digest.
    let mut copy = first.clone();
    copy.name = format!("{}-copy", first.name);
    let archive = store.export(first).await.unwrap();
    store.import(&copy, archive).await.unwrap();
    let mut second = first.clone();
    second.name = format!("{}-second", first.name);
    store.add_name(first, &second.name).await.unwrap();
    case.subject.engines().docker("image prune --all --force");
    let now = store.loaded().await.unwrap();
    for image in [copy, second] {
        assert!(now.contains(&image), "{now:?}");
        runtime.remove_image(&image.name).await.unwrap();
    }
    case.run(&Program::Forever).await;

    // The list does not depend on the library's copy being sound.
    let blobs = case
        .subject
        .directory()
        .join("state/images/loaded/library/blobs");
    fs::remove_file(blobs.join(first.digest.strip_prefix("sha256:").unwrap())).unwrap();
    let now = store.loaded().await.unwrap();
    assert!(now.iter().all(|it| images.contains(it)), "{now:?}");
    drop(runtime);
    case.finish().await;
}

fn listed(case: &mut Case<DockerSubject>) -> String {
    let listed = case
        .subject
        .engines()
        .docker("images --format={{.Repository}}:{{.Tag}}");
    Vec::from_iter(BTreeSet::from_iter(listed.lines())).join(" ")
}
