//! Tunnels: streams that an agent opens on request, to carry the bytes of logs, exec or
//! port-forward.

mod relay;

use crate::calls::down;
use crate::connected::Connected;
use crate::host::Host;
use crate::limits::{TUNNEL_FRAMES, TUNNEL_OPEN, TUNNELS_PER_NODE};
use crate::others::Others;
use parking_lot::Mutex;
use pontoon_identity::places::{Holder, Place, Places};
use pontoon_objects::VerbError;
use pontoon_wire::internal::compat;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_world::World;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use wire::down::Message;
use wire::open_tunnel::Request;
use wire::tunnel_frame::Frame;

/// One end of an open tunnel.
#[derive(Debug)]
pub struct Tunnel {
    /// Frames to the agent; full when the agent is slow.
    pub send: mpsc::Sender<wire::TunnelFrame>,
    /// Frames from the agent; ends when the tunnel does. One that broke ends with `lost`.
    pub receive: mpsc::Receiver<wire::TunnelFrame>,
    permit: TunnelPermit,
}

impl Tunnel {
    pub(crate) const fn new(
        send: mpsc::Sender<wire::TunnelFrame>,
        receive: mpsc::Receiver<wire::TunnelFrame>,
        permit: TunnelPermit,
    ) -> Self {
        Self {
            send,
            receive,
            permit,
        }
    }

    /// The two directions, and what counts the tunnel as open while it is kept.
    pub fn split(
        self,
    ) -> (
        mpsc::Sender<wire::TunnelFrame>,
        mpsc::Receiver<wire::TunnelFrame>,
        impl Drop + Send,
    ) {
        (self.send, self.receive, self.permit)
    }
}

/// Opens tunnels to the nodes of all servers.
pub(crate) struct Tunnels {
    host: Arc<dyn Host>,
    world: World,
    others: Arc<dyn Others>,
    connected: Connected,
    stopping: CancellationToken,
    /// Those that wait for their agent.
    waiting: Mutex<HashMap<String, Waiting>>,
    /// The places of each node.
    open: Mutex<HashMap<String, Places>>,
}

#[derive(Debug)]
struct Waiting {
    node: String,
    /// Those of its agent.
    capabilities: wire::Capabilities,
    opened: oneshot::Sender<(
        mpsc::Sender<wire::TunnelFrame>,
        mpsc::Receiver<wire::TunnelFrame>,
    )>,
}

/// Permission for one more tunnel to a node; the tunnel counts as open until this is dropped.
pub(crate) type TunnelPermit = Place;

