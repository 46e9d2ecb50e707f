//! Commands beside a container's program.

use oci_spec::runtime::{Process, Spec};
use pontoon_runtime::internal::{ExecOverrides, carry_output};
use pontoon_runtime::limits::EXEC_QUEUE_CHUNKS;
use pontoon_runtime::{ExecExit, ExecOutput, ExecSession, ExecSpec, RuntimeError, oci};
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::container::Container;
use super::launch::{SPEC_TYPE, judge};
use super::streams::{self, Incoming, Target};
use super::{CallError, Inner, STEP_WAIT, blocking, family, unavailable};
use crate::daemon::unless_absent;
use crate::layout;
use crate::limits::KILL_WAIT;
use crate::proto::services::containers::v1::GetContainerRequest;
use crate::proto::services::tasks::v1 as tasks;

/// Exit code of a command that was killed.
const KILLED: i32 = 137;

static NUMBER: AtomicU64 = AtomicU64::new(0);

/// Says which stream bytes come from.
type Wrap = fn(bytes::Bytes) -> ExecOutput;

/// The fifos of one command, in a directory that goes with them.
struct Fifos {
    directory: PathBuf,
    outputs: Vec<(Incoming, Wrap)>,
}

impl Drop for Fifos {
    fn drop(&mut self) {
        // The container may have gone with all its files.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

impl Fifos {
    fn make(directory: PathBuf, spec: &ExecSpec) -> io::Result<Self> {
        layout::make_private_directory(&directory)?;
        let mut fifos = Self {
            directory,
            outputs: Vec::new(),
        };
        let stdout = Incoming::make(&fifos.directory.join("stdout"))?;
        fifos.outputs.push((stdout, ExecOutput::Stdout));
        if spec.terminal.is_none() {
            let stderr = Incoming::make(&fifos.directory.join("stderr"))?;
            fifos.outputs.push((stderr, ExecOutput::Stderr));
        }
        // Also an empty input is a fifo. Otherwise the command would get the node's own /dev/null,
        // and could change its mode.
        let path = fifos.directory.join("stdin");
        nix::unistd::mkfifo(
            &path,
            nix::sys::stat::Mode::S_IRUSR | nix::sys::stat::Mode::S_IWUSR,
        )?;
        Ok(fifos)
    }

    /// A fifo's path for containerd; empty for one that was not made.
    fn name(&self, stream: &str) -> String {
        let path = self.directory.join(stream);
        match path.exists() {
            true => path.to_string_lossy().into_owned(),
            false => String::new(),
        }
    }
}

/// Starts a command in a container.
pub(super) async fn exec(
    inner: &Arc<Inner>,
    container: &Arc<Container>,
    spec: &ExecSpec,
    overrides: &ExecOverrides,
) -> Result<ExecSession, RuntimeError> {
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    let id = format!("exec-{}-{number}", std::process::id());
    let marker = family::marker(&id);
    let own = overrides.applied_to(&process_of(inner, container).await?);
    let process = oci::exec_process(&own, &spec.command, &spec.env, spec.terminal, &marker);
    let fifos = Fifos::make(container.directory.path().join(&id), spec);
    let fifos = fifos.map_err(|error| unavailable("exec", error))?;
    let target = Target {
        container: container.id.to_string(),
        exec: id,
        terminal: spec.terminal.is_some(),
        ends_with_caller: true,
    };
    if let Err(error) = start(inner, &target, &fifos, process).await {
        let _ = delete(inner, &target).await;
        if container.has_ended() || error == CallError::Absent {
            return Err(container.not_running());
        }
        let program = spec.command.first().map_or("", String::as_str);
        let nowhere = layout::ContainerDirectory::new(fifos.directory.clone());
        return Err(judge(&nowhere, program, error));
    }
    Ok(Running {
        inner: inner.clone(),
        container: container.clone(),
        target,
        marker,
    }
    .session(fifos, spec.stdin || spec.terminal.is_some()))
}

/// What runc was told of the container.
async fn process_of(inner: &Inner, container: &Container) -> Result<Process, RuntimeError> {
    let request = GetContainerRequest {
        id: container.id.to_string(),
    };
    let mut client = inner.daemon.containers_client();
    let answer = inner.daemon.call(STEP_WAIT, client.get(request)).await;
    let answer = answer.map_err(|error| error.unavailable(&container.id))?;
    let document = answer.container.and_then(|found| found.spec);
    let bytes = document.map(|any| any.value).unwrap_or_default();
    let description: Spec =
        serde_json::from_slice(&bytes).map_err(|error| unavailable(&container.id, error))?;
    let process = description.process().clone();
    process.ok_or_else(|| unavailable(&container.id, "its description has no process"))
}

async fn start(
    inner: &Inner,
    target: &Target,
    fifos: &Fifos,
    process: Process,
) -> Result<(), CallError> {
    let mut client = inner.daemon.tasks_client();
    let request = tasks::ExecProcessRequest {
        container_id: target.container.clone(),
        exec_id: target.exec.clone(),
        terminal: target.terminal,
        stdin: fifos.name("stdin"),
        stdout: fifos.name("stdout"),
        stderr: fifos.name("stderr"),
        spec: Some(prost_types::Any {
            type_url: SPEC_TYPE.replace("Spec", "Process"),
            value: serde_json::json!(process).to_string().into_bytes(),
        }),
    };
    inner.daemon.call(STEP_WAIT, client.exec(request)).await?;
    let request = tasks::StartRequest {
        container_id: target.container.clone(),
        exec_id: target.exec.clone(),
    };
    let started = inner.daemon.call(STEP_WAIT, client.start(request)).await;
    started.map(drop)
}

async fn delete(inner: &Inner, target: &Target) -> Result<(), CallError> {
    let request = tasks::DeleteProcessRequest {
        container_id: target.container.clone(),
        exec_id: target.exec.clone(),
    };
    let mut client = inner.daemon.tasks_client();
    let deleted = inner
        .daemon
        .call(STEP_WAIT, client.delete_process(request))
        .await;
    unless_absent(deleted.map(drop))
}

/// A command that was started.
struct Running {
    inner: Arc<Inner>,
    container: Arc<Container>,
    target: Target,
    marker: String,
}

impl Running {
    /// Connects the caller with it.
    fn session(self, mut fifos: Fifos, has_input: bool) -> ExecSession {
        let (sender, output) = mpsc::channel(EXEC_QUEUE_CHUNKS);
        let (input, mut received) = mpsc::channel(EXEC_QUEUE_CHUNKS);
        let outputs = fifos
            .outputs
            .drain(..)
            .map(|(fifo, wrap)| tokio::spawn(carry_output(fifo.opened(), sender.clone(), wrap)));
        let outputs: Vec<JoinHandle<()>> = outputs.collect();
        let (inner, target) = (self.inner.clone(), self.target.clone());
        let stdin = fifos.directory.join("stdin");
        let carried = tokio::spawn(async move {
            let mut stdin = Some(streams::outgoing_once_read(&stdin).await);
            if !has_input {
                target.end_input(&inner, stdin.take()).await;
            }
            target.carry_input(&inner, stdin, &mut received).await;
        });
        let (done, exit) = oneshot::channel();
        tokio::spawn(async move {
            let exit_code = self.accompany(outputs, &sender).await;
            drop(sender);
            carried.abort();
            drop(fifos);
            // An error means that the caller has dropped the session.
            let _ = done.send(Ok(ExecExit { exit_code }));
        });
        ExecSession {
            input,
            output,
            exit,
        }
    }

    /// Waits until the command has ended and its output is handed over. A caller who drops the
    /// session, and the end of the container, end the command and everything that it started.
    async fn accompany(
        &self,
        outputs: Vec<JoinHandle<()>>,
        sender: &mpsc::Sender<ExecOutput>,
    ) -> i32 {
        let aborts: Vec<_> = outputs.iter().map(JoinHandle::abort_handle).collect();
        let mut outputs = futures::future::join_all(outputs);
        let ended = self.container.ended();
        let unwanted = async {
            tokio::select! {
                () = sender.closed() => {}
                () = ended => {}
            }
        };
        tokio::pin!(unwanted);
        let code = self.code();
        tokio::pin!(code);
        // What keeps the output open belongs to the command; what closes it is meant to stay, such as
        // a server. The code is asked for at once, because it goes with the container.
        let mut known = None;
        loop {
            tokio::select! {
                _ = &mut outputs => break,
                code = &mut code, if known.is_none() => known = Some(code),
                () = &mut unwanted => {
                    self.end().await;
                    let late = tokio::time::timeout(KILL_WAIT, &mut outputs).await;
                    if late.is_err() || sender.is_closed() {
                        aborts.iter().for_each(|output| output.abort());
                    }
                    break;
                }
            }
        }
        let exit_code = match known {
            Some(code) => code,
            None => tokio::select! {
                code = &mut code => code,
                () = sender.closed() => {
                    self.end().await;
                    KILLED
                }
            },
        };
        if let Err(error) = delete(&self.inner, &self.target).await {
            tracing::debug!(exec = %self.target.exec, %error, "a command is forgotten with its container");
        }
        exit_code
    }

    /// Its exit code, once it has one.
    async fn code(&self) -> i32 {
        let request = tasks::WaitRequest {
            container_id: self.target.container.clone(),
            exec_id: self.target.exec.clone(),
        };
        let mut client = self.inner.daemon.tasks_client();
        let answer = self.inner.daemon.wait(client.wait(request)).await;
        answer.map_or(KILLED, |answer| {
            i32::try_from(answer.exit_status).unwrap_or(KILLED)
        })
    }

    async fn end(&self) {
        let (group, marker) = (self.inner.group_of(&self.container), self.marker.clone());
        let ended = blocking(move || family::end(&group, &marker)).await;
        if let Err(error) = ended {
            tracing::warn!(exec = %self.target.exec, %error, "a command may run on");
        }
    }
}
