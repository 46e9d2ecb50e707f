//! Commands beside a container's program, and callers who attach to the program itself.

use bollard::models::{ExecConfig, ExecInspectResponse};
use bollard::query_parameters::{ResizeContainerTTYOptions, ResizeExecOptions};
use futures::StreamExt;
use jiff::Timestamp;
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::internal::ExecOverrides;
use pontoon_runtime::limits::{EXEC_CHUNK_BYTES, EXEC_QUEUE_CHUNKS};
use pontoon_runtime::log::LogStream;
use pontoon_runtime::runc::{family, refusal};
use pontoon_runtime::{
    ExecExit, ExecInput, ExecOutput, ExecSession, ExecSpec, RuntimeError, TerminalSize,
};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::codec::FramedRead;
use tokio_util::task::AbortOnDropHandle;

use super::container::{KILLED, docker_exit_code};
use super::{Container, Inner, blocking, unavailable};
use crate::daemon::{CallError, Connection, Daemon};
use crate::frames::Frames;
use crate::limits::{EXEC_PAUSE, KILL_WAIT, PULSE_WAIT, RETRY_PAUSE};

/// Docker leaves a terminal at some sequence of keys. Its default holds back Ctrl-P, which shells
/// use. Nobody types this one.
const DETACH_KEYS: &str = "ctrl-@,ctrl-_,ctrl-@,ctrl-_,ctrl-@,ctrl-_";

/// Ctrl-D.
const END_OF_FILE: &[u8] = b"\x04";

static NUMBER: AtomicU64 = AtomicU64::new(0);

type Output = FramedRead<ReadHalf<Connection>, Frames>;

/// Whose streams a session has.
#[derive(Clone)]
enum Target {
    Command {
        id: String,
        group: Group,
        marker: String,
    },
    Program(Arc<Container>),
}

#[derive(Clone)]
struct Session {
    daemon: Arc<Daemon>,
    target: Target,
    terminal: bool,
}

pub(super) async fn exec(
    inner: &Inner,
    container: &Container,
    group: Group,
    spec: &ExecSpec,
    overrides: &ExecOverrides,
) -> Result<ExecSession, RuntimeError> {
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    let marker = family::marker(&format!("{}-{number}", Timestamp::now().as_millisecond()));
    let env = spec
        .env
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    let terminal = spec.terminal.is_some();
    let config = ExecConfig {
        // Also for an empty input. Otherwise the command would get the node's own /dev/null, and
        // could change its mode.
        attach_stdin: Some(true),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        tty: Some(terminal),
        console_size: spec
            .terminal
            .map(|size| vec![size.rows.into(), size.columns.into()]),
        detach_keys: Some(DETACH_KEYS.to_owned()),
        env: Some(env.chain([marker.clone()]).collect()),
        cmd: Some(spec.command.clone()),
        // Docker adds the groups of /etc/group only if it is given no group.
        user: overrides.user.as_ref().map(|it| match it.memberships[..] {
            [] => format!("{}:{}", it.uid, it.gid),
            _ => it.uid.to_string(),
        }),
        working_dir: overrides
            .working_dir
            .as_ref()
            .map(|it| it.display().to_string()),
        ..Default::default()
    };
    let daemon = inner.daemon.clone();
    let client = daemon.ready().await?;
    let made = daemon
        .call(client.create_exec(container.id.as_str(), config))
        .await;
    let id = made.map_err(|error| unless_ended(container, error))?.id;
    let target = Target::Command {
        id: id.clone(),
        group,
        marker,
    };
    let session = Session {
        daemon,
        target,
        terminal,
    };
    // In a task of its own: a caller who gives up drops the session, which ends the command.
    let started = tokio::spawn(session.start(id, spec.clone())).await;
    started.map_err(|error| unavailable("exec", error))?
}

pub(super) async fn attach(
    inner: &Inner,
    container: Arc<Container>,
) -> Result<ExecSession, RuntimeError> {
    let attached = connect(&inner.daemon, &container, "stdout=1&stderr=1").await;
    let attached = attached.map_err(|error| unless_ended(&container, error))?;
    let session = Session {
        daemon: inner.daemon.clone(),
        terminal: container.record().tty,
        target: Target::Program(container),
    };
    let (output, _) = session.split(attached);
    Ok(session.serve(output, None))
}

async fn connect(
    daemon: &Daemon,
    container: &Container,
    streams: &str,
) -> Result<Connection, CallError> {
    let id = &container.id;
    let path = format!("/containers/{id}/attach?stream=1&{streams}&detachKeys={DETACH_KEYS}");
    daemon.upgrade(&path, String::new()).await
}

fn unless_ended(container: &Container, error: CallError) -> RuntimeError {
    match error {
        CallError::Absent(_) | CallError::Conflict(_) => container.not_running(),
        error => error.into(),
    }
}

impl Session {
    async fn start(self, id: String, spec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        let body = json!({"Tty": self.terminal}).to_string();
        let connection = self
            .daemon
            .upgrade(&format!("/exec/{id}/start"), body)
            .await?;
        let (mut output, input) = self.split(connection);
        let decided = self.ask_until(&id, |told| told.pid > Some(0) || told.exit_code.is_some());
        if self.daemon.call(decided).await?.pid <= Some(0) {
            // Docker writes runc's refusal into the output.
            let said = timeout(PULSE_WAIT, output.next()).await.ok().flatten();
            let said = said
                .and_then(Result::ok)
                .map(|(_, bytes)| bytes)
                .unwrap_or_default();
            let program = spec.command.first().map_or("", String::as_str);
            return Err(refusal::read(
                program,
                String::from_utf8_lossy(&said).trim(),
            ));
        }
        if let Some(size) = spec.terminal {
            // Docker 20.10 takes a size only after the start. The command may have ended by then.
            let _ = self.resize(size).await;
        }
        let mut input = Some(input);
        if !spec.stdin && !self.terminal {
            self.close(input.take()).await;
        }
        Ok(self.serve(output, input))
    }

