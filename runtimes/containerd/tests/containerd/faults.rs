//! What becomes of containers when parts of containerd die, hang or come back.

use crate::daemon;
use crate::subject_under_test::ContainerdSubject;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_runtime::conformance::case::{entries, in_time, tell_fifo};
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::conformance::{Case, Subject};
use pontoon_runtime::{ContainerId, ContainerStatus, ExitReason, RuntimeError};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A case with a containerd of its own, which it may kill.
async fn case() -> Case<ContainerdSubject> {
    let daemon = Arc::new(daemon::Daemon::start());
    Case::new(ContainerdSubject::new(daemon).await).await
}

/// Programs run on while containerd is away. An end in that time is known when it is back, with its
/// code and all its output.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_end_while_containerd_is_away_is_known_afterwards() {
    let case = case().await;
    let fifo = case.fifo("told");
    let script = format!("read line < {}; echo said; exit 21", fifo.display());
    let spec = case.container(&Program::Script { script });
    let status = case.start(&spec).await.unwrap();
    case.subject.daemon().kill();
    let begun = Instant::now();
    let mut refused = case.runtime().list().await;
    while refused.is_ok() && begun.elapsed() < Duration::from_secs(10) {
        tokio::time::sleep(Duration::from_millis(50)).await;
        refused = case.runtime().list().await;
    }
    assert!(
        matches!(refused, Err(RuntimeError::Unavailable { .. })),
        "{refused:?}"
    );
    let _told = tell_fifo(&fifo);
    case.subject.daemon().start_again();
    status_after_return(&case, &status.id).await;
    let exit = case.exit_of(&status.id).await;
    assert_eq!((exit.exit_code, exit.reason), (21, ExitReason::Error));
    let log = case.log(&spec);
    assert_eq!(entries(&log)[0].text, b"said");
    case.finish().await;
}

/// A containerd that hangs is unavailable within seconds, and nothing counts as ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_containerd_is_unavailable_and_nothing_has_ended() {
    let case = case().await;
    let status = case.run(&Program::Forever).await;
    let daemon = Pid::from_raw(case.subject.daemon().pid());
    kill(daemon, Signal::SIGSTOP).unwrap();
    let begun = Instant::now();
    let mut spec = case.container(&Program::Forever);
    spec.attempt = 1;
    let refused = case.start(&spec).await;
    kill(daemon, Signal::SIGCONT).unwrap();
    assert!(
        matches!(refused, Err(RuntimeError::Unavailable { .. })),
        "{refused:?}"
    );
    // The unanswered pulse ends the call. The limit of the step itself is twice as long as this.
    assert!(
        begun.elapsed() < Duration::from_secs(60),
        "{:?}",
        begun.elapsed()
    );
    let after = status_after_return(&case, &status.id).await;
    assert_eq!(after, status);
    case.finish().await;
}

/// A killed logger ends its container, whose end is then unknown.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_logger_ends_the_container_once() {
    let case = case().await;
    let status = case.run(&Program::Forever).await;
    let own = case.subject.config().state_dir.to_str().unwrap();
    for logger in ContainerdSubject::processes(&["__container-log", own]) {
        // Its child goes with it.
        let _ = kill(logger, Signal::SIGKILL);
    }
    let exit = case.exit_of(&status.id).await;
    assert_eq!((exit.exit_code, exit.reason), (137, ExitReason::Unknown));
    case.finish().await;
}

/// What the state directory no longer explains does not run on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_that_no_record_explains_is_removed() {
    let mut case = case().await;
    let status = case.run(&Program::Forever).await;
    case.subject.close();
    let record = case.subject.config().state_dir.join("sandboxes");
    let record = record.join(case.sandbox.as_str()).join("sandbox.json");
    std::fs::remove_file(record).unwrap();
    case.subject.restart().await;
    let error = case
        .runtime()
        .container_status(&status.id)
        .await
        .unwrap_err();
    assert!(matches!(error, RuntimeError::NotFound { .. }), "{error:?}");
    assert_eq!(case.subject.ctr(&["containers", "ls", "-q"]), "");
    case.finish().await;
}

/// Repeats a call that may be refused while containerd starts.
async fn status_after_return(case: &Case<ContainerdSubject>, id: &ContainerId) -> ContainerStatus {
    let answered = async {
        loop {
            match case.runtime().container_status(id).await {
                Err(RuntimeError::Unavailable { .. }) => {}
                status => return status.unwrap(),
            }
        }
    };
    in_time("an answer", answered).await
}
