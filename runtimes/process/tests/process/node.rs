//! What only the process runtime does, on the node itself. Needs root, as the agent does for a
//! whole pod.

mod recovery;

use crate::subject_under_test::{ProcessSubject, subject};
use nix::sys::signal::{SIGCONT, SIGKILL, SIGSTOP, SIGUSR2, SigHandler, Signal, kill, signal};
use nix::unistd::Pid;
use pontoon_fixtures::until;
use pontoon_process::{OpenError, ProcessConfig, ProcessRuntime};
use pontoon_runtime::conformance::attempts::volume;
use pontoon_runtime::conformance::case::{FifoReader, entries, in_time, pid_of};
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::conformance::{Case, Subject, exec, specs};
use pontoon_runtime::log::files_of;
use pontoon_runtime::{
    ContainerSpec, ContainerState, ExecSession, ExitReason, Mount, RunAs, Runtime, RuntimeError,
    SandboxState,
};
use std::ffi::OsString;
use std::fs;
use std::io::BufRead;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

async fn case() -> Case<ProcessSubject> {
    assert!(
        nix::unistd::geteuid().is_root(),
        "these tests need root: run them as root"
    );
    Case::new(subject().await).await
}

/// A runtime without cgroups or images.
fn bare_config(state_dir: PathBuf, shim_command: Vec<OsString>) -> ProcessConfig {
    ProcessConfig {
        state_dir,
        shim_command,
        cgroup_parent: None,
        images: None,
    }
}

fn container_directory(case: &Case<ProcessSubject>, name: &str) -> PathBuf {
    case.subject
        .state_dir()
        .join(format!("sandboxes/{}/containers/{name}", case.sandbox))
}