    fn split(&self, connection: Connection) -> (Output, WriteHalf<Connection>) {
        let (output, input) = tokio::io::split(connection);
        let form = match self.terminal {
            true => Frames::Terminal,
            false => Frames::Multiplexed,
        };
        (
            FramedRead::with_capacity(output, form, EXEC_CHUNK_BYTES),
            input,
        )
    }

    /// Connects the caller with the streams.
    fn serve(self, from: Output, to: Option<WriteHalf<Connection>>) -> ExecSession {
        let (sender, output) = mpsc::channel(EXEC_QUEUE_CHUNKS);
        let (input, typed) = mpsc::channel(EXEC_QUEUE_CHUNKS);
        let (done, exit) = oneshot::channel();
        let typing = AbortOnDropHandle::new(tokio::spawn(self.clone().carry_input(typed, to)));
        tokio::spawn(async move {
            let code = tokio::select! {
                code = self.carry_output(from, &sender) => code,
                () = sender.closed() => Err(CallError::gone("the caller has left")),
            };
            // Docker cannot end a command.
            if let (Err(_), Target::Command { group, marker, .. }) = (&code, self.target)
                && let Err(error) = blocking(move || family::end(&group, &marker)).await
            {
                tracing::warn!(%error, "a command may run on");
            }
            drop((sender, typing));
            // An error means that the caller has dropped the session.
            let _ = done.send(
                code.map(|exit_code| ExecExit { exit_code })
                    .map_err(Into::into),
            );
        });
        ExecSession {
            input,
            output,
            exit,
        }
    }

    /// Hands all output over; returns the exit code.
    async fn carry_output(
        &self,
        mut from: Output,
        to: &mpsc::Sender<ExecOutput>,
    ) -> Result<i32, CallError> {
        while let Some(piece) = from.next().await {
            let piece = match piece {
                Ok((LogStream::Stdout, bytes)) => ExecOutput::Stdout(bytes),
                Ok((LogStream::Stderr, bytes)) => ExecOutput::Stderr(bytes),
                // The command has ended and left input unread.
                Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => break,
                Err(error) => return Err(CallError::gone(error)),
            };
            to.send(piece).await.map_err(CallError::gone)?;
        }
        match &self.target {
            Target::Program(container) => {
                let ended = timeout(KILL_WAIT, container.ended()).await;
                let code = match ended {
                    Ok(()) => container.exit_code(),
                    Err(_) => Box::pin(docker_exit_code(&self.daemon, container)).await?,
                };
                code.ok_or_else(|| CallError::gone("it has closed the streams of the container"))
            }
            Target::Command { id, .. } => {
                match self.ask_until(id, |told| told.exit_code.is_some()).await {
                    // Docker forgets commands with their container.
                    Err(CallError::Absent(_)) => Ok(KILLED),
                    told => Ok(told?
                        .exit_code
                        .and_then(|code| code.try_into().ok())
                        .unwrap_or(KILLED)),
                }
            }
        }
    }

    /// Input that nobody takes is dropped: the output tells the caller of an end.
    async fn carry_input(
        self,
        mut typed: mpsc::Receiver<ExecInput>,
        mut to: Option<WriteHalf<Connection>>,
    ) {
        while let Some(input) = typed.recv().await {
            match input {
                ExecInput::Resize(size) => drop(self.resize(size).await),
                ExecInput::StdinClosed => self.close(to.take()).await,
                ExecInput::Stdin(bytes) => {
                    if to.is_none() {
                        to = self.open_input().await;
                    }
                    if let Some(to) = &mut to {
                        let _ = to.write_all(&bytes).await;
                    }
                }
            }
        }
        self.close(to).await;
    }

    /// A program's input has a connection of its own, from the first byte on. So a caller who only
    /// watches does not use up `stdinOnce`, and the end of input does not end the output.
    async fn open_input(&self) -> Option<WriteHalf<Connection>> {
        match &self.target {
            Target::Program(container) if container.record().stdin => {
                let connection = connect(&self.daemon, container, "stdin=1").await;
                Some(tokio::io::split(connection.ok()?).1)
            }
            _ => None,
        }
    }

    async fn close(&self, input: Option<WriteHalf<Connection>>) {
        let Some(mut input) = input else { return };
        let goes_on = matches!(&self.target, Target::Program(own) if !own.record().stdin_once);
        // The reader may have ended.
        let _ = match self.terminal && !goes_on {
            true => input.write_all(END_OF_FILE).await,
            false => input.shutdown().await,
        };
    }

    async fn resize(&self, size: TerminalSize) -> Result<(), CallError> {
        let (daemon, h, w) = (&self.daemon, size.rows.into(), size.columns.into());
        let client = daemon.ready().await?;
        match &self.target {
            Target::Command { id, .. } => {
                daemon
                    .call(client.resize_exec(id, ResizeExecOptions { h, w }))
                    .await
            }
            Target::Program(container) => {
                let size = ResizeContainerTTYOptions { h, w };
                daemon
                    .call(client.resize_container_tty(container.id.as_str(), size))
                    .await
            }
        }
    }

    /// Docker has no call that waits for a command.
    async fn ask_until(
        &self,
        id: &str,
        enough: fn(&ExecInspectResponse) -> bool,
    ) -> Result<ExecInspectResponse, CallError> {
        let client = self.daemon.ready().await?;
        let mut pause = EXEC_PAUSE;
        loop {
            let told = self.daemon.call(client.inspect_exec(id)).await?;
            if enough(&told) {
                return Ok(told);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_PAUSE);
        }
    }
}
