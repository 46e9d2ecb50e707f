//! logs, exec and port-forward, from a pod's object to a tunnel.

use super::NodeService;
use crate::tunnels::Tunnel;
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _, stream::BoxStream};
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::VerbError;
use pontoon_state::Object;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::pontoon::v1::{ExecOverrides, LogChunk};
use std::pin::Pin;
use std::time::Duration;
use wire::open_tunnel::Request;
use wire::tunnel_frame::Frame;

/// How long an answer waits for the first bytes or error of a log, so that an error gets its own
/// code.
const FIRST_FRAME: Duration = Duration::from_millis(250);

/// What part of a log is asked for.
#[derive(Debug, Clone, Default)]
pub struct LogOptions {
    /// Which container; empty for the only one.
    pub container: String,
    /// Whether to go on as it is written.
    pub follow: bool,
    /// The container that ran before this one.
    pub previous: bool,
    /// Only the last lines.
    pub tail_lines: Option<i64>,
    /// Only so many bytes.
    pub limit_bytes: Option<i64>,
    /// Only what was written in the last seconds.
    pub since_seconds: Option<i64>,
    /// Only what was written since, in RFC 3339.
    pub since_time: Option<String>,
    /// Whether each line begins with its time.
    pub timestamps: bool,
}

/// The bytes of a log.
pub type LogStream = Pin<Box<dyn Stream<Item = Result<Bytes, VerbError>> + Send>>;

/// What to run in a container.
#[derive(Debug, Clone, Default)]
pub struct ExecOptions {
    /// Which container; empty for the only one.
    pub container: String,
    /// Program and arguments.
    pub command: Vec<String>,
    /// Whether standard input is connected.
    pub stdin: bool,
    /// Whether there is a terminal.
    pub tty: bool,
}

impl NodeService {
    pub(super) async fn open(&self, node: &str, request: Request) -> Result<Tunnel, VerbError> {
        self.inner
            .tunnels
            .open_tunnel(node, request, self.holder)
            .await
    }

    /// A container's log.
    ///
    /// # Errors
    /// 400 when the container is not one of the pod's or has no log, 503 when its node is not
    /// connected.
    pub async fn logs(&self, pod: &Object, options: LogOptions) -> Result<LogStream, VerbError> {
        let chunks = self.log_chunks(pod, options).await?;
        Ok(Box::pin(chunks.map_ok(|chunk| chunk.data)))
    }

