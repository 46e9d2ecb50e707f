//! Serves `node.v1.ImageSharing`, and gives the crate `image-control` its port to the nodes.

use super::NodeService;
use crate::calls::{Answer, node_of};
use k8s_openapi::api::core::v1::NodeCondition;
use pontoon_identity::Identity;
use pontoon_image_control::internal::{self as images, Images, NodeError, Nodes};
use pontoon_objects::VerbError;
use pontoon_state::level;
use pontoon_successors::internal::limits::PREFETCH_ERROR_CHARS;
use pontoon_wire::internal::node::v1::image_sharing_server::ImageSharing;
use pontoon_wire::internal::node::v1::{
    self as wire, images_tunnel::Order, open_tunnel, tunnel_frame::Frame,
};
use pontoon_wire::internal::pontoon::v1::{ImageQuery, InspectedImage};
use prost::Message as _;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Whom a certificate in DER names, unless it has expired or is revoked.
type Identify = Box<dyn Fn(&[u8]) -> Option<Identity> + Send + Sync>;

/// Serves agents.
pub struct ImagesFront {
    /// Their sessions.
    pub service: NodeService,
    /// Checks the certificates of peers.
    pub identify: Identify,
}

/// The nodes, through tunnels that count for the service's holder.
struct Fleet(NodeService);

impl ImagesFront {
    fn caller<T>(&self, request: &Request<T>) -> Result<(String, Images), Status> {
        let node = node_of(request)?;
        if level::of(&self.service.inner.replica.view()) < level::REPLICATED_VOLUMES {
            return Err(Status::unimplemented("a server needs an upgrade"));
        }
        Ok((node, images_of(&self.service)))
    }
}

#[tonic::async_trait]
impl ImageSharing for ImagesFront {
    async fn offer(&self, request: Request<wire::ImageOffers>) -> Answer<wire::Accepted> {
        let (node, images) = self.caller(&request)?;
        images.offer(&node, request.into_inner()).await?;
        Ok(Response::new(wire::Accepted {}))
    }

    async fn locate_pulled(
        &self,
        request: Request<wire::PulledImageQuery>,
    ) -> Answer<wire::ImageLocation> {
        let (node, images) = self.caller(&request)?;
        let location = images.locate_pulled(&node, request.into_inner());
        location.await.map(Response::new)
    }

    async fn locate_loaded(
        &self,
        request: Request<wire::LoadedImageQuery>,
    ) -> Answer<wire::ImageLocation> {
        let (node, images) = self.caller(&request)?;
        let location = images.locate_loaded(&node, &request.get_ref().name);
        location.await.map(Response::new)
    }

    async fn review(&self, request: Request<wire::ImageReview>) -> Answer<wire::Accepted> {
        let (holder, images) = self.caller(&request)?;
        let review = request.into_inner();
        images.review(&holder, review, &*self.identify).await?;
        Ok(Response::new(wire::Accepted {}))
    }

    async fn get_unused_pins(
        &self,
        request: Request<wire::UnusedPinsRequest>,
    ) -> Answer<wire::UnusedPins> {
        let (node, images) = self.caller(&request)?;
        let names = images.unused_pins(&node).await?;
        Ok(Response::new(wire::UnusedPins { names }))
    }

    async fn get_repairs(
        &self,
        request: Request<wire::ImageRepairsRequest>,
    ) -> Answer<wire::ImageRepairs> {
        let (node, images) = self.caller(&request)?;
        let repairs = images.repairs(&node, request.get_ref().is_overdue);
        repairs.await.map(Response::new)
    }
}

#[tonic::async_trait]
impl Nodes for Fleet {
    async fn inspect(
        &self,
        node: &str,
        order: wire::InspectTunnel,
    ) -> Result<InspectedImage, NodeError> {
        let request = open_tunnel::Request::Inspect(order);
        let mut tunnel = self.0.open(node, request).await?;
        match tunnel.receive.recv().await.and_then(|it| it.frame) {
            Some(Frame::Stdout(bytes)) => Ok(InspectedImage::decode(bytes)?),
            Some(Frame::Error(why) | Frame::Lost(why)) => {
                let printable = why.chars().filter(|it| !it.is_control());
                Err(NodeError::Failed(
                    printable.take(PREFETCH_ERROR_CHARS).collect(),
                ))
            }
            _ => Err(NodeError::NoAnswer),
        }
    }

    async fn remove(&self, node: &str, name: &str) -> Result<(), NodeError> {
        let order = wire::ImagesTunnel {
            runtime: String::new(),
            order: Some(Order::Remove(name.to_owned())),
        };
        let mut tunnel = self.0.images(node, order).await?;
        loop {
            match tunnel.receive.recv().await.and_then(|it| it.frame) {
                Some(Frame::ExitCode(_)) => return Ok(()),
                Some(Frame::Error(why) | Frame::Lost(why)) => return Err(NodeError::Failed(why)),
                Some(_) => {}
                None => return Err(NodeError::NoAnswer),
            }
        }
    }

    async fn set_condition(&self, node: &str, condition: NodeCondition) -> Result<(), VerbError> {
        self.0.inner.reporter.set_condition(node, condition).await
    }
}

fn images_of(service: &NodeService) -> Images {
    Images {
        store: service.inner.reporter.store(),
        nodes: Arc::new(Fleet(service.clone())),
    }
}

/// See [`images::inspect_image`].
pub async fn inspect_image(
    service: &NodeService,
    query: ImageQuery,
) -> Result<InspectedImage, VerbError> {
    images::inspect_image(&images_of(service), query).await
}

/// See [`images::share_loaded`].
pub async fn share_loaded(
    service: &NodeService,
    node: &str,
    name: &str,
    digest: String,
) -> Result<(), VerbError> {
    images::share_loaded(&images_of(service), node, name, digest).await
}

/// See [`images::withdraw_loaded`].
pub async fn withdraw_loaded(
    service: &NodeService,
    node: &str,
    name: &str,
) -> Result<(), VerbError> {
    images::withdraw_loaded(&images_of(service), node, name).await
}
