//! `node.v1.ImageBackups`.

use super::nodes::node_of;
use crate::compat;
use crate::context::Context;
use crate::images::{inventory::Report, release};
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::image_backups_server::ImageBackups;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct ForImages(pub(crate) Arc<Context>);

#[tonic::async_trait]
impl ImageBackups for ForImages {
    async fn report(
        &self,
        request: Request<wire::LoadedImagesReport>,
    ) -> Result<Response<wire::LoadedImagesReported>, Status> {
        let report = Report::parse(node_of(&request)?, request.into_inner());
        let report = report.ok_or_else(|| {
            Status::invalid_argument("a name, a digest or the architecture is malformed")
        })?;
        // A leader of 0.2.0 would take the series of an image for that of a PVC.
        if !compat::is_upgraded(&self.0.replica.view()) {
            return Err(Status::failed_precondition("a server needs an upgrade"));
        }
        loop {
            if let Some(refused) = self.0.write(|draft| Ok(report.draft(draft))).await? {
                return Ok(Response::new(wire::LoadedImagesReported { refused }));
            }
        }
    }

    /// A restore releases images before it creates pods, so the server that sent the pod knows.
    async fn find(
        &self,
        request: Request<wire::FindImageCopy>,
    ) -> Result<Response<wire::ImageCopy>, Status> {
        let copy = release::find(
            &self.0.replica.view(),
            &node_of(&request)?,
            request.get_ref(),
        );
        copy.map(Response::new)
            .ok_or_else(|| Status::not_found("no restore has released the image to this pod"))
    }
}