    /// As [`Self::logs`], and each piece names its stream.
    #[doc(hidden)]
    pub async fn log_chunks(
        &self,
        pod: &Object,
        options: LogOptions,
    ) -> Result<BoxStream<'static, Result<LogChunk, VerbError>>, VerbError> {
        let (node, typed) = placed(pod)?;
        for (name, number, least) in [
            ("tailLines", options.tail_lines, 0),
            ("limitBytes", options.limit_bytes, 1),
            ("sinceSeconds", options.since_seconds, 1),
        ] {
            if let Some(number) = number.filter(|number| *number < least) {
                return Err(VerbError::BadRequest(format!(
                    "{name}: Invalid value: {number}: must be at least {least}"
                )));
            }
        }
        let request = wire::LogsTunnel {
            pod_uid: pod.meta.uid.to_string(),
            container: container(&typed, &options.container)?,
            follow: options.follow,
            previous: options.previous,
            tail_lines: options.tail_lines,
            limit_bytes: options.limit_bytes,
            since_time: self.since(&options)?,
            timestamps: options.timestamps,
        };
        let tunnel = self.open(&node, Request::Logs(request)).await?;
        let (send, mut receive, permit) = tunnel.split();
        let first = match tokio::time::timeout(FIRST_FRAME, receive.recv()).await {
            Ok(Some(frame)) => match chunk_of(frame) {
                Some(Err(error)) => return Err(error),
                Some(Ok(bytes)) => Some(bytes),
                None => return Ok(Box::pin(futures::stream::empty())),
            },
            Ok(None) => return Ok(Box::pin(futures::stream::empty())),
            Err(_) => None,
        };
        Ok(Box::pin(async_stream::stream! {
            let _open = (send, permit);
            if let Some(first) = first {
                yield Ok(first);
            }
            while let Some(frame) = receive.recv().await {
                match chunk_of(frame) {
                    None => return,
                    Some(Err(error)) => {
                        yield Err(error);
                        return;
                    }
                    Some(bytes) => yield bytes,
                }
            }
        }))
    }

    fn since(&self, options: &LogOptions) -> Result<String, VerbError> {
        if let Some(seconds) = options.since_seconds {
            let since = self
                .inner
                .world
                .now()
                .checked_sub(SignedDuration::from_secs(seconds));
            return Ok(since.map(|since| since.to_string()).unwrap_or_default());
        }
        let Some(text) = options
            .since_time
            .as_deref()
            .filter(|text| !text.is_empty())
        else {
            return Ok(String::new());
        };
        let time: jiff::Timestamp = text
            .parse()
            .map_err(|_| VerbError::BadRequest(format!("sinceTime: Invalid value: \"{text}\"")))?;
        Ok(time.to_string())
    }

    /// Opens a stream to the updater of a node's machine.
    #[doc(hidden)]
    pub async fn updater(
        &self,
        node: &str,
        order: wire::UpdaterTunnel,
    ) -> Result<Tunnel, VerbError> {
        self.open(node, Request::Updater(order)).await
    }

    /// Opens a stream for an order that concerns the images of a node.
    ///
    /// # Errors
    /// 503 when the node is not connected.
    pub async fn images(&self, node: &str, order: wire::ImagesTunnel) -> Result<Tunnel, VerbError> {
        self.open(node, Request::Images(order)).await
    }

    /// Runs a command in a container.
    ///
    /// # Errors
    /// As [`NodeService::logs`]; an error of the command itself comes through the tunnel.
    pub async fn exec(&self, pod: &Object, options: ExecOptions) -> Result<Tunnel, VerbError> {
        let (node, request) = exec_tunnel(pod, options, false)?;
        self.open(&node, Request::Exec(request)).await
    }

    /// As [`NodeService::exec`], with another user, directory or environment.
    #[doc(hidden)]
    pub async fn exec_with(
        &self,
        pod: &Object,
        options: ExecOptions,
        overrides: ExecOverrides,
    ) -> Result<Tunnel, VerbError> {
        let ExecOverrides {
            user,
            working_dir,
            env,
        } = overrides;
        if !working_dir.is_empty() && !working_dir.starts_with('/') {
            return Err(VerbError::BadRequest(format!(
                "working directory {working_dir:?} does not begin with /"
            )));
        }
        if let Some(name) = env
            .keys()
            .find(|it| it.is_empty() || it.contains(['=', '\0']))
        {
            return Err(VerbError::BadRequest(format!(
                "{name:?} is not the name of a variable"
            )));
        }
        let (node, exec) = exec_tunnel(pod, options, false)?;
        let request = wire::ExecWithTunnel {
            exec: Some(exec),
            user,
            working_dir,
            env,
        };
        self.open(&node, Request::ExecWith(request)).await
    }

    /// Connects to the streams of a container's own command; `options.command` is not used.
    ///
    /// # Errors
    /// As [`NodeService::exec`].
    pub async fn attach(&self, pod: &Object, options: ExecOptions) -> Result<Tunnel, VerbError> {
        let (node, request) = exec_tunnel(pod, options, true)?;
        self.open(&node, Request::Exec(request)).await
    }

    /// The error that [`NodeService::exec`] would give for the sake of the pod, its node, or a
    /// container if one is asked for. Nothing is run.
    pub async fn check_entry(&self, pod: &Object, asked: Option<&str>) -> Result<(), VerbError> {
        let (node, typed) = placed(pod)?;
        running(&typed, pod)?;
        asked.map(|asked| container(&typed, asked)).transpose()?;
        let tunnel = self.forward_to_node(&node, pontoon_wire::AGENT_PORT).await;
        tunnel.map(drop)
    }

    /// The error that [`NodeService::forward`] would give for the sake of the pod, or of the streams
    /// of its node. Nothing is opened.
    pub fn check_forward(&self, pod: &Object) -> Result<(), VerbError> {
        let (node, typed) = placed(pod)?;
        running(&typed, pod)?;
        self.inner.tunnels.permit(&node, self.holder).map(drop)
    }

    /// Connects to a port of a node.
    ///
    /// # Errors
    /// 503 when the node is not connected.
    pub async fn forward_to_node(&self, node: &str, port: u32) -> Result<Tunnel, VerbError> {
        let request = wire::ForwardTunnel {
            pod_uid: String::new(),
            port,
        };
        self.open(node, Request::Forward(request)).await
    }

    /// Connects to a port of a pod.
    ///
    /// # Errors
    /// As [`NodeService::logs`].
    pub async fn forward(&self, pod: &Object, port: u32) -> Result<Tunnel, VerbError> {
        let (node, typed) = placed(pod)?;
        if !(1..=65_535).contains(&port) {
            return Err(VerbError::BadRequest(format!(
                "port {port} is not between 1 and 65535"
            )));
        }
        running(&typed, pod)?;
        let request = wire::ForwardTunnel {
            pod_uid: pod.meta.uid.to_string(),
            port,
        };
        self.open(&node, Request::Forward(request)).await
    }
}

