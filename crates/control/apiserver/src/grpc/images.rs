//! `pontoon.v1.Images` and `ImageTransfers`: the images that a node keeps, through the session of
//! the node.

use super::convert::caller;
use super::{Answer, Front};
use crate::error::VerbError;
use crate::limits::TUNNEL_OPEN;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use pontoon_node_service::NodeService;
use pontoon_node_service::internal::{share_loaded, withdraw_loaded};
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::images_tunnel::Order as NodeOrder;
use pontoon_wire::internal::node::v1::tunnel_frame::Frame;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::image_transfers_server::ImageTransfers;
use pontoon_wire::internal::pontoon::v1::images_server::Images;
use prost::Message as _;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, Streaming};
use wire::images_order::Order;
use wire::images_request::Part;
use wire::images_update::Update;

/// The order as a node gets it.
fn for_node(order: wire::ImagesOrder) -> Result<node::ImagesTunnel, Status> {
    let told = match order.order {
        Some(Order::List(_)) => NodeOrder::List(true),
        Some(Order::Load(_)) => NodeOrder::Load(true),
        Some(Order::Pull(image)) => NodeOrder::Pull(image),
        Some(Order::Remove(name)) => NodeOrder::Remove(name),
        None => return Err(Status::invalid_argument("the order has no action")),
    };
    Ok(node::ImagesTunnel {
        runtime: order.runtime,
        order: Some(told),
    })
}

#[tonic::async_trait]
impl Images for Front {
    async fn manage(
        &self,
        request: Request<Streaming<wire::ImagesRequest>>,
    ) -> Answer<wire::ImagesResponse> {
        let mut updates = self.follow(request).await?.into_inner();
        while let Some(update) = updates.try_next().await? {
            if let Some(Update::Result(images)) = update.update {
                return Ok(Response::new(images));
            }
        }
        Err(Status::internal("the order ended without a result"))
    }
}

#[tonic::async_trait]
impl ImageTransfers for Front {
    type FollowStream = BoxStream<'static, Result<wire::ImagesUpdate, Status>>;

    async fn follow(
        &self,
        request: Request<Streaming<wire::ImagesRequest>>,
    ) -> Answer<Self::FollowStream> {
        let identity = caller(&request)?.identity;
        let mut input = self.permitted(request, "images").await?;
        let permit = self.server.gates.watch(&identity)?;
        let first = tokio::time::timeout(TUNNEL_OPEN, input.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no order came"))??;
        let Some(Part::Order(order)) = first.and_then(|first| first.part) else {
            return Err(Status::invalid_argument(
                "the first message must be the order",
            ));
        };
        let node = order.node.clone();
        let nodes = self.server.nodes.used_by(&identity);
        let is_load = matches!(order.order, Some(Order::Load(_)));
        if let Some(Order::Remove(name)) = &order.order {
            withdraw_loaded(&nodes, &node, name).await?;
        }
        let tunnel = nodes.images(&node, for_node(order)?).await?;
        let updates = async_stream::try_stream! {
            let _permit = permit;
            let (send, mut receive, _open) = tunnel.split();
            let mut up = Box::pin(pass_archive(input, &send));
            loop {
                let next = tokio::select! {
                    next = next_update(&node, &mut receive) => next,
                    status = &mut up => Err(status),
                };
                let mut update = next?;
                if let (true, Update::Result(loaded)) = (is_load, &mut update) {
                    share(&nodes, &node, loaded).await;
                }
                let is_last = matches!(update, Update::Result(_));
                yield wire::ImagesUpdate { update: Some(update) };
                if is_last {
                    break;
                }
            }
        };
        Ok(Response::new(updates.boxed()))
    }
}

/// Gives loaded images to the cluster. One that is not shared has no digest in the answer, so the
/// client uploads it to each node.
async fn share(nodes: &NodeService, node: &str, loaded: &mut wire::ImagesResponse) {
    for image in &mut loaded.images {
        for name in &image.names {
            if !image.digest.is_empty()
                && let Err(error) = share_loaded(nodes, node, name, image.digest.clone()).await
            {
                tracing::warn!(node, %error, "a loaded image is not shared");
                image.digest.clear();
            }
        }
    }
}

/// Passes an archive on to the node. It ends only if the call breaks.
async fn pass_archive(
    mut input: Streaming<wire::ImagesRequest>,
    send: &mpsc::Sender<node::TunnelFrame>,
) -> Status {
    loop {
        let frame = match input.message().await {
            Ok(Some(message)) => match message.part {
                Some(Part::Archive(bytes)) => Frame::Stdin(bytes),
                Some(Part::Complete(_)) => Frame::StdinClosed(true),
                _ => continue,
            },
            // The node answers what was complete; the rest ends with this call.
            Ok(None) => return std::future::pending().await,
            Err(status) => return status,
        };
        let frame = node::TunnelFrame { frame: Some(frame) };
        if send.send(frame).await.is_err() {
            // The answer says why.
            return std::future::pending().await;
        }
    }
}

/// The node's next report of progress, or its result.
async fn next_update(
    node: &str,
    receive: &mut mpsc::Receiver<node::TunnelFrame>,
) -> Result<Update, Status> {
    let mut said = Vec::new();
    while let Some(frame) = receive.recv().await {
        let update = match frame.frame {
            Some(Frame::Stdout(bytes)) => {
                said.extend_from_slice(&bytes);
                continue;
            }
            Some(Frame::Stderr(bytes)) if said.is_empty() => {
                wire::PullProgress::decode(bytes).map(Update::Progress)
            }
            Some(Frame::ExitCode(_)) => wire::ImagesResponse::decode(&*said).map(Update::Result),
            Some(Frame::Error(error)) => return Err(VerbError::BadRequest(error).into()),
            Some(Frame::Lost(why)) => return Err(VerbError::Unavailable(why).into()),
            _ => continue,
        };
        let unread = |error| Status::internal(format!("the answer of node {node}: {error}"));
        return update.map_err(unread);
    }
    let lost = format!("the answer of node {node} broke off");
    Err(VerbError::Unavailable(lost).into())
}
