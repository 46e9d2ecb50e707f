//! `pontoon.v1.Images`: the images that a node keeps, through the session of the node.

use super::convert::caller;
use crate::error::VerbError;
use crate::limits::TUNNEL_OPEN;
use crate::server::ApiServer;
use pontoon_wire::node::v1 as node;
use pontoon_wire::node::v1::images_tunnel::Order as NodeOrder;
use pontoon_wire::node::v1::tunnel_frame::Frame;
use pontoon_wire::pontoon::v1 as wire;
use pontoon_wire::pontoon::v1::images_server::Images;
use prost::Message as _;
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming};
use wire::images_order::Order;
use wire::images_request::Part;

pub(super) struct ImagesFront {
    server: Arc<ApiServer>,
}

impl ImagesFront {
    pub(super) const fn new(server: Arc<ApiServer>) -> Self {
        Self { server }
    }
}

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
impl Images for ImagesFront {
    async fn manage(
        &self,
        request: Request<Streaming<wire::ImagesRequest>>,
    ) -> Result<Response<wire::ImagesResponse>, Status> {
        let identity = caller(&request)?.identity;
        self.server
            .verbs
            .permit_administration(&identity, "images")
            .await?;
        let _permit = self.server.gates.watch(&identity)?;
        let mut input = request.into_inner();
        let first = tokio::time::timeout(TUNNEL_OPEN, input.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no order came"))??;
        let Some(Part::Order(order)) = first.and_then(|first| first.part) else {
            return Err(Status::invalid_argument(
                "the first message must be the order",
            ));
        };
        let node = order.node.clone();
        let tunnel = self.server.nodes.images(&node, for_node(order)?).await?;
        let (send, mut receive, _open) = tunnel.split();
        let up = async {
            loop {
                let frame = match input.message().await {
                    Ok(Some(message)) => match message.part {
                        Some(Part::Archive(bytes)) => Frame::Stdin(bytes),
                        Some(Part::Complete(_)) => Frame::StdinClosed(true),
                        _ => continue,
                    },
                    // The node answers what was complete; the rest ends with this call.
                    Ok(None) => return std::future::pending::<Status>().await,
                    Err(status) => return status,
                };
                let frame = node::TunnelFrame { frame: Some(frame) };
                if send.send(frame).await.is_err() {
                    // The answer says why.
                    return std::future::pending::<Status>().await;
                }
            }
        };
        let answer = async {
            let mut said = Vec::new();
            while let Some(frame) = receive.recv().await {
                match frame.frame {
                    Some(Frame::Stdout(bytes)) => said.extend_from_slice(&bytes),
                    Some(Frame::ExitCode(_)) => return Ok(said),
                    Some(Frame::Error(error)) => return Err(VerbError::BadRequest(error)),
                    Some(Frame::Lost(why)) => return Err(VerbError::Unavailable(why)),
                    _ => {}
                }
            }
            let lost = format!("the answer of node {node} broke off");
            Err(VerbError::Unavailable(lost))
        };
        let said = tokio::select! {
            said = answer => said?,
            status = up => return Err(status),
        };
        let images = wire::ImagesResponse::decode(&*said)
            .map_err(|error| Status::internal(format!("the answer of node {node}: {error}")))?;
        Ok(Response::new(images))
    }
}