/// The node of a pod, and what it is asked for.
fn exec_tunnel(
    pod: &Object,
    options: ExecOptions,
    attach: bool,
) -> Result<(String, wire::ExecTunnel), VerbError> {
    if !attach && options.command.is_empty() {
        return Err(VerbError::BadRequest(
            "you must specify at least one command for the container".into(),
        ));
    }
    let (node, typed) = placed(pod)?;
    running(&typed, pod)?;
    let request = wire::ExecTunnel {
        pod_uid: pod.meta.uid.to_string(),
        container: container(&typed, &options.container)?,
        command: options.command,
        stdin: options.stdin,
        tty: options.tty,
        attach,
    };
    Ok((node, request))
}

/// The bytes of a frame, its error, or `None` when it ends the stream.
fn chunk_of(frame: wire::TunnelFrame) -> Option<Result<LogChunk, VerbError>> {
    let is_stderr = matches!(frame.frame, Some(Frame::Stderr(_)));
    match frame.frame {
        Some(Frame::Stdout(data) | Frame::Stderr(data)) => Some(Ok(LogChunk { data, is_stderr })),
        Some(Frame::Error(error)) => Some(Err(VerbError::BadRequest(error))),
        Some(Frame::Lost(why)) => Some(Err(VerbError::Unavailable(why))),
        Some(Frame::ExitCode(_)) => None,
        _ => Some(Ok(LogChunk::default())),
    }
}

/// The node of a pod, and the pod.
fn placed(pod: &Object) -> Result<(String, Box<Pod>), VerbError> {
    let node = pod.meta.node.as_deref();
    let node = node.ok_or_else(|| {
        VerbError::BadRequest(format!(
            "pod {} does not have a host assigned",
            pod.key.name
        ))
    })?;
    Ok((node.to_owned(), Box::new(pod.content()?)))
}

fn running(typed: &Pod, pod: &Object) -> Result<(), VerbError> {
    match typed.status.as_ref().and_then(|it| it.phase.as_deref()) {
        Some(phase @ ("Succeeded" | "Failed")) => Err(VerbError::BadRequest(format!(
            "cannot exec into or connect to a container in a completed pod; current phase is {phase} ({})",
            pod.key.name
        ))),
        _ => Ok(()),
    }
}

/// The container meant: the one named, or the only one.
fn container(pod: &Pod, asked: &str) -> Result<String, VerbError> {
    let spec = || pod.spec.iter();
    let main = spec().flat_map(|it| &it.containers);
    let main: Vec<String> = main.map(|it| it.name.clone()).collect();
    let pod_name = pod.metadata.name.as_deref().unwrap_or("");
    if asked.is_empty() {
        return match main.as_slice() {
            [only] => Ok(only.clone()),
            several => Err(VerbError::BadRequest(format!(
                "a container name must be specified for pod {pod_name}, choose one of: [{}]",
                several.join(" ")
            ))),
        };
    }
    let mut init = spec().flat_map(|it| &it.init_containers).flatten();
    let mut ephemeral = spec().flat_map(|it| &it.ephemeral_containers).flatten();
    if main.iter().any(|name| name == asked)
        || init.any(|it| it.name == asked)
        || ephemeral.any(|it| it.name == asked)
    {
        return Ok(asked.to_owned());
    }
    Err(VerbError::BadRequest(format!(
        "container {asked} is not valid for pod {pod_name}"
    )))
}
