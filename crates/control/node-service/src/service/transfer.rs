//! One volume on its way: the tunnels to its two nodes, joined. See `node/v1/moves.proto`.

use crate::limits::MOVE_SILENCE;
use crate::tunnels::{Tunnel, Tunnels};
use bytes::Bytes;
use pontoon_identity::places::Holder;
use pontoon_leader::internal::async_trait;
use pontoon_volume_control::internal::MoveError::{self, Node};
use pontoon_volume_control::internal::{Counters, Transfer};
use pontoon_wire::internal::compat;
use pontoon_wire::internal::node::v1::move_order::Order;
use pontoon_wire::internal::node::v1::open_tunnel::Request;
use pontoon_wire::internal::node::v1::tunnel_frame::Frame;
use pontoon_wire::internal::node::v1::{
    MoveOrder, MoveReport, MoveTunnel, ReceiveVolume, TunnelFrame,
};
use prost::Message as _;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::mpsc;

pub(super) struct Ends {
    source: End,
    destination: End,
}

struct End {
    node: String,
    tunnel: Tunnel,
    read_bytes: u64,
}

enum Said {
    Changes(Bytes),
    Done(MoveReport),
    End,
}

/// A node that takes no more says why in its own frames.
async fn send(to: &mpsc::Sender<TunnelFrame>, bytes: Bytes) {
    let frame = Some(Frame::Stdin(bytes));
    let _ = to.send(TunnelFrame { frame }).await;
}

impl End {
    async fn open(tunnels: &Tunnels, node: &str) -> Result<Self, MoveError> {
        let request = Request::Move(MoveTunnel {});
        let tunnel = tunnels
            .open_tunnel(node, request, Holder::system("moves"))
            .await;
        Ok(Self {
            node: node.to_owned(),
            tunnel: tunnel.map_err(|error| Node(error.to_string()))?,
            read_bytes: 0,
        })
    }

    async fn order(&self, order: Order) {
        let order = MoveOrder { order: Some(order) };
        send(&self.tunnel.send, order.encode_to_vec().into()).await;
    }

    async fn next(&mut self, counters: &Counters) -> Result<Said, MoveError> {
        let node = &self.node;
        loop {
            let frame = tokio::time::timeout(MOVE_SILENCE, self.tunnel.receive.recv()).await;
            let frame = frame.map_err(|_| Node(format!("node {node} does not answer")))?;
            match frame.and_then(|frame| frame.frame) {
                Some(Frame::Stdout(changes)) => return Ok(Said::Changes(changes)),
                Some(Frame::Stderr(report)) => {
                    let report = MoveReport::decode(report)
                        .map_err(|error| Node(format!("the report of node {node}: {error}")))?;
                    let more = report.read_bytes.saturating_sub(self.read_bytes);
                    self.read_bytes += more;
                    counters.read_bytes.fetch_add(more, Relaxed);
                    if report.done {
                        return Ok(Said::Done(report));
                    }
                }
                Some(Frame::ExitCode(0)) => return Ok(Said::End),
                Some(Frame::Error(why)) if compat::is_unknown_tunnel(&why) => {
                    return Err(Node(format!(
                        "the agent of node {node} is too old to move volumes"
                    )));
                }
                Some(Frame::Error(why)) => return Err(Node(format!("node {node}: {why}"))),
                Some(Frame::Lost(why)) => return Err(Node(why)),
                _ => return Err(Node(format!("the stream from node {node} broke off"))),
            }
        }
    }

    async fn done(&mut self, counters: &Counters) -> Result<MoveReport, MoveError> {
        match self.next(counters).await? {
            Said::Done(report) => Ok(report),
            _ => Err(Node(format!("node {} did not do its step", self.node))),
        }
    }
}

impl Ends {
    pub(super) async fn open(tunnels: &Tunnels, from: &str, to: &str) -> Result<Self, MoveError> {
        let (source, destination) =
            tokio::try_join!(End::open(tunnels, from), End::open(tunnels, to))?;
        Ok(Self {
            source,
            destination,
        })
    }
}

#[async_trait]
impl Transfer for Ends {
    async fn begin(
        &mut self,
        source: &str,
        mut copy: ReceiveVolume,
        counters: &Counters,
    ) -> Result<(), MoveError> {
        self.source.order(Order::Send(source.to_owned())).await;
        copy.used_bytes = self.source.done(counters).await?.used_bytes;
        counters.total_bytes.fetch_add(copy.used_bytes, Relaxed);
        self.destination.order(Order::Receive(copy)).await;
        Ok(())
    }

    async fn pass(&mut self, order: Order, counters: &Counters) -> Result<MoveReport, MoveError> {
        self.source.order(order).await;
        let (source, to) = (&mut self.source, self.destination.tunnel.send.clone());
        let carry = async {
            loop {
                match source.next(counters).await {
                    Ok(Said::Changes(changes)) => {
                        counters.sent_bytes.fetch_add(changes.len() as u64, Relaxed);
                        send(&to, changes).await;
                    }
                    Ok(Said::Done(_)) => {}
                    Ok(Said::End) => return std::future::pending().await,
                    Err(why) => return why,
                }
            }
        };
        tokio::select! {
            biased;
            done = self.destination.done(counters) => done,
            why = carry => Err(why),
        }
    }
}
