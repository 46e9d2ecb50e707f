//! `node.v1.PeerImages`. A server reviews each request, and without its answer nothing is sent.

use super::{Sharing, answer, server};
use crate::limits::{IMAGE_PART_BYTES, PORT_HEAD_BYTES};
use crate::peers::Caller;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use pontoon_runtime::internal::{ImageArchive, LoadedImage};
use pontoon_wire::internal::node::v1 as wire;
use std::io;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use wire::peer_images_server::{PeerImages, PeerImagesServer};

type Parts = BoxStream<'static, Result<wire::PeerImagePart, Status>>;

struct Service {
    sharing: Arc<Sharing>,
    caller: Caller,
}

impl Sharing {
    /// For one connection.
    pub(crate) fn routes(self: &Arc<Self>, caller: Caller) -> Routes {
        let service = PeerImagesServer::new(Service {
            sharing: self.clone(),
            caller,
        });
        Routes::new(service.max_decoding_message_size(PORT_HEAD_BYTES))
    }

    async fn export(self: Arc<Self>, image: LoadedImage) -> io::Result<ImageArchive> {
        let mut failure = io::Error::other("it keeps no images");
        for store in self.stores() {
            match store.export(&image).await {
                Ok(archive) => return Ok(archive),
                Err(error) => failure = io::Error::other(error),
            }
        }
        Err(failure)
    }
}

impl Service {
    async fn permit(
        &self,
        ticket: &wire::ImageTicket,
        is_loaded: bool,
    ) -> Result<OwnedSemaphorePermit, Status> {
        let review = wire::ImageReview {
            certificate: self.caller.certificate.clone(),
            ticket: Some(ticket.clone()),
            is_loaded,
        };
        answer(Box::pin(server(&self.sharing.cluster)?.review(review))).await?;
        (self.caller.admit)();
        let place = self.sharing.uploads.clone().try_acquire_owned();
        place.map_err(|_| Status::resource_exhausted("it is busy with other nodes"))
    }
}

#[tonic::async_trait]
impl PeerImages for Service {
    type ReadBlobStream = Parts;
    type ExportStream = Parts;

    async fn read_blob(
        &self,
        request: Request<wire::PeerBlobRequest>,
    ) -> Result<Response<Parts>, Status> {
        let wire::PeerBlobRequest {
            ticket,
            blob,
            offset,
        } = request.into_inner();
        let ticket = ticket.unwrap_or_default();
        let place = self.permit(&ticket, false).await?;
        for store in self.sharing.stores() {
            match store
                .read_blob(&ticket.name, &ticket.digest, &blob, offset)
                .await
            {
                Ok(bytes) => return Ok(respond(bytes, place)),
                Err(error) => tracing::debug!(%error, "a runtime does not have a blob"),
            }
        }
        Err(Status::not_found("it does not have the blob"))
    }

    async fn export(&self, request: Request<wire::ImageTicket>) -> Result<Response<Parts>, Status> {
        let ticket = request.into_inner();
        let place = self.permit(&ticket, true).await?;
        let image = LoadedImage {
            name: ticket.name,
            digest: ticket.digest,
        };
        // The answer begins at once, because Docker takes long to begin an archive.
        let archive = stream::once(self.sharing.clone().export(image)).try_flatten();
        Ok(respond(archive.boxed(), place))
    }
}

fn respond(bytes: ImageArchive, place: OwnedSemaphorePermit) -> Response<Parts> {
    let parts = bytes.flat_map(move |read| {
        let _place = &place;
        stream::iter(match read {
            Ok(bytes) => Vec::from_iter(bytes.chunks(IMAGE_PART_BYTES).map(|it| {
                Ok(wire::PeerImagePart {
                    data: bytes.slice_ref(it),
                })
            })),
            Err(error) => vec![Err(Status::unavailable(error.to_string()))],
        })
    });
    Response::new(parts.boxed())
}
