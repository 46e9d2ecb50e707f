//! Exec sessions: a helper process that enters the container, and tasks that carry its streams.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_runtime::internal::{ExecOverrides, carry_output};
use pontoon_runtime::limits::EXEC_QUEUE_CHUNKS;
use pontoon_runtime::{
    ContainerState, ExecExit, ExecInput, ExecOutput, ExecSession, ExecSpec, RuntimeError,
};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt, Interest};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};

use super::container::Container;
use super::{Inner, unavailable, watch};
use crate::layout::{self, Durability};
use crate::limits::SHIM_KILL_SECONDS;
use crate::plan::{ExecRequest, StartFailure};
use crate::shim::orders;
use crate::{descriptors, syscall};

/// End-of-file as typed on a terminal.
const EOT: &[u8] = b"\x04";

static REQUEST: AtomicU64 = AtomicU64::new(0);

/// Starts a command in a container.
pub(super) async fn exec(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
    spec: &ExecSpec,
    overrides: &ExecOverrides,
) -> Result<ExecSession, RuntimeError> {
    if !matches!(container.status().state, ContainerState::Running { .. }) {
        return Err(container.not_running());
    }
    let request =
        leave_request(container, spec, overrides).map_err(|error| unavailable("exec", error))?;
    let mut command = watch::shim(inner, "exec");
    command
        .arg(container.directory.path())
        .arg(&request)
        .kill_on_drop(true);
    let (sender, output) = mpsc::channel(EXEC_QUEUE_CHUNKS);
    let (input, received) = mpsc::channel(EXEC_QUEUE_CHUNKS);
    let started = match spec.terminal {
        Some(_) => with_terminal(command, received, sender.clone()).await,
        None => with_pipes(command, spec.stdin, received, sender.clone()),
    };
    let (child, carriers) = started.map_err(|error| unavailable("exec", error))?;
    let (done, exit) = oneshot::channel();
    let ended = container.ended();
    tokio::spawn(async move {
        let outcome = accompany(child, carriers, &sender, ended).await;
        drop(sender);
        let outcome = outcome
            .map_err(|error| unavailable("exec", error))
            .and_then(|status| judge(&request, status));
        let _ = std::fs::remove_file(&request);
        // An error means that the caller has dropped the session.
        let _ = done.send(outcome);
    });
    Ok(ExecSession {
        input,
        output,
        exit,
    })
}

/// Environment variables may be secret, so the request is a private file and not an argument.
fn leave_request(
    container: &Container,
    spec: &ExecSpec,
    overrides: &ExecOverrides,
) -> io::Result<PathBuf> {
    let number = REQUEST.fetch_add(1, Ordering::Relaxed);
    let path = container
        .directory
        .path()
        .join(format!("exec-{}-{number}", std::process::id()));
    let request = ExecRequest {
        command: spec.command.clone(),
        env: spec.env.clone(),
        terminal: spec.terminal.map(|size| (size.columns, size.rows)),
        agent: Some(std::process::id()),
        overrides: overrides.clone(),
    };
    layout::write_record(&path, &request, Durability::UntilReboot)?;
    Ok(path)
}

/// The tasks that carry a session's streams.
struct Carriers {
    outputs: Vec<tokio::task::JoinHandle<()>>,
    input: tokio::task::JoinHandle<()>,
}

fn with_pipes(
    mut command: Command,
    stdin: bool,
    received: mpsc::Receiver<ExecInput>,
    sender: mpsc::Sender<ExecOutput>,
) -> io::Result<(Child, Carriers)> {
    // Also an empty input is a pipe. A container must not get hold of the node's /dev/null.
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut outputs = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        outputs.push(tokio::spawn(carry_output(
            stdout,
            sender.clone(),
            ExecOutput::Stdout,
        )));
    }
    if let Some(stderr) = child.stderr.take() {
        outputs.push(tokio::spawn(carry_output(
            stderr,
            sender,
            ExecOutput::Stderr,
        )));
    }
    let input = tokio::spawn(carry_to_pipe(
        child.stdin.take().filter(|_| stdin),
        received,
    ));
    Ok((child, Carriers { outputs, input }))
}

