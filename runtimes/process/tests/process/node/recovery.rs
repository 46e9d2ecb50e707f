//! What the next agent finds after a reboot, a kill, or work that was cut short.

use super::*;
use pontoon_runtime::ContainerId;

/// Replaces a word in a record, as if the machine had changed under it.
fn falsify(path: &Path, field: &str, value: &str) {
    let text = fs::read_to_string(path).unwrap();
    let begin = text.find(&format!("\"{field}\":")).unwrap() + field.len() + 3;
    let end = begin + text[begin..].find([',', '}']).unwrap();
    fs::write(path, format!("{}{value}{}", &text[..begin], &text[end..])).unwrap();
}

/// Leaves no agent, and a container whose end is not recorded. Returns it with its directory.
async fn cut_power(case: &mut Case<ProcessSubject>) -> (ContainerId, PathBuf) {
    let id = case.run(&Program::Forever).await.id;
    let directory = container_directory(case, "main-0");
    case.subject.kill_supervisor(&id).await;
    case.exit_of(&id).await;
    case.subject.close();
    fs::remove_file(directory.join("exit.json")).unwrap();
    (id, directory)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_reboot_containers_have_ended_and_no_stranger_is_killed() {
    let mut case = case().await;
    let (id, directory) = cut_power(&mut case).await;
    // The same pids belong to somebody else after a reboot: to this test.
    let stat = fs::read_to_string("/proc/self/stat").unwrap();
    let start = stat
        .rsplit_once(')')
        .unwrap()
        .1
        .split_ascii_whitespace()
        .nth(19)
        .unwrap()
        .to_owned();
    for record in ["shim.json", "started.json"] {
        falsify(
            &directory.join(record),
            "pid",
            &std::process::id().to_string(),
        );
        falsify(&directory.join(record), "start", &start);
        falsify(&directory.join(record), "boot_id", "\"another\"");
    }
    case.subject.restart().await;
    match case.runtime().container_status(&id).await.unwrap().state {
        ContainerState::Exited(exit) => {
            assert_eq!(exit.reason, ExitReason::Unknown);
            assert!(exit.message.contains("restarted"), "{exit:?}");
        }
        state => panic!("{state:?}"),
    }
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_a_power_cut_left_empty_do_not_stop_the_runtime() {
    for record in ["shim.json", "started.json", "plan.json"] {
        let mut case = case().await;
        let (id, directory) = cut_power(&mut case).await;
        fs::write(directory.join(record), "").unwrap();
        falsify(
            &directory.join("../../sandbox.json"),
            "boot_id",
            "\"another\"",
        );
        case.subject.restart().await;
        let found = case.runtime().container_status(&id).await;
        let has_ended = found.map(|it| matches!(it.state, ContainerState::Exited(_)));
        assert_eq!(has_ended.ok(), (record != "plan.json").then_some(true));
        case.finish().await;
    }
}

async fn state_of_sandbox(case: &Case<ProcessSubject>) -> SandboxState {
    let status = case.runtime().sandbox_status(&case.sandbox).await;
    status.unwrap().state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_reboot_no_container_starts_in_the_sandboxes_of_before() {
    let mut case = case().await;
    case.subject.restart().await;
    assert_eq!(state_of_sandbox(&case).await, SandboxState::Ready);
    let record = case.subject.state_dir();
    let record = record.join(format!("sandboxes/{}/sandbox.json", case.sandbox));
    falsify(&record, "boot_id", "\"another\"");
    case.subject.restart().await;
    assert_eq!(state_of_sandbox(&case).await, SandboxState::NotReady);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sandbox_whose_network_namespace_has_gone_is_not_ready() {
    let mut case = case().await;
    let name = case.subject.directory().join("netns");
    fs::write(&name, "").unwrap();
    let own = Path::new("/proc/self/ns/net");
    let none = None::<&str>;
    nix::mount::mount(Some(own), &name, none, nix::mount::MsFlags::MS_BIND, none).unwrap();
    let node = case.sandbox.clone();
    case.sandbox_spec.attempt = 1;
    case.sandbox_spec.netns = Some(name.clone());
    case.create_sandbox().await;
    case.subject.restart().await;
    let before = state_of_sandbox(&case).await;
    nix::mount::umount(&name).unwrap();
    case.subject.restart().await;
    let after = state_of_sandbox(&case).await;
    assert_eq!(
        (before, after),
        (SandboxState::Ready, SandboxState::NotReady)
    );
    case.runtime().remove_sandbox(&node).await.unwrap();
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_that_was_cut_short_before_its_shim_can_be_repeated() {
    let mut case = case().await;
    let mut spec = case.container(&Program::Exit { code: 3 });
    spec.name = "other".to_owned();
    case.run_to_end(&spec).await;
    // The agent died after it wrote the plan: there is nothing else in the directory.
    let (old, new) = (
        container_directory(&case, "other-0"),
        container_directory(&case, "main-0"),
    );
    fs::create_dir(&new).unwrap();
    let plan = fs::read_to_string(old.join("plan.json")).unwrap();
    fs::write(new.join("plan.json"), plan.replace("\"other\"", "\"main\"")).unwrap();
    case.subject.restart().await;
    let listed = case.list().await;
    let cut = listed
        .containers
        .iter()
        .find(|container| container.name == "main")
        .unwrap();
    assert_eq!(cut.state, ContainerState::Created);
    spec.name = "main".to_owned();
    assert_eq!(case.run_to_end(&spec).await.exit_code, 3);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sandbox_whose_removal_was_cut_short_is_removed_by_the_next_agent() {
    let mut case = case().await;
    let directory = container_directory(&case, "x");
    fs::remove_dir_all(directory.parent().unwrap()).unwrap();
    case.subject.restart().await;
    let listed = case.list().await;
    assert_eq!(listed.sandboxes.len(), 1, "{listed:?}");
    case.runtime().remove_sandbox(&case.sandbox).await.unwrap();
    assert!(!directory.parent().unwrap().parent().unwrap().exists());
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rubbish_in_the_state_directory_is_removed() {
    let mut case = case().await;
    let rubbish = case
        .subject
        .state_dir()
        .join("sandboxes/half-made-0/containers");
    fs::create_dir_all(&rubbish).unwrap();
    case.subject.restart().await;
    assert!(!rubbish.exists());
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_runs_while_its_state_directory_is_deleted_is_ended_by_the_next_agent() {
    let mut case = case().await;
    let status = case.run(&Program::Forever).await;
    let pid = pid_of(&status);
    case.subject.close();
    fs::remove_dir_all(case.subject.state_dir()).unwrap();
    case.subject.restart().await;
    // One that has ended has no working directory, also while its parent has not asked for it.
    assert!(fs::read_link(format!("/proc/{pid}/cwd")).is_err());
    let listed = case.list().await;
    assert!(listed.sandboxes.is_empty(), "{listed:?}");
    case.finish().await;
}

/// Where the agent of the next tests keeps its state; absent in an ordinary run of the test below.
const AGENT_STATE: &str = "PONTOON_TEST_AGENT_STATE";

/// The body of an agent that another test kills. Run by name, it starts one attempt after the
/// other, from the first that does not exist, and stops every second one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_to_be_killed() {
    let Some(state) = std::env::var_os(AGENT_STATE) else {
        return;
    };
    let shim = vec![std::env::current_exe().unwrap().into(), "__shim".into()];
    let config = bare_config(PathBuf::from(&state), shim);
    let runtime = ProcessRuntime::open(config).await.unwrap();
    let inventory = runtime.list().await.unwrap();
    let sandbox = inventory.sandboxes[0].id.clone();
    let spec = fs::read(Path::new(&state).with_file_name("spec.json")).unwrap();
    let mut spec: ContainerSpec = serde_json::from_slice(&spec).unwrap();
    spec.attempt = inventory.containers.len() as u32;
    println!("opened");
    loop {
        // The last attempt may have been cut short by the last death: it is repeated as an agent
        // repeats it.
        for attempt in [spec.attempt.saturating_sub(1), spec.attempt] {
            let mut again = ContainerSpec {
                attempt,
                ..spec.clone()
            };
            again.env.push(("ATTEMPT".to_owned(), attempt.to_string()));
            let status = runtime.start_container(&sandbox, &again).await.unwrap();
            if attempt % 2 == 1 {
                runtime
                    .stop_container(&status.id, Duration::ZERO)
                    .await
                    .unwrap();
            }
        }
        println!("started");
        spec.attempt += 1;
    }
}

/// Runs the agent above until it has said a word, then for a while longer, and kills it.
fn run_and_kill(state: &Path, word: &str, longer: Duration) {
    let mut agent = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "node::recovery::an_agent_to_be_killed",
            "--nocapture",
        ])
        .env(AGENT_STATE, state)
        .stdout(Stdio::piped())
        .process_group(0)
        .spawn()
        .unwrap();
    let mut stdout = std::io::BufReader::new(agent.stdout.take().unwrap()).lines();
    assert!(
        stdout
            .by_ref()
            .map_while(Result::ok)
            .any(|line| line.contains(word))
    );
    std::thread::sleep(longer);
    let group = Pid::from_raw(-i32::try_from(agent.id()).unwrap());
    kill(group, SIGKILL).unwrap();
    agent.wait().unwrap();
}

/// Hands a spec and the state directory over to the agent above.
fn hand_over(case: &mut Case<ProcessSubject>, spec: &ContainerSpec) -> PathBuf {
    let state = case.subject.state_dir().to_owned();
    fs::write(
        state.with_file_name("spec.json"),
        serde_json::to_vec(spec).unwrap(),
    )
    .unwrap();
    case.subject.close();
    state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_agent_leaves_its_containers_running() {
    let mut case = case().await;
    let ready = case.fifo("ready");
    let mut await_ready = FifoReader::open(&ready);
    let spec = case.container(&Program::HeedTerm { code: 5, ready });
    let state = hand_over(&mut case, &spec);
    run_and_kill(&state, "started", Duration::ZERO);
    await_ready.await_writer().await;
    case.subject.restart().await;
    let found = case.list().await.containers.remove(0);
    assert!(
        matches!(found.state, ContainerState::Running { .. }),
        "{found:?}"
    );
    let exit = case.stop(&found.id, Duration::from_secs(600)).await;
    assert_eq!(exit.exit_code, 5);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_killed_at_any_moment_runs_no_attempt_twice() {
    let mut case = case().await;
    let mark = case.subject.directory().join("mark");
    let spec = case.script(&format!(
        "echo $ATTEMPT >> {}; exec sleep 1000",
        mark.display()
    ));
    let state = hand_over(&mut case, &spec);
    // A busy machine needs later deaths to start anything.
    let is_enough = || fs::read_to_string(&mark).is_ok_and(|it| it.lines().count() >= 4);
    for round in (0..100).take_while(|round| *round < 12 || !is_enough()) {
        // Deaths spread over the time that starts and stops take.
        run_and_kill(&state, "opened", Duration::from_millis(7 * round));
    }
    case.subject.restart().await;
    let containers = case.list().await.containers;
    let of_state = |wanted: fn(&ContainerState) -> bool| {
        containers.iter().filter(|c| wanted(&c.state)).count()
    };
    let begun = of_state(|state| !matches!(state, ContainerState::Created));
    assert!(begun >= 4, "{containers:?}");
    assert!(
        of_state(|state| matches!(state, ContainerState::Running { .. })) >= 1,
        "{containers:?}"
    );
    case.runtime().stop_sandbox(&case.sandbox).await.unwrap();
    let marks = fs::read_to_string(&mark).unwrap();
    let mut attempts: Vec<u32> = marks.lines().map(|line| line.parse().unwrap()).collect();
    let programs = attempts.len();
    attempts.sort();
    attempts.dedup();
    assert_eq!(attempts.len(), programs, "an attempt ran twice: {marks}");
    assert!(
        programs <= begun,
        "{programs} programs for {begun} attempts"
    );
    case.finish().await;
}
