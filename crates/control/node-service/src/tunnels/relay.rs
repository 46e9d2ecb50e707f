//! Tunnels between servers: whichever is asked for a pod's logs, commands or ports reaches the
//! server that has the node's session, over the peers' port.
//!
//! Where a node is, is asked when it is needed: every other server at once. Nothing is remembered
//! of it, so nothing is ever out of date.

use super::{Tunnel, Tunnels};
use super::{TunnelPermit, lost};
use crate::limits::{LOCATE_DEADLINE, TUNNEL_FRAMES, TUNNEL_OPEN};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use pontoon_identity::places::Holder;
use pontoon_objects::VerbError;
use pontoon_wire::internal::compat;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::relay_client::RelayClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};
use wire::open_tunnel::Request as Asked;
use wire::relay_frame::Frame;

/// Carries a tunnel for another server until either side goes.
async fn carry(
    tunnel: Tunnel,
    mut frames: Streaming<wire::RelayFrame>,
    out: mpsc::Sender<Result<wire::TunnelFrame, Status>>,
) {
    let (send, mut receive, _permit) = tunnel.split();
    let up = async move {
        while let Some(frame) = frames.next().await {
            // The other server went, and its client with it.
            let Ok(frame) = frame else { return };
            if let Some(Frame::Data(data)) = frame.frame
                && send.send(data).await.is_err()
            {
                return;
            }
        }
        // The client has said everything; what the node still answers is waited for below.
        drop(send);
        std::future::pending::<()>().await;
    };
    let down = async {
        while let Some(frame) = receive.recv().await {
            if out.send(Ok(frame)).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = up => {}
        () = down => {}
        () = out.closed() => {}
    }
}

impl Tunnels {
    /// Carries a tunnel for another server: the first frame says to which node.
    pub(crate) async fn accept_relayed(
        &self,
        request: Request<Streaming<wire::RelayFrame>>,
    ) -> Result<ReceiverStream<Result<wire::TunnelFrame, Status>>, Status> {
        let (metadata, _, mut frames) = request.into_parts();
        let first = tokio::time::timeout(TUNNEL_OPEN, frames.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no first frame came"))??;
        let Some(Frame::Open(mut open)) = first.and_then(|frame| frame.frame) else {
            return Err(Status::invalid_argument(
                "the first frame must open the tunnel",
            ));
        };
        compat::upgrade_relay(&mut open, &metadata);
        let holder = open.holder.as_deref().and_then(Holder::decode);
        // A server that names nobody has kept its own count.
        let holder = holder.unwrap_or_else(|| Holder::system("relay"));
        let asked = open.request.and_then(|open| open.request);
        let asked = asked.ok_or_else(|| Status::invalid_argument("the tunnel asks for nothing"))?;
        if !self.has_session(&open.node) {
            return Err(Status::not_found(format!(
                "node {} is not connected to this server",
                open.node
            )));
        }
        let permit = self.permit(&open.node, holder)?;
        let tunnel = self.open_here(&open.node, asked, permit).await?;
        let (out, answer) = mpsc::channel(TUNNEL_FRAMES);
        tokio::spawn(carry(tunnel, frames, out));
        Ok(ReceiverStream::new(answer))
    }

    pub(crate) fn has_session(&self, node: &str) -> bool {
        self.connected.lock().contains_key(node)
    }

    /// Opens a tunnel to a node that has no session here.
    ///
    /// # Errors
    /// 503 when no server has its session; otherwise as where it has.
    pub(crate) async fn open_elsewhere(
        &self,
        node: &str,
        asked: Asked,
        holder: Holder,
        permit: TunnelPermit,
    ) -> Result<Tunnel, VerbError> {
        let nowhere = || VerbError::Unavailable(format!("node {node} is not connected"));
        let (member, capabilities) = self.locate(node).await.ok_or_else(nowhere)?;
        let opening = self.ask(member, capabilities, node, asked, holder);
        let opened = tokio::time::timeout(2 * TUNNEL_OPEN, opening).await;
        let opened = opened.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
        let (to_member, from_member) = opened.map_err(|status| match status.code() {
            Code::NotFound => nowhere(),
            Code::ResourceExhausted => VerbError::TooManyRequests {
                message: status.message().to_owned(),
                retry_after: crate::limits::RETRY_AFTER,
            },
            Code::DeadlineExceeded => VerbError::Timeout(status.message().to_owned()),
            _ => {
                self.others.forget(member);
                VerbError::Unavailable(format!(
                    "the server of node {node} does not answer: {}",
                    status.message()
                ))
            }
        })?;
        let (send, from_client) = mpsc::channel(TUNNEL_FRAMES);
        let (to_client, receive) = mpsc::channel(TUNNEL_FRAMES);
        tokio::spawn(join(from_client, to_member, from_member, to_client));
        Ok(Tunnel::new(send, receive, permit))
    }

    /// Which other server has the node's session: all are asked at once, the first that has it is
    /// it.
    async fn locate(&self, node: &str) -> Option<(u64, wire::Capabilities)> {
        let ask = |id: u64| self.locate_at(id, node);
        let mut asked: FuturesUnordered<_> = self.others.ids().into_iter().map(ask).collect();
        while let Some(answer) = asked.next().await {
            if answer.is_some() {
                return answer;
            }
        }
        None
    }

    /// Asks one server whether it has the node's session.
    pub(crate) async fn locate_at(&self, id: u64, node: &str) -> Option<(u64, wire::Capabilities)> {
        let request = wire::LocateRequest {
            node: node.to_owned(),
        };
        let exchange = async {
            let channel = self.others.channel(id).await?;
            RelayClient::new(channel).locate(request).await
        };
        match tokio::time::timeout(LOCATE_DEADLINE, exchange).await {
            Ok(Ok(answer)) => {
                let wire::LocateResponse { here, capabilities } = answer.into_inner();
                here.then_some((id, capabilities.unwrap_or_default()))
            }
            Ok(Err(_)) | Err(_) => {
                self.others.forget(id);
                None
            }
        }
    }

    /// Opens the tunnel at the other server.
    async fn ask(
        &self,
        member: u64,
        capabilities: wire::Capabilities,
        node: &str,
        asked: Asked,
        holder: Holder,
    ) -> Result<(mpsc::Sender<wire::RelayFrame>, Streaming<wire::TunnelFrame>), Status> {
        let (to_member, frames) = mpsc::channel(TUNNEL_FRAMES);
        let mut open = wire::RelayOpen {
            node: node.to_owned(),
            request: Some(wire::OpenTunnel {
                tunnel_id: String::new(),
                request: Some(asked),
            }),
            holder: Some(holder.encode()),
        };
        let mut request = Request::new(ReceiverStream::new(frames));
        compat::downgrade_relay(&mut open, request.metadata_mut(), capabilities);
        let frame = Some(Frame::Open(open));
        // The channel is empty and has room.
        let _ = to_member.try_send(wire::RelayFrame { frame });
        let channel = self.others.channel(member).await?;
        let answer = RelayClient::new(channel).tunnel(request).await?;
        Ok((to_member, answer.into_inner()))
    }
}

/// Joins a client's ends with another server's, until either side goes.
async fn join(
    mut from_client: mpsc::Receiver<wire::TunnelFrame>,
    to_member: mpsc::Sender<wire::RelayFrame>,
    mut from_member: Streaming<wire::TunnelFrame>,
    to_client: mpsc::Sender<wire::TunnelFrame>,
) {
    let closed = to_client.clone();
    let up = async move {
        while let Some(frame) = from_client.recv().await {
            let frame = Some(Frame::Data(frame));
            if to_member.send(wire::RelayFrame { frame }).await.is_err() {
                return;
            }
        }
        // The client has said everything and may still listen.
        drop(to_member);
        closed.closed().await;
    };
    let down = async move {
        while let Some(frame) = from_member.next().await {
            let frame = frame.unwrap_or_else(|status| {
                lost(format!(
                    "the stream from the node's server broke off: {}",
                    status.message()
                ))
            });
            if to_client.send(frame).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = up => {}
        () = down => {}
    }
}
