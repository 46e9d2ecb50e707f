//! Commands run beside a container's program.

use bytes::Bytes;
use std::time::Duration;

use super::case::{Case, FifoReader, Subject, in_time, tell_fifo};
use super::program::Program;
use super::specs;
use crate::contract::capabilities::Capability;
use crate::contract::exec::{ExecInput, ExecOutput, ExecSession, ExecSpec, TerminalSize};
use crate::contract::id::ContainerId;
use crate::error::RuntimeError;

pub(super) async fn send(session: &ExecSession, input: ExecInput) {
    let sent = in_time("input", session.input.send(input)).await;
    sent.expect("the session listens");
}

async fn begin<S: Subject>(case: &Case<S>, id: &ContainerId, spec: &ExecSpec) -> ExecSession {
    case.runtime().exec(id, spec).await.expect("it runs")
}

/// Runs a line of shell to its end: code, standard output, standard error.
pub(super) async fn run_script<S: Subject>(
    case: &Case<S>,
    id: &ContainerId,
    script: &str,
) -> (i32, String, String) {
    let script = script.to_owned();
    let told = run(case, id, &Program::Script { script }).await;
    told.expect("it runs")
}

/// Runs a command to its end: code, standard output, standard error.
pub async fn run<S: Subject>(
    case: &Case<S>,
    id: &ContainerId,
    program: &Program,
) -> Result<(i32, String, String), RuntimeError> {
    let spec = specs::exec(case.subject.command(program));
    in_time("exec", async {
        collect(case.runtime().exec(id, &spec).await?).await
    })
    .await
}

/// Everything that a session says: code, standard output, standard error.
pub(super) async fn collect(session: ExecSession) -> Result<(i32, String, String), RuntimeError> {
    let ExecSession {
        input,
        mut output,
        exit,
    } = session;
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    while let Some(chunk) = output.recv().await {
        match chunk {
            ExecOutput::Stdout(bytes) => stdout.extend_from_slice(&bytes),
            ExecOutput::Stderr(bytes) => stderr.extend_from_slice(&bytes),
        }
    }
    let exit = exit.await.expect("an exec tells its end")?;
    drop(input);
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    Ok((exit.exit_code, text(stdout), text(stderr)))
}

/// Streams are separate and the code is the command's.
pub async fn an_exec_has_streams_and_a_code<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    let print = Program::Print {
        stdout: "out\n".to_owned(),
        stderr: "err\n".to_owned(),
        code: 9,
    };
    let result = run(&case, &status.id, &print).await.expect("it runs");
    assert_eq!(result, (9, "out\n".to_owned(), "err\n".to_owned()));
    case.finish().await;
}

/// An exec sees the container's environment.
pub async fn an_exec_sees_the_environment<S: Subject>(case: Case<S>) {
    let mut spec = case.container(&Program::Forever);
    spec.env.push(("ROLE".to_owned(), "leader".to_owned()));
    let status = case.start(&spec).await.expect("it starts");
    let variable = Program::PrintVariable {
        name: "ROLE".to_owned(),
    };
    assert_eq!(
        run(&case, &status.id, &variable).await.expect("it runs").1,
        "leader\n"
    );
    case.finish().await;
}

/// Input reaches the command, and its end ends it.
pub async fn an_exec_takes_input<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    let mut spec = specs::exec(case.subject.command(&Program::Echo));
    spec.stdin = true;
    let session = begin(&case, &status.id, &spec).await;
    send(
        &session,
        ExecInput::Stdin(Bytes::from_static(b"a\0b\xff\n")),
    )
    .await;
    send(&session, ExecInput::StdinClosed).await;
    let (code, stdout, _) = in_time("exec", collect(session)).await.expect("it ends");
    assert_eq!((code, stdout.as_str()), (0, "a\0b\u{fffd}\n"));
    case.finish().await;
}

/// A terminal has the size asked for, and follows a resize.
pub async fn an_exec_with_a_terminal_knows_its_size<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    let mut spec = specs::exec(case.subject.command(&Program::TerminalSize));
    spec.terminal = Some(TerminalSize {
        columns: 111,
        rows: 33,
    });
    spec.stdin = true;
    let mut session = begin(&case, &status.id, &spec).await;
    let new_line = || ExecInput::Stdin(Bytes::from_static(b"\n"));
    if case.subject.sizes_terminals_late() {
        send(&session, new_line()).await;
    }
    read_until(&mut session, "33 111").await;
    let smaller = TerminalSize {
        columns: 80,
        rows: 24,
    };
    send(&session, ExecInput::Resize(smaller)).await;
    send(&session, new_line()).await;
    read_until(&mut session, "24 80").await;
    send(&session, ExecInput::StdinClosed).await;
    assert_eq!(
        in_time("exec", collect(session)).await.expect("it ends").0,
        0
    );
    case.finish().await;
}

