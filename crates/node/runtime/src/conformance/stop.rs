//! Stopping and removing.

use std::net::TcpListener;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use super::case::{Case, FifoReader, Subject, in_time, tell_fifo};
use super::program::Program;
use crate::contract::capabilities::Capability;
use crate::contract::id::ContainerId;
use crate::contract::spec::ProcessScope;
use crate::contract::status::{ContainerState, ExitReason, SandboxState};
use crate::error::RuntimeError;
use crate::limits::DRAIN_PAUSE;

/// A grace that is never waited out.
const LONG: Duration = Duration::from_secs(600);

/// A program without a handler that is not process 1 ends by TERM, at once.
pub async fn a_program_ends_by_term<S: Subject>(mut case: Case<S>) {
    if case.subject.has_images() {
        super::processes::choose(&mut case, ProcessScope::Pod).await;
    }
    let status = case.run(&Program::Forever).await;
    let exit = case.stop(&status.id, LONG).await;
    assert_eq!(
        (exit.exit_code, exit.signal, exit.reason),
        (143, Some(15), ExitReason::Error)
    );
    case.finish().await;
}

/// A program that handles TERM ends with its own code.
pub async fn a_program_that_heeds_term_ends_with_its_code<S: Subject>(case: Case<S>) {
    let ready = case.fifo("ready");
    let mut await_ready = FifoReader::open(&ready);
    let status = case.run(&Program::HeedTerm { code: 7, ready }).await;
    await_ready.await_writer().await;
    let exit = case.stop(&status.id, LONG).await;
    assert_eq!(
        (exit.exit_code, exit.signal, exit.reason),
        (7, None, ExitReason::Error)
    );
    case.finish().await;
}

/// A program that ignores TERM is killed when its grace is over.
pub async fn a_deaf_program_is_killed_after_its_grace<S: Subject>(case: Case<S>) {
    let ready = case.fifo("ready");
    let mut await_ready = FifoReader::open(&ready);
    let status = case.run(&Program::DeafToTerm { ready }).await;
    await_ready.await_writer().await;
    let begun = std::time::Instant::now();
    let exit = case.stop(&status.id, Duration::from_millis(300)).await;
    assert_eq!((exit.exit_code, exit.signal), (137, Some(9)));
    assert!(begun.elapsed() >= Duration::from_millis(300));
    case.finish().await;
}

/// A process 1 without a handler runs on in its grace period, and can finish its work. It needs no
/// connection for that.
pub async fn a_program_without_a_handler_serves_its_clients<S: Subject>(case: Case<S>) {
    if case.subject.has_images() {
        let (ready, go) = (case.fifo("ready"), case.fifo("go"));
        let mut await_ready = FifoReader::open(&ready);
        let script = format!("echo ready >{ready:?}; read word <{go:?}; exit 7");
        let status = case.run(&Program::Script { script }).await;
        await_ready.await_writer().await;
        let mut stop = pin!(case.stop(&status.id, LONG));
        let early = tokio::time::timeout(3 * DRAIN_PAUSE, &mut stop).await;
        assert!(early.is_err(), "it has ended early: {early:?}");
        let _told = tell_fifo(&go);
        assert_eq!(stop.await.exit_code, 7);
    }
    case.finish().await;
}

/// A client does not prolong the grace period.
pub async fn a_program_with_a_client_is_killed_after_its_grace<S: Subject>(case: Case<S>) {
    if case.subject.has_images() {
        let (server, _client) = connect(&case).await;
        let begun = std::time::Instant::now();
        let exit = case.stop(&server, Duration::from_millis(300)).await;
        assert_eq!((exit.exit_code, exit.signal), (137, Some(9)));
        assert!(begun.elapsed() >= Duration::from_millis(300));
    }
    case.finish().await;
}

/// Starts a server below a shell, and a client in another container. Returns after an answer.
async fn connect<S: Subject>(case: &Case<S>) -> (ContainerId, ContainerId) {
    let free = TcpListener::bind("0.0.0.0:0").and_then(|listener| listener.local_addr());
    let port = free.expect("a port is free").port();
    let script = format!("nc -ll -p {port} -e cat; exit 1");
    let server = case.run(&Program::Script { script }).await;
    let (request, answer) = (case.fifo("request"), case.fifo("answer"));
    let (_asked, mut answered) = (tell_fifo(&request), FifoReader::open(&answer));
    let script = format!(
        "exec <>{request:?} >{answer:?}; until nc 127.0.0.1 {port}; do sleep 0.02; done; exit 1"
    );
    let mut client = case.container(&Program::Script { script });
    client.name = "client".to_owned();
    client.log_path.set_file_name("client-0.log");
    let client = case.start(&client).await.expect("it starts");
    answered.await_writer().await;
    (server.id, client.id)
}