impl Tunnels {
    pub(crate) fn new(
        host: Arc<dyn Host>,
        others: Arc<dyn Others>,
        connected: Connected,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            world: host.world(),
            host,
            others,
            connected,
            stopping,
            waiting: Mutex::default(),
            open: Mutex::default(),
        }
    }

    pub(crate) fn permit(&self, node: &str, holder: Holder) -> Result<TunnelPermit, VerbError> {
        let mut open = self.open.lock();
        if open.len() == open.capacity() {
            open.retain(|_, places| !places.is_empty());
        }
        let new = || Places::new("streams", TUNNELS_PER_NODE);
        let places = open.entry(node.to_owned()).or_insert_with(new);
        places.try_take(holder).ok_or_else(|| {
            self.host.too_many("tunnels", format!(
                "node {node} has too many streams open (logs, exec, port-forward), and your share is used up: close some, or try again later"
            ))
        })
    }

    /// Opens a tunnel to a node, wherever in the cluster it has its session.
    ///
    /// # Errors
    /// 503 when the node has no session, 504 when its agent does not answer, 429 when the holder
    /// has its share of the node's tunnels.
    pub(crate) async fn open_tunnel(
        &self,
        node: &str,
        request: Request,
        holder: Holder,
    ) -> Result<Tunnel, VerbError> {
        let permit = self.permit(node, holder)?;
        if self.connected.lock().contains_key(node) || self.others.ids().is_empty() {
            self.open_here(node, request, permit).await
        } else {
            self.open_elsewhere(node, request, holder, permit).await
        }
    }

    /// Opens a tunnel to a node that has its session here.
    ///
    /// # Errors
    /// As [`Tunnels::open_tunnel`].
    pub(crate) async fn open_here(
        &self,
        node: &str,
        request: Request,
        permit: TunnelPermit,
    ) -> Result<Tunnel, VerbError> {
        let session = self.connected.lock().get(node).cloned();
        let session = session.ok_or_else(|| {
            VerbError::Unavailable(format!("node {node} is not connected to this server"))
        })?;
        let id = self.world.entropy().uuid().to_string();
        let (opened, opening) = oneshot::channel();
        // A caller that gave up has left its entry.
        self.waiting.lock().retain(|_, it| !it.opened.is_closed());
        self.waiting.lock().insert(
            id.clone(),
            Waiting {
                node: node.to_owned(),
                capabilities: session.capabilities,
                opened,
            },
        );
        let message = down(Message::OpenTunnel(wire::OpenTunnel {
            tunnel_id: id.clone(),
            request: Some(compat::downgrade_tunnel(request, session.capabilities)),
        }));
        let ends = async {
            session.down.send(Ok(message.into())).await.ok()?;
            opening.await.ok()
        };
        let ends = tokio::time::timeout(TUNNEL_OPEN, ends).await;
        self.waiting.lock().remove(&id);
        match ends {
            Ok(Some((send, receive))) => Ok(Tunnel::new(send, receive, permit)),
            Ok(None) => Err(VerbError::Unavailable(format!(
                "the session of node {node} ended"
            ))),
            Err(_) => Err(VerbError::Timeout(format!(
                "node {node} did not open the stream in time"
            ))),
        }
    }

    /// An agent's end of a tunnel: its first frame says which.
    pub(crate) async fn accept_tunnel(
        self: Arc<Self>,
        node: String,
        call: tonic::Request<tonic::Streaming<wire::TunnelFrame>>,
    ) -> Result<ReceiverStream<Result<wire::TunnelFrame, tonic::Status>>, tonic::Status> {
        let (metadata, _, mut frames) = call.into_parts();
        let first = tokio::time::timeout(TUNNEL_OPEN, frames.message())
            .await
            .map_err(|_| {
                tonic::Status::deadline_exceeded("the tunnel's first frame did not come")
            })??;
        let Some(Frame::Open(id)) = first.and_then(|frame| frame.frame) else {
            return Err(tonic::Status::invalid_argument(
                "a tunnel's first frame must name it",
            ));
        };
        let waiting = {
            let mut all = self.waiting.lock();
            // Another node's agent cannot take a tunnel, even if it knew the id.
            if all.get(&id).is_some_and(|waiting| waiting.node == node) {
                all.remove(&id)
            } else {
                None
            }
        };
        let waiting =
            waiting.ok_or_else(|| tonic::Status::not_found("nobody waits for this tunnel"))?;
        let says_how = waiting.capabilities.tunnel_ends || compat::declares_tunnel_ends(&metadata);
        let (to_agent, mut from_client) = mpsc::channel(TUNNEL_FRAMES);
        let (to_client, from_agent) = mpsc::channel(TUNNEL_FRAMES);
        let (out, answer) = mpsc::channel(TUNNEL_FRAMES);
        if waiting.opened.send((to_agent, from_agent)).is_err() {
            return Err(tonic::Status::cancelled("the client of the tunnel is gone"));
        }
        let stopping = self.stopping.clone();
        tokio::spawn(async move {
            let down = async {
                while let Some(frame) = from_client.recv().await {
                    if out.send(Ok(frame)).await.is_err() {
                        return;
                    }
                }
                // The client may be done sending while the agent still answers: wait for the client
                // to go.
                to_client.closed().await;
            };
            let broke = tokio::select! {
                ended = carry_up(&mut frames, &to_client, says_how) => ended.err(),
                () = down => None,
                () = stopping.cancelled() => Some("the server is stopping".to_owned()),
            };
            if let Some(why) = broke {
                // Waits for a client that reads slowly, and ends with one that goes.
                let why = format!("the stream from node {node} broke off: {why}");
                let _ = to_client.send(lost(why)).await;
            }
        });
        Ok(ReceiverStream::new(answer))
    }
}

/// The frame that tells a client's side that the stream broke.
pub(crate) const fn lost(why: String) -> wire::TunnelFrame {
    wire::TunnelFrame {
        frame: Some(Frame::Lost(why)),
    }
}

/// Carries an agent's frames until the tunnel ends or the client goes.
///
/// # Errors
/// Why it broke off.
async fn carry_up(
    frames: &mut tonic::Streaming<wire::TunnelFrame>,
    to_client: &mpsc::Sender<wire::TunnelFrame>,
    says_how: bool,
) -> Result<(), String> {
    let mut complete = !says_how;
    loop {
        match frames.message().await {
            Ok(Some(frame)) => {
                complete |= matches!(frame.frame, Some(Frame::ExitCode(_) | Frame::Error(_)));
                if to_client.send(frame).await.is_err() {
                    return Ok(());
                }
            }
            Ok(None) if complete => return Ok(()),
            Ok(None) => return Err("it stopped before its end".to_owned()),
            Err(status) => return Err(status.message().to_owned()),
        }
    }
}