/// The supervisor of the case's container.
fn shim_of(case: &Case<ProcessSubject>) -> i32 {
    let record = container_directory(case, "main-0").join("shim.json");
    let record = fs::read_to_string(record).unwrap();
    let number = record.strip_prefix("{\"pid\":").unwrap();
    number.split(',').next().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn containers_of_a_pod_share_its_network_namespace() {
    let mut holder = Command::new("unshare")
        .args(["--net", "sh", "-c", "echo ready; read end"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    std::io::BufReader::new(holder.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    let mut case = case().await;
    case.sandbox_spec.attempt = 1;
    let netns = PathBuf::from(format!("/proc/{}/ns/net", holder.id()));
    case.sandbox_spec.netns = Some(netns.clone());
    let node = case.sandbox.clone();
    case.create_sandbox().await;
    let expected = fs::read_link(&netns)
        .unwrap()
        .to_string_lossy()
        .into_owned();
    let spec = case.script("readlink /proc/self/ns/net; hostname; cat /etc/hostname || hostname");
    let (told, _) = case.output_of(&spec).await;
    let told: Vec<_> = told
        .lines()
        .filter(|line| !line.starts_with("cat"))
        .collect();
    assert_eq!(told, [expected.as_str(), "conformance", "conformance"]);
    let mut second = case.container(&Program::Forever);
    second.name = "second".to_owned();
    let status = case.start(&second).await.unwrap();
    let print = Program::PrintVariable {
        name: "(readlink /proc/self/ns/net)".to_owned(),
    };
    let (_, stdout, _) = exec::run(&case, &status.id, &print).await.unwrap();
    assert_eq!(stdout.trim(), expected);
    drop(holder.stdin.take());
    holder.wait().unwrap();
    case.runtime().remove_sandbox(&node).await.unwrap();
    case.finish().await;
}

#[tokio::test]
async fn a_sandbox_without_its_network_namespace_is_not_made() {
    let case = case().await;
    let mut spec = case.sandbox_spec.clone();
    spec.attempt = 1;
    spec.netns = Some(PathBuf::from("/run/netns/no-such-namespace"));
    let error = case.runtime().create_sandbox(&spec).await.unwrap_err();
    assert!(matches!(error, RuntimeError::NotFound { .. }), "{error:?}");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_rotate_at_ten_mebibytes() {
    let case = case().await;
    let spec = case.script(
        "yes 0123456789012345678901234567890123456789 | head -c 25000000; echo; echo the end",
    );
    assert_eq!(case.run_to_end(&spec).await.exit_code, 0);
    let files = files_of(&spec.log_path);
    assert!(files.len() > 1 && files.len() <= 5, "{files:?}");
    for file in &files {
        assert!(
            fs::metadata(file).unwrap().len() < (10 << 20) + (256 << 10),
            "{file:?}"
        );
    }
    let last = fs::read(files.last().unwrap()).unwrap();
    assert_eq!(entries(&last).last().unwrap().text, b"the end");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_can_have_a_terminal_and_another_user() {
    let case = case().await;
    let mut spec = case.script("test -t 0 && test -t 1 && test -t 2 && id -u && id -g && id -G");
    spec.tty = true;
    spec.run_as = Some(RunAs {
        uid: 1234,
        gid: Some(2345),
        groups: vec![3456],
        strict: false,
    });
    let (told, exit) = case.output_of(&spec).await;
    assert_eq!(
        (told.as_str(), exit.exit_code),
        ("1234\r\n2345\r\n2345 3456\r\n", 0)
    );
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_sees_its_own_processes_only_and_no_foreign_descriptors() {
    let case = case().await;
    let spec = case.script(
        "ls -d /proc/[0-9]* | wc -l; ls /proc/$$/fd | tr '\\n' ' '; env | sort | cut -d= -f1",
    );
    let (told, _) = case.output_of(&spec).await;
    let mut lines = told.lines();
    assert!(
        lines.next().unwrap().trim().parse::<u32>().unwrap() <= 4,
        "{told}"
    );
    let rest: Vec<_> = lines.collect();
    // The shell has one of its own while it runs a pipeline.
    let foreign = rest[0]
        .split(' ')
        .filter_map(|fd| fd.parse::<u32>().ok())
        .filter(|fd| *fd > 10);
    assert_eq!(foreign.count(), 0, "{told}");
    assert!(!told.contains("CARGO"), "{told}");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_inside_a_volume_and_a_single_file_are_shown() {
    let case = case().await;
    let (outer, inner) = (
        case.subject.directory().join("outer"),
        case.subject.directory().join("inner"),
    );
    fs::create_dir(&outer).unwrap();
    fs::create_dir(&inner).unwrap();
    let file = case.subject.directory().join("file");
    fs::write(&file, "one file\n").unwrap();
    let mut spec = case.script(
        "echo a > /pontoon-outer/a; echo b > /pontoon-outer/below/inner/b; cat /etc/pontoon/app.conf; \
                       head -n 1 /etc/passwd; touch /etc/pontoon/app.conf 2>/dev/null || echo refused",
    );
    spec.mounts = vec![
        volume(&outer, "/pontoon-outer"),
        volume(&inner, "/pontoon-outer/below/inner"),
        Mount {
            read_only: true,
            ..volume(&file, "/etc/pontoon/app.conf")
        },
    ];
    let (told, exit) = case.output_of(&spec).await;
    assert!(
        told.starts_with("one file\nroot:") && told.ends_with("refused\n"),
        "{told}"
    );
    assert_eq!(exit.exit_code, 0);
    assert!(
        outer.join("a").exists() && inner.join("b").exists() && !Path::new("/etc/pontoon").exists()
    );
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_that_cannot_be_shown_is_named() {
    let case = case().await;
    let gone = case.subject.directory().join("gone");
    let mut spec = case.container(&Program::Exit { code: 0 });
    let file = case.subject.directory().join("file");
    fs::write(&file, "").unwrap();
    for (source, words) in [
        (&gone, gone.to_str().unwrap()),
        (&file, "a file cannot be shown over a directory"),
    ] {
        spec.mounts = vec![volume(source, "/srv")];
        let error = case.start(&spec).await.unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
        spec.attempt += 1;
    }
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_state_directory_has_one_agent() {
    let case = case().await;
    let error = ProcessRuntime::open(case.subject.config().clone())
        .await
        .unwrap_err();
    assert!(matches!(error, OpenError::InUse { .. }), "{error:?}");
    case.finish().await;
}

#[tokio::test]
async fn a_shim_command_that_does_not_work_is_told_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let config = bare_config(directory.path().join("state"), vec!["/bin/false".into()]);
    let error = ProcessRuntime::open(config).await.unwrap_err();
    assert!(matches!(error, OpenError::Shim { .. }), "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_left_when_a_sandbox_is_removed() {
    let case = case().await;
    let parent = case.subject.config().cgroup_parent.clone().unwrap();
    let groups = || {
        // Version 2 alone is mounted at the top; otherwise each hierarchy is one level below.
        let hierarchies = fs::read_dir("/sys/fs/cgroup").unwrap().flatten();
        let mut roots: Vec<_> = hierarchies.map(|hierarchy| hierarchy.path()).collect();
        roots.push(PathBuf::from("/sys/fs/cgroup"));
        roots
            .iter()
            .filter(|root| root.join(&parent).exists())
            .count()
    };
    let status = case.run(&Program::Forever).await;
    assert!(groups() > 0);
    let pid = pid_of(&status);
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
    case.runtime().remove_sandbox(&case.sandbox).await.unwrap();
    assert_eq!(groups(), 0);
    assert!(!Path::new(&format!("/proc/{pid}/cmdline")).exists());
    assert_eq!(
        fs::read_dir(case.subject.state_dir().join("sandboxes"))
            .unwrap()
            .count(),
        0
    );
    let own = case.subject.directory().display().to_string();
    assert!(!mounts.contains(&own), "a mount reached the node: {mounts}");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shim_is_small() {
    let case = case().await;
    case.run(&Program::Forever).await;
    let pid = shim_of(&case);
    let rollup = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap();
    // Clean pages are the binary's own, and relocated ones are shared with the zygote.
    let dirty = rollup
        .lines()
        .find(|line| line.starts_with("Private_Dirty:"))
        .unwrap();
    let dirty: u64 = dirty
        .split_ascii_whitespace()
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();
    assert!(dirty < 512, "{dirty} KiB of its own: {rollup}");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_death_of_the_zygote_ends_no_container_and_prevents_none() {
    containers_start_after_the_zygote_got(SIGKILL, "(zombie)").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_zygote_is_replaced() {
    containers_start_after_the_zygote_got(SIGSTOP, "(stopped)").await;
}

/// The kernel gives the number of an ended mount namespace to the next one that is made.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_container_that_shares_processes_kills_no_stranger() {
    use std::io::Write;
    let mut case = case().await;
    case.runtime().remove_sandbox(&case.sandbox).await.unwrap();
    case.sandbox_spec.attempt += 1;
    case.sandbox_spec.processes = pontoon_runtime::ProcessScope::Pod;
    case.create_sandbox().await;
    let spec = case.script("exec sleep 1000");
    let started = case.start(&spec).await.unwrap();
    let pid = pid_of(&started);
    let shim = Pid::from_raw(shim_of(&case));
    kill(shim, SIGSTOP).unwrap();
    kill(Pid::from_raw(pid), SIGKILL).unwrap();
    let status = || fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    until("end of the program", async || status().contains("(zombie)")).await;

    let echoes = |cat: &mut std::process::Child| {
        let mut output = std::io::BufReader::new(cat.stdout.as_mut().unwrap());
        cat.stdin.as_mut().unwrap().write_all(b"\n").is_ok()
            && output.read_line(&mut String::new()).unwrap() == 1
    };
    let mut command = Command::new("unshare");
    (command.args(["--mount", "cat"]).stdin(Stdio::piped())).stdout(Stdio::piped());
    let mut strangers: Vec<_> = (0..16).map(|_| command.spawn().unwrap()).collect();
    assert!(strangers.iter_mut().all(echoes));
    kill(shim, SIGCONT).unwrap();
    case.exit_of(&started.id).await;
    for mut stranger in strangers {
        assert!(echoes(&mut stranger), "a stranger was killed");
        stranger.wait().unwrap();
    }
    case.finish().await;
}

async fn containers_start_after_the_zygote_got(signal: Signal, then: &str) {
    let case = case().await;
    let first = case.run(&Program::Forever).await;
    let state = case.subject.state_dir().to_str().unwrap();
    let is_ours = |pid: &i32| {
        let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        read("comm") == "pontoon-zygote\n" && read("cmdline").contains(state)
    };
    let all = fs::read_dir("/proc").unwrap().flatten();
    let pids = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let zygotes: Vec<i32> = pids.filter(is_ours).collect();
    assert!(!zygotes.is_empty());
    for pid in zygotes {
        // A fork has its name too, and may just have ended.
        let _ = kill(Pid::from_raw(pid), signal);
        let has_ended = async || {
            let status = fs::read_to_string(format!("/proc/{pid}/status"));
            status.map_or(true, |it| it.contains(then) || it.contains("(zombie)"))
        };
        until("end of the zygote", has_ended).await;
    }
    let mut second = case.container(&Program::Forever);
    second.name = "second".to_owned();
    let second = case.start(&second).await.unwrap();
    assert!(matches!(second.state, ContainerState::Running { .. }));
    let now = case.runtime().container_status(&first.id).await;
    assert_eq!(now.unwrap(), first);
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exec_whose_agent_died_before_it_began_runs_nothing_and_ends() {
    let case = case().await;
    case.run(&Program::Forever).await;
    let (directory, mark) = (
        container_directory(&case, "main-0"),
        case.subject.directory().join("mark"),
    );
    let mut agent = Command::new("true").spawn().unwrap();
    agent.wait().unwrap();
    let request = directory.join("exec-1-0");
    let words = serde_json::json!({"command": ["touch", mark], "env": [], "agent": agent.id()});
    fs::write(&request, words.to_string()).unwrap();
    let mut helper = tokio::process::Command::new(std::env::current_exe().unwrap());
    helper.args(["__shim", "exec"]).args([&directory, &request]);
    let status = in_time("end of the helper", helper.kill_on_drop(true).status()).await;
    assert!(!status.unwrap().success() && !mark.exists());
    let failure = fs::read_to_string(directory.join("exec-1-0.failed")).unwrap();
    assert!(failure.contains("agent"), "{failure}");
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shim_that_does_not_obey_is_killed_with_its_container() {
    let case = case().await;
    let status = case.run(&Program::Forever).await;
    let pid = pid_of(&status);
    kill(Pid::from_raw(shim_of(&case)), SIGSTOP).unwrap();
    let exit = case.stop(&status.id, Duration::ZERO).await;
    assert_eq!((exit.reason, exit.exit_code), (ExitReason::Unknown, 137));
    assert!(
        fs::read_to_string(format!("/proc/{pid}/cmdline"))
            .unwrap_or_default()
            .is_empty()
    );
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_with_many_entries_can_take_one_more() {
    let case = case().await;
    let crowded = case.subject.directory().join("crowded");
    fs::create_dir(&crowded).unwrap();
    for number in 0..1500 {
        fs::write(crowded.join(number.to_string()), "").unwrap();
    }
    let source = case.subject.directory().join("volume");
    fs::create_dir(&source).unwrap();
    let mut spec = case.script(&format!("ls {} | wc -l; ulimit -n", crowded.display()));
    spec.mounts = vec![volume(source, crowded.join("new"))];
    let (told, _) = case.output_of(&spec).await;
    let limit = nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE)
        .unwrap()
        .0;
    assert_eq!(told, format!("1501\n{limit}\n"));
    assert!(!crowded.join("new").exists());
    case.finish().await;
}

/// Not a benchmark, which `make bench` has: a guard against a sleep or a poll on the way. That would
/// delay every start, so one quick start is enough.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_takes_no_pauses() {
    let case = case().await;
    let mut spec = case.container(&Program::Forever);
    spec.command = vec!["/bin/sleep".to_owned(), "1000".to_owned()];
    let mut fastest = Duration::MAX;
    while fastest >= Duration::from_millis(250) {
        spec.attempt += 1;
        assert!(spec.attempt < 300, "no start took less than {fastest:?}");
        let begun = Instant::now();
        let status = case.start(&spec).await.unwrap();
        fastest = fastest.min(begun.elapsed());
        case.stop(&status.id, Duration::ZERO).await;
    }
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oom_score_that_cannot_be_set_is_said() {
    let case = case().await;
    let mut spec = case.container(&Program::Forever);
    spec.oom_score_adj = -997;
    let status = case.start(&spec).await.unwrap();
    let pid = pid_of(&status);
    let have = fs::read_to_string(format!("/proc/{pid}/oom_score_adj")).unwrap();
    assert_eq!(
        have.trim() == "-997",
        status.warnings.is_empty(),
        "{have} {:?}",
        status.warnings
    );
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_state_directory_is_private() {
    let case = case().await;
    let mode = fs::metadata(case.subject.state_dir().join("sandboxes"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o077, 0);
    case.finish().await;
}

/// Zombies of a process that the kernel knows by this name.
fn zombies(name: &str) -> usize {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let stats = processes.filter_map(|p| fs::read_to_string(p.path().join("stat")).ok());
    stats
        .filter(|stat| stat.contains(&format!("({name}) Z")))
        .count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_execs_nor_containers_leave_zombies() {
    let case = case().await;
    // Orphans come to this process, which does not reap them: the first process of a container
    // image does not either.
    nix::sys::prctl::set_child_subreaper(true).unwrap();
    let status = case.run(&Program::Forever).await;
    let name = "pontoon-z";
    let program = case.subject.directory().join(name);
    std::os::unix::fs::symlink(fs::canonicalize("/bin/sleep").unwrap(), &program).unwrap();
    let fifo = case.fifo("held");
    let mut held = FifoReader::open(&fifo);
    let (program, fifo) = (program.display(), fifo.display());
    let script = format!("{program} 1000 & exec 9>{fifo}; echo ready >&9; {program} 1000");
    let spec = specs::shell(&script);
    let session = case.runtime().exec(&status.id, &spec).await.unwrap();
    held.await_writer().await;
    let ExecSession { output, exit, .. } = session;
    drop(output);
    // The exit is told once everything has been reaped.
    let _ = in_time("end of the exec", exit).await.unwrap();
    held.await_end().await;
    assert_eq!(zombies(name), 0);
    let shim = PathBuf::from(format!("/proc/{}", shim_of(&case)));
    case.stop(&status.id, Duration::ZERO).await;
    assert!(!shim.exists(), "the shim is not reaped");
    nix::sys::prctl::set_child_subreaper(false).unwrap();
    case.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_can_open_terminals_and_hears_every_signal() {
    let case = case().await;
    let words = case.subject.directory().join("words");
    fs::write(&words, "").unwrap();
    // As an agent that was started by nohup.
    // SAFETY: ignoring a signal runs no code of ours.
    unsafe { signal(SIGUSR2, SigHandler::SigIgn) }.unwrap();
    let mut spec = case.script(
        "grep SigIgn /proc/self/status; umask; script -qec 'test -t 1 && echo terminal' /dev/null",
    );
    // As the agent shows the file for termination messages, which does not exist on the node.
    spec.mounts = vec![volume(words, "/dev/pontoon-words")];
    spec.run_as = Some(RunAs {
        uid: 1234,
        gid: None,
        groups: Vec::new(),
        strict: false,
    });
    let (told, _) = case.output_of(&spec).await;
    let told: Vec<_> = told.split_whitespace().collect();
    // Those above 31 are real-time signals, two of which the C library keeps for itself.
    let ignored = u64::from_str_radix(told[1], 16).unwrap() & 0x7fff_ffff;
    assert_eq!((ignored, &told[2..]), (0, ["0022", "terminal"].as_slice()));
    case.finish().await;
}