/// The command makes its terminal in the container, and the helper sends the master.
async fn with_terminal(
    mut command: Command,
    received: mpsc::Receiver<ExecInput>,
    sender: mpsc::Sender<ExecOutput>,
) -> io::Result<(Child, Carriers)> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    let child = command
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    drop(command);
    ours.set_nonblocking(true)?;
    let socket = tokio::net::UnixStream::from_std(ours)?;
    let receive = || Ok(descriptors::receive(&socket, &mut [0])?);
    let Some(master) = socket.async_io(Interest::READABLE, receive).await?.1 else {
        // The helper has ended, and its file says why.
        let (outputs, input) = (Vec::new(), tokio::spawn(async {}));
        return Ok((child, Carriers { outputs, input }));
    };
    let reader = pipe::Receiver::from_owned_fd_unchecked(master.try_clone()?)?;
    let writer = pipe::Sender::from_owned_fd_unchecked(master.try_clone()?)?;
    let outputs = vec![tokio::spawn(carry_output(
        reader,
        sender,
        ExecOutput::Stdout,
    ))];
    let input = tokio::spawn(carry_to_terminal(writer, master, received));
    Ok((child, Carriers { outputs, input }))
}

async fn carry_to_pipe(
    mut stdin: Option<impl AsyncWrite + Unpin>,
    mut received: mpsc::Receiver<ExecInput>,
) {
    while let Some(event) = received.recv().await {
        match (event, &mut stdin) {
            (ExecInput::Stdin(bytes), Some(pipe)) => {
                if pipe.write_all(&bytes).await.is_err() {
                    stdin = None;
                }
            }
            (ExecInput::StdinClosed, _) => stdin = None,
            (ExecInput::Stdin(_) | ExecInput::Resize(_), _) => {}
        }
    }
}

async fn carry_to_terminal(
    mut writer: impl AsyncWrite + Unpin,
    terminal: OwnedFd,
    mut received: mpsc::Receiver<ExecInput>,
) {
    while let Some(event) = received.recv().await {
        // Errors mean that the command has gone, which its end tells.
        match event {
            ExecInput::Stdin(bytes) => drop(writer.write_all(&bytes).await),
            ExecInput::StdinClosed => drop(writer.write_all(EOT).await),
            ExecInput::Resize(size) => drop(syscall::set_terminal_size(
                terminal.as_fd(),
                size.columns,
                size.rows,
            )),
        }
    }
}

/// Waits until the command has ended and its output is handed over. A caller who drops the session,
/// and the end of the container, end the command and everything that it started.
async fn accompany(
    mut child: Child,
    carriers: Carriers,
    sender: &mpsc::Sender<ExecOutput>,
    ended: impl Future<Output = ()>,
) -> io::Result<ExitStatus> {
    let aborts: Vec<_> = carriers.outputs.iter().map(|o| o.abort_handle()).collect();
    let mut outputs = futures::future::join_all(carriers.outputs);
    let unwanted = async {
        tokio::select! {
            () = sender.closed() => {}
            () = ended => {}
        }
    };
    tokio::pin!(unwanted);
    let handed_over = tokio::select! {
        _ = &mut outputs => true,
        () = &mut unwanted => false,
    };
    let status = if handed_over {
        // Processes that close their output and go on are meant to stay, such as a server.
        order(&child, orders::LEAVE);
        tokio::select! {
            status = child.wait() => status,
            () = &mut unwanted => end(&mut child).await,
        }
    } else {
        let status = end(&mut child).await;
        tokio::select! {
            _ = &mut outputs => {}
            () = sender.closed() => aborts.iter().for_each(|output| output.abort()),
        }
        status
    };
    carriers.input.abort();
    status
}

/// Tells the helper what to do; one that has ended needs no orders.
fn order(child: &Child, signal: Signal) {
    if let Some(pid) = child.id().and_then(|pid| i32::try_from(pid).ok()) {
        let _ = kill(Pid::from_raw(pid), signal);
    }
}

/// Ends the command with everything below it. A helper that cannot do so in time is killed itself.
async fn end(child: &mut Child) -> io::Result<ExitStatus> {
    order(child, orders::END);
    let patience = Duration::from_secs(SHIM_KILL_SECONDS);
    if let Ok(status) = tokio::time::timeout(patience, child.wait()).await {
        return status;
    }
    child.start_kill()?;
    child.wait().await
}

/// The command's end, or why it was not executed.
fn judge(request: &Path, status: ExitStatus) -> Result<ExecExit, RuntimeError> {
    use std::os::unix::process::ExitStatusExt;
    let mut failed = request.as_os_str().to_owned();
    failed.push(".failed");
    let failed = PathBuf::from(failed);
    let failure = std::fs::read(&failed)
        .ok()
        .and_then(|bytes| serde_json::from_slice::<StartFailure>(&bytes).ok());
    let _ = std::fs::remove_file(&failed);
    match failure {
        Some(failure) => Err(failure.into()),
        None => Ok(ExecExit {
            exit_code: status.code().unwrap_or(128 + status.signal().unwrap_or(9)),
        }),
    }
}
