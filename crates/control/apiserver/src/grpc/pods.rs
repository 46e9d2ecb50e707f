//! `pontoon.v1.Pods`: logs, exec and port-forward, through the session of the pod's node.

use super::convert::caller;
use super::{Answer, Front};
use crate::error::VerbError;
use crate::gates::WatchPermit;
use crate::limits::{ABORT_DELAY, TUNNEL_FRAMES, TUNNEL_OPEN};
use crate::request::{Caller, Freshness, Target, Verb, or_default};
use futures::{Stream, StreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::{Resource as _, kinds};
use pontoon_node_service::{ExecOptions, LogOptions, Tunnel};
use pontoon_state::Object;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::tunnel_frame::Frame;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::pods_server::Pods;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use wire::exec_input::Input;
use wire::exec_output::Output;
use wire::forward_data::Data;

type ExecStream = ReceiverStream<Result<wire::ExecOutput, Status>>;

/// What the client of a command sends.
trait ExecMessage: Send + Sync + 'static {
    fn into_parts(self) -> (Option<Input>, Option<wire::ExecOverrides>);
}

impl ExecMessage for wire::ExecInput {
    fn into_parts(self) -> (Option<Input>, Option<wire::ExecOverrides>) {
        (self.input, None)
    }
}

impl ExecMessage for wire::ExecWithInput {
    fn into_parts(self) -> (Option<Input>, Option<wire::ExecOverrides>) {
        (self.input.and_then(|it| it.input), self.overrides)
    }
}

impl Front {
    /// Serves `exec` or `attach`.
    async fn enter<M: ExecMessage>(
        &self,
        request: Request<Streaming<M>>,
        subresource: &str,
    ) -> Answer<ExecStream> {
        let caller = caller(&request)?;
        let permit = self.server.gates.watch(&caller.identity)?;
        let mut input = request.into_inner();
        let (Some(Input::Start(start)), overrides) = first(&mut input).await?.into_parts() else {
            return Err(Status::invalid_argument(format!(
                "the first message of {subresource} must be its start"
            )));
        };
        let (pod, target) = self
            .pod(&caller, (&start.namespace, &start.pod), subresource)
            .await?;
        let options = ExecOptions {
            container: start.container,
            command: start.command,
            stdin: start.stdin,
            tty: start.tty,
        };
        let options = self
            .verbs
            .admit_exec(&caller, &target, options, overrides.as_ref())
            .await?;
        let nodes = self.server.nodes.used_by(&caller.identity);
        let tunnel = match (subresource, overrides) {
            ("attach", _) => nodes.attach(&pod, options).await?,
            (_, Some(overrides)) => nodes.exec_with(&pod, options, overrides).await?,
            _ => nodes.exec(&pod, options).await?,
        };
        let (sender, receiver) = mpsc::channel(TUNNEL_FRAMES);
        tokio::spawn(exec(tunnel, input, sender, permit));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    /// The pod, for a caller who may do `subresource` to it.
    async fn pod(
        &self,
        caller: &Caller,
        (namespace, name): (&str, &str),
        subresource: &str,
    ) -> Result<(Arc<Object>, Target), VerbError> {
        let kind = kinds::by_plural("", "v1", Pod::RESOURCE).ok_or(VerbError::NoSuchResource)?;
        let target = Target::new(kind, or_default(namespace), name).part(subresource);
        let verb = match subresource {
            "log" => Verb::Get,
            _ => Verb::Create,
        };
        self.verbs.permit_verb(caller, verb, &target).await?;
        let pod = self.verbs.get_unchecked(&target, Freshness::Newest).await?;
        Ok((pod, target))
    }
}

async fn first<T: Send + 'static>(stream: &mut Streaming<T>) -> Result<T, Status> {
    let first = tokio::time::timeout(TUNNEL_OPEN, stream.message()).await;
    let first =
        first.map_err(|_| Status::deadline_exceeded("the first message did not come"))??;
    first.ok_or_else(|| Status::invalid_argument("the stream ended before its first message"))
}

fn frame(frame: Frame) -> node::TunnelFrame {
    node::TunnelFrame { frame: Some(frame) }
}

fn stdin_of(input: Option<Input>) -> Option<Frame> {
    match input? {
        Input::Stdin(bytes) => Some(Frame::Stdin(bytes)),
        Input::StdinClosed(_) => Some(Frame::StdinClosed(true)),
        Input::Resize(size) => Some(Frame::Resize(node::Resize {
            width: size.width,
            height: size.height,
        })),
        Input::Start(_) => None,
    }
}

#[tonic::async_trait]
impl Pods for Front {
    type LogsStream = Pin<Box<dyn Stream<Item = Result<wire::LogChunk, Status>> + Send>>;
    type ExecStream = ExecStream;
    type ExecWithStream = ExecStream;
    type AttachStream = ExecStream;
    type PortForwardStream = ReceiverStream<Result<wire::ForwardData, Status>>;

    async fn logs(&self, request: Request<wire::LogsRequest>) -> Answer<Self::LogsStream> {
        let caller = caller(&request)?;
        let sent = request.into_inner();
        let permit = self.server.gates.watch(&caller.identity)?;
        let (pod, _) = self
            .pod(&caller, (&sent.namespace, &sent.pod), "log")
            .await?;
        let options = LogOptions {
            container: sent.container,
            follow: sent.follow,
            previous: sent.previous,
            tail_lines: sent.tail_lines,
            limit_bytes: sent.limit_bytes,
            since_seconds: sent.since_seconds,
            since_time: Some(sent.since_time).filter(|time| !time.is_empty()),
            timestamps: sent.timestamps,
        };
        let nodes = self.server.nodes.used_by(&caller.identity);
        let mut chunks = nodes.log_chunks(&pod, options).await?;
        let stopping = self.server.stopping.clone();
        Ok(Response::new(Box::pin(async_stream::stream! {
            let _permit = permit;
            loop {
                let next = tokio::select! {
                    () = stopping.cancelled() => {
                        yield Err(Status::unavailable("the server is stopping"));
                        return;
                    }
                    next = chunks.next() => next,
                };
                match next {
                    None => return,
                    Some(Ok(chunk)) => yield Ok(chunk),
                    Some(Err(error)) => {
                        yield Err(error.into());
                        return;
                    }
                }
            }
        })))
    }

