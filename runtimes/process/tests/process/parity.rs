//! Thirty pods see the same under `process` as under containerd with runc, except for what
//! `known.rs` lists. Needs root, and `cc` with a static C library.

mod known;
mod pods;
mod view;

use crate::containerd;
use crate::daemon;
use pontoon_runtime::conformance::attempts::{Attempts, renew};
use pontoon_runtime::conformance::case::{FifoReader, in_time};
use pontoon_runtime::conformance::{Case, Subject};
use pontoon_runtime::{ExecSpec, Seccomp, TerminalSize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::subject_under_test::ProcessSubject;
use known::Difference;
use pods::Pod;
use view::View;

/// What the program and an exec of each pod see.
type Views = BTreeMap<(&'static str, &'static str), View>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thirty_pods_see_the_same_under_process_and_containerd() {
    assert_eq!(pods::all().len(), 30);
    let built = tempfile::tempdir().unwrap();
    let observer = built.path().join("observe");
    build(&observer);
    let daemon = daemon::Daemon::shared();
    let (ours, theirs) = tokio::join!(
        Box::pin(async { observe_all(ProcessSubject::with_images().await, &observer).await }),
        Box::pin(async {
            observe_all(containerd::ContainerdSubject::new(daemon).await, &observer).await
        }),
    );
    let found = differences(&ours, &theirs);
    let known = known::all();
    let mut new: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for it in &found {
        if !known.iter().any(|row| (row.covers)(it)) {
            let what = format!(
                "{}: {:?}, with containerd {:?}",
                it.subject, it.process, it.containerd
            );
            new.entry(what)
                .or_default()
                .push(format!("{} ({})", it.pod, it.observer));
        }
    }
    let line = |(what, pods): (&String, &Vec<String>)| {
        format!("{what}, in {} and {} more\n", pods[0], pods.len() - 1)
    };
    assert!(
        new.is_empty(),
        "mend these, or list them:\n{}",
        new.iter().map(line).collect::<String>()
    );
    let is_gone = |row: &&known::Known| row.occurs_here && !found.iter().any(row.covers);
    let gone: Vec<_> = known.iter().filter(is_gone).map(|row| row.reason).collect();
    assert_eq!(
        gone, [""; 0],
        "remove these here and in docs/contributing/testing.md"
    );
}

fn build(program: &Path) {
    let source = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/process/parity/observe.c"
    );
    let mut compiler = Command::new("cc");
    let output = compiler
        .args(["-static", source, "-o"])
        .arg(program)
        .output();
    let output = output.expect("packages gcc and libc6-dev are needed");
    assert!(output.status.success(), "{output:?}");
}

async fn observe_all<S: Subject>(subject: S, observer: &Path) -> Views {
    let (mut case, mut views) = (Case::new(subject).await, Views::new());
    for (number, pod) in pods::all().iter().enumerate() {
        let _network = renew(&mut case, |spec| spec.processes = pod.processes).await;
        if pod.host_network {
            let runtime = case.runtime();
            runtime.remove_sandbox(&case.sandbox).await.unwrap();
            case.sandbox_spec.netns = None;
            case.sandbox = runtime.create_sandbox(&case.sandbox_spec).await.unwrap();
        }
        let main = Attempts::of(&case, &format!("main-{number}"));
        if number == 0 {
            fs::copy(observer, main.shared.join("observe")).unwrap();
        }
        let [program, exec] = observe(&case, pod, main).await;
        views.extend([((pod.name, "program"), program), ((pod.name, "exec"), exec)]);
    }
    case.finish().await;
    views
}

async fn observe<S: Subject>(case: &Case<S>, pod: &Pod, mut main: Attempts) -> [View; 2] {
    let runtime = case.runtime();
    if let Some(image) = pod.image {
        main.spec.image = image().load(&*runtime).await;
    }
    (pod.change)(&mut main);
    let [program, exec, fifo] =
        ["program", "exec", "ready"].map(|it| format!("/shared/{}.{it}", main.spec.name));
    let mut ready = FifoReader::open(&case.fifo(&fifo[1..]));
    let calls = (main.spec.privileges.seccomp != Seccomp::Unconfined).then_some("calls");
    let command = |file| ["/shared/observe", file].into_iter().chain(calls);
    main.advance(&command(&program).chain([&*fifo]).collect::<Vec<_>>());
    let started = main.launch(case).await;
    let id = started
        .unwrap_or_else(|error| panic!("{}: {error}", pod.name))
        .id;
    ready.await_writer().await;
    let size = TerminalSize {
        columns: 100,
        rows: 40,
    };
    let beside = ExecSpec {
        command: command(&exec).map(str::to_owned).collect(),
        terminal: main.spec.tty.then_some(size),
        stdin: main.spec.stdin,
        env: Vec::new(),
    };
    let session = runtime.exec(&id, &beside).await.unwrap();
    let exit = in_time("the exec", session.exit).await.unwrap().unwrap();
    assert_eq!(exit.exit_code, 0, "{}", pod.name);
    let read = |file: &String| fs::read_to_string(case.subject.directory().join(&file[1..]));
    let views = [&program, &exec].map(|file| view::read(&read(file).unwrap()));
    for view in &views {
        assert!(view.contains_key("mount /") && view.contains_key("status CapEff"));
        assert_eq!(view.contains_key("call 0"), calls.is_some());
    }
    views
}

fn differences<'a>(ours: &'a Views, theirs: &'a Views) -> Vec<Difference<'a>> {
    let mut found = Vec::new();
    for (&(pod, observer), ours) in ours {
        let theirs = &theirs[&(pod, observer)];
        for subject in ours.keys().chain(theirs.keys()).collect::<BTreeSet<_>>() {
            let value = |view: &View| {
                view.get(subject)
                    .map(|it| it.join("; "))
                    .unwrap_or_default()
            };
            let (process, containerd) = (value(ours), value(theirs));
            if process != containerd {
                found.push(Difference {
                    pod,
                    observer,
                    subject,
                    process,
                    containerd,
                });
            }
        }
    }
    found
}