/// Without grace it is killed at once.
pub async fn without_grace_it_is_killed<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    let exit = case.stop(&status.id, Duration::ZERO).await;
    assert_eq!((exit.exit_code, exit.signal), (137, Some(9)));
    case.finish().await;
}

/// Stopping what has ended changes nothing; stopping what never was is NotFound.
pub async fn stopping_is_idempotent<S: Subject>(case: Case<S>) {
    let spec = case.container(&Program::Exit { code: 5 });
    let status = case.start(&spec).await.expect("it starts");
    let exit = case.exit_of(&status.id).await;
    assert_eq!(case.stop(&status.id, LONG).await, exit);
    assert_eq!(case.stop(&status.id, Duration::ZERO).await, exit);
    let nothing = ContainerId::new("no-such-container");
    let error = case
        .runtime()
        .stop_container(&nothing, LONG)
        .await
        .expect_err("no such container");
    assert!(matches!(error, RuntimeError::NotFound { .. }), "{error:?}");
    case.finish().await;
}

/// Starts a program, and waits until its descendant holds a fifo.
async fn daemonise<S: Subject>(
    case: &Case<S>,
    then_exit: Option<PathBuf>,
) -> (ContainerId, FifoReader) {
    let fifo = case.fifo("descendant");
    let mut descendant = FifoReader::open(&fifo);
    let status = case.run(&Program::Daemonise { fifo, then_exit }).await;
    descendant.await_writer().await;
    (status.id, descendant)
}

/// What a program has started dies with it when it is stopped, even in a session of its own.
pub async fn descendants_die_when_the_container_is_stopped<S: Subject>(case: Case<S>) {
    if !case.can(Capability::KillDescendants) {
        return case.finish().await;
    }
    let (id, descendant) = daemonise(&case, None).await;
    case.stop(&id, Duration::from_millis(100)).await;
    descendant.await_end().await;
    case.finish().await;
}

/// What a program has started dies with it when it ends by itself.
pub async fn descendants_die_when_the_program_ends<S: Subject>(case: Case<S>) {
    if !case.can(Capability::KillDescendants) {
        return case.finish().await;
    }
    let go = case.fifo("go");
    let (id, descendant) = daemonise(&case, Some(go.clone())).await;
    let _told = tell_fifo(&go);
    assert_eq!(case.exit_of(&id).await.exit_code, 0);
    descendant.await_end().await;
    case.finish().await;
}

/// A running container is not removed; an ended one is; an absent one is no error.
pub async fn removal_is_idempotent_and_refuses_what_runs<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    let runtime = case.runtime();
    let remove = || runtime.remove_container(&status.id);
    let error = remove().await.expect_err("it runs");
    assert!(matches!(error, RuntimeError::Busy { .. }), "{error:?}");
    case.stop(&status.id, Duration::ZERO).await;
    remove().await.expect("it has ended");
    remove().await.expect("it is gone");
    assert!(case.list().await.containers.is_empty());
    case.finish().await;
}

/// Stopping a sandbox ends its containers, and no more can be started in it.
pub async fn a_stopped_sandbox_runs_nothing<S: Subject>(case: Case<S>) {
    let mut second = case.container(&Program::Forever);
    second.name = "second".to_owned();
    case.run(&Program::Forever).await;
    case.start(&second).await.expect("it starts");
    let runtime = case.runtime();
    let stop = || in_time("stop of the sandbox", runtime.stop_sandbox(&case.sandbox));
    stop().await.expect("it stops");
    let inventory = case.list().await;
    assert_eq!(inventory.containers.len(), 2);
    assert!(
        inventory
            .containers
            .iter()
            .all(|c| matches!(c.state, ContainerState::Exited(_))),
        "{inventory:?}"
    );
    assert_eq!(inventory.sandboxes[0].state, SandboxState::NotReady);
    if let Some(group) = case.runtime().sandbox_group(&case.sandbox) {
        assert_eq!(group.usage(), (None, None, None), "its cgroup is gone");
    }
    second.attempt = 1;
    let error = case
        .start(&second)
        .await
        .expect_err("the sandbox is stopped");
    assert!(matches!(error, RuntimeError::NotFound { .. }), "{error:?}");
    stop().await.expect("it is stopped");
    let remove = || runtime.remove_sandbox(&case.sandbox);
    remove().await.expect("it goes");
    remove().await.expect("it is gone");
    case.finish().await;
}