/// Reads until the output has these words.
pub(super) async fn read_until(session: &mut ExecSession, wanted: &str) {
    let mut seen = String::new();
    let read = async {
        while !seen.contains(wanted) {
            match session.output.recv().await {
                Some(ExecOutput::Stdout(bytes)) => seen.push_str(&String::from_utf8_lossy(&bytes)),
                other => panic!("{other:?} after {seen:?}"),
            }
        }
    };
    in_time(wanted, read).await;
}

/// A missing command is named.
pub async fn an_exec_of_a_missing_command_is_refused<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    let error = run(&case, &status.id, &Program::Missing)
        .await
        .expect_err("no such program");
    assert!(
        matches!(error, RuntimeError::CommandNotFound { .. }),
        "{error:?}"
    );
    case.finish().await;
}

/// There is no exec in what has ended, nor in what never was.
pub async fn an_exec_needs_a_running_container<S: Subject>(case: Case<S>) {
    let status = case.run(&Program::Forever).await;
    case.stop(&status.id, Duration::ZERO).await;
    let error = run(&case, &status.id, &Program::Exit { code: 0 })
        .await
        .expect_err("it has ended");
    assert!(
        matches!(error, RuntimeError::NotRunning { .. }),
        "{error:?}"
    );
    let nothing = ContainerId::new("no-such-container");
    let error = run(&case, &nothing, &Program::Exit { code: 0 })
        .await
        .expect_err("it never was");
    assert!(matches!(error, RuntimeError::NotFound { .. }), "{error:?}");
    case.finish().await;
}

/// A command whose caller has gone is killed.
pub async fn a_dropped_exec_is_killed<S: Subject>(case: Case<S>) {
    if case.can(Capability::KillDescendants) {
        let status = case.run(&Program::Forever).await;
        let (session, held) = hold(&case, &status.id).await;
        drop(session);
        held.await_end().await;
    }
    case.finish().await;
}

/// A command dies with its container.
pub async fn an_exec_ends_with_its_container<S: Subject>(case: Case<S>) {
    if case.can(Capability::KillDescendants) {
        let status = case.run(&Program::Forever).await;
        let (session, held) = hold(&case, &status.id).await;
        case.stop(&status.id, Duration::ZERO).await;
        held.await_end().await;
        let (code, _, _) = in_time("exec", collect(session)).await.expect("it ran");
        assert_ne!(code, 0);
    }
    case.finish().await;
}

/// What a command has started ends when its caller goes, though the command itself may have ended
/// before.
pub async fn what_an_exec_started_goes_with_its_caller<S: Subject>(case: Case<S>) {
    let runtime = case.runtime();
    if runtime.capabilities().has(Capability::KillDescendants) {
        let status = case.run(&Program::Forever).await;
        let fifo = case.fifo("descendant");
        let name = fifo.display();
        let keep = format!("exec 9>{name}; echo ready >&9; exec sleep 1000");
        for script in [
            // In a session of its own, below a command that goes on.
            format!("setsid sh -c '{keep}' </dev/null >/dev/null 2>&1 & exec sleep 1000"),
            // Holding the output of a command that has ended.
            format!("(setsid sh -c '{keep}' &); exit 0"),
        ] {
            let mut descendant = FifoReader::open(&fifo);
            let spec = specs::exec(case.subject.command(&Program::Script { script }));
            let session = runtime.exec(&status.id, &spec).await.expect("it runs");
            descendant.await_writer().await;
            drop(session);
            descendant.await_end().await;
        }
        let now = runtime.container_status(&status.id).await.expect("it runs");
        assert_eq!(now, status, "the container's own program is not touched");
    }
    case.finish().await;
}

/// A server that a command starts and leaves to itself runs on after the command has ended.
pub async fn what_an_exec_leaves_running_stays<S: Subject>(case: Case<S>) {
    if case.can(Capability::PidNamespace) {
        let status = case.run(&Program::Forever).await;
        let (go, answer) = (case.fifo("go"), case.fifo("answer"));
        let mut server = FifoReader::open(&answer);
        let script = format!(
            "(read line < {}; echo alive > {}; exec sleep 1000) </dev/null >/dev/null 2>&1 &",
            go.display(),
            answer.display()
        );
        let left = run(&case, &status.id, &Program::Script { script }).await;
        assert_eq!(left.expect("it runs").0, 0);
        let _told = tell_fifo(&go);
        server.await_writer().await;
    }
    case.finish().await;
}

/// Starts a command that holds a fifo, and waits until it does.
async fn hold<S: Subject>(case: &Case<S>, id: &ContainerId) -> (ExecSession, FifoReader) {
    let fifo = case.fifo("held");
    let mut held = FifoReader::open(&fifo);
    let spec = specs::exec(case.subject.command(&Program::Hold { fifo }));
    let session = begin(case, id, &spec).await;
    held.await_writer().await;
    (session, held)
}