    async fn exec(&self, request: Request<Streaming<wire::ExecInput>>) -> Answer<ExecStream> {
        self.enter(request, "exec").await
    }

    async fn exec_with(
        &self,
        request: Request<Streaming<wire::ExecWithInput>>,
    ) -> Answer<ExecStream> {
        self.enter(request, "exec").await
    }

    async fn attach(&self, request: Request<Streaming<wire::ExecInput>>) -> Answer<ExecStream> {
        self.enter(request, "attach").await
    }

    async fn port_forward(
        &self,
        request: Request<Streaming<wire::ForwardData>>,
    ) -> Answer<Self::PortForwardStream> {
        let caller = caller(&request)?;
        let permit = self.server.gates.watch(&caller.identity)?;
        let mut input = request.into_inner();
        let Some(Data::Start(start)) = first(&mut input).await?.data else {
            return Err(Status::invalid_argument(
                "the first message of a port-forward must be its start",
            ));
        };
        let (pod, target) = self
            .pod(&caller, (&start.namespace, &start.pod), "portforward")
            .await?;
        let options = serde_json::json!({"ports": [start.port]});
        self.verbs
            .admit_connection(&caller, &target, options)
            .await?;
        let nodes = self.server.nodes.used_by(&caller.identity);
        let tunnel = nodes.forward(&pod, start.port).await?;
        let (sender, receiver) = mpsc::channel(TUNNEL_FRAMES);
        tokio::spawn(forward(tunnel, input, sender, permit));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// Carries one exec until its command ends, or either side goes.
async fn exec(
    tunnel: Tunnel,
    mut input: Streaming<impl ExecMessage>,
    output: mpsc::Sender<Result<wire::ExecOutput, Status>>,
    _permit: WatchPermit,
) {
    let (send, mut receive, _open) = tunnel.split();
    let up = async {
        while let Some(Ok(message)) = input.next().await {
            let Some(next) = stdin_of(message.into_parts().0) else {
                continue;
            };
            if send.send(frame(next)).await.is_err() {
                return;
            }
        }
        // The client is done sending; what the command still says is waited for below.
        std::future::pending::<()>().await;
    };
    let down = async {
        while let Some(next) = receive.recv().await {
            let (message, last) = match next.frame {
                Some(Frame::Stdout(bytes)) => (Ok(Output::Stdout(bytes)), false),
                Some(Frame::Stderr(bytes)) => (Ok(Output::Stderr(bytes)), false),
                Some(Frame::ExitCode(code)) => (Ok(Output::ExitCode(code)), true),
                Some(Frame::Error(error)) => {
                    (Err(Status::from(VerbError::BadRequest(error))), true)
                }
                Some(Frame::Lost(why)) => (Err(Status::from(VerbError::Unavailable(why))), true),
                _ => continue,
            };
            let message = message.map(|output| wire::ExecOutput {
                output: Some(output),
            });
            if output.send(message).await.is_err() || last {
                return;
            }
        }
        let lost = VerbError::Unavailable("the node's end of the stream broke off".into());
        let _ = output.send(Err(lost.into())).await;
    };
    tokio::select! {
        () = up => {}
        () = down => {}
        () = output.closed() => {}
    }
}

/// Carries one forwarded connection until either side ends it.
async fn forward(
    tunnel: Tunnel,
    mut input: Streaming<wire::ForwardData>,
    output: mpsc::Sender<Result<wire::ForwardData, Status>>,
    _permit: WatchPermit,
) {
    let (send, mut receive, _open) = tunnel.split();
    let up = async {
        let mut closed = false;
        while let Some(message) = input.next().await {
            // A client that broke off has not said everything: the node resets the pod's connection
            // when the tunnel goes.
            let Ok(message) = message else { return };
            let next = match message.data {
                Some(Data::Bytes(bytes)) => Frame::Stdin(bytes),
                Some(Data::Closed(_)) => Frame::StdinClosed(true),
                _ => continue,
            };
            closed |= next == Frame::StdinClosed(true);
            if send.send(frame(next)).await.is_err() {
                break;
            }
        }
        if !closed {
            // The input of a call that is given up ends in the same way, and its output is gone a
            // moment later.
            tokio::time::sleep(ABORT_DELAY).await;
            let _ = send.send(frame(Frame::StdinClosed(true))).await;
        }
        std::future::pending::<()>().await;
    };
    let down = async {
        while let Some(next) = receive.recv().await {
            let message = match next.frame {
                Some(Frame::Stdout(bytes)) => Ok(Data::Bytes(bytes)),
                Some(Frame::Error(error)) => Err(Status::from(VerbError::BadRequest(error))),
                Some(Frame::Lost(why)) => Err(Status::from(VerbError::Unavailable(why))),
                Some(Frame::ExitCode(_)) => break,
                _ => continue,
            };
            let failed = message.is_err();
            let message = message.map(|data| wire::ForwardData { data: Some(data) });
            if output.send(message).await.is_err() || failed {
                return;
            }
        }
        let _ = output
            .send(Ok(wire::ForwardData {
                data: Some(Data::Closed(true)),
            }))
            .await;
    };
    tokio::select! {
        () = up => {}
        () = down => {}
        () = output.closed() => {}
    }
}
