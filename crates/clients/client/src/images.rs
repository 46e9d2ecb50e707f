//! The images that nodes keep.

use crate::{Client, ClientError, failover::Call, streams::begin};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use pontoon_wire::internal::pontoon::v1::{
    Image, ImagesOrder, ImagesRequest, PullProgress, image_transfers_client::ImageTransfersClient,
    images_client::ImagesClient, images_request::Part, images_update::Update,
};
use pontoon_wire::internal::pontoon::v1::{
    ImageQuery, InspectedImage, image_lookups_client::ImageLookupsClient,
};
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;
use tonic::{Code, Request, Response};

fn part(part: Part) -> ImagesRequest {
    ImagesRequest { part: Some(part) }
}

/// Sends an archive while it waits for the answer.
async fn feeding<T>(
    sender: mpsc::Sender<ImagesRequest>,
    archive: Option<impl Stream<Item = std::io::Result<Bytes>> + Unpin>,
    answer: impl Future<Output = T>,
) -> T {
    let feed = async move {
        if let Some(mut archive) = archive {
            while let Some(piece) = archive.next().await {
                let Ok(piece) = piece else { return };
                if sender.send(part(Part::Archive(piece))).await.is_err() {
                    return;
                }
            }
            let _ = sender.send(part(Part::Complete(true))).await;
        }
    };
    tokio::pin!(feed, answer);
    tokio::select! {
        biased;
        answer = &mut answer => answer,
        () = &mut feed => answer.await,
    }
}

impl Client {
    /// Carries out an order for the images of one node. Gives the images that it concerns.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn images(&self, order: ImagesOrder) -> Result<Vec<Image>, ClientError> {
        self.load_images(order, futures::stream::empty()).await
    }

    /// Carries out an order that is followed by an archive. An archive that fails on the way is not
    /// loaded.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn load_images<S>(
        &self,
        order: ImagesOrder,
        archive: S,
    ) -> Result<Vec<Image>, ClientError>
    where
        S: Stream<Item = std::io::Result<Bytes>> + Send + Unpin + 'static,
    {
        // It can be read once: an order that was on its way is not repeated.
        let archive = Arc::new(Mutex::new(Some(archive)));
        let send = |connection, request: Request<ImagesOrder>| {
            let archive = archive.lock().ok().and_then(|mut archive| archive.take());
            async move {
                let (sender, messages) = begin(part(Part::Order(request.into_inner())));
                let mut client = ImagesClient::new(connection);
                feeding(sender, archive, client.manage(messages)).await
            }
        };
        let answer = self.call(Call::WriteStream, order, send).await?;
        Ok(answer.images)
    }

    /// As [`Client::load_images`], for orders that take long: the deadline is only for their start.
    /// `on_progress` hears how far a pull is. Older servers and nodes do not tell that.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn follow_images<S>(
        &self,
        order: ImagesOrder,
        archive: S,
        mut on_progress: impl FnMut(PullProgress),
    ) -> Result<Vec<Image>, ClientError>
    where
        S: Stream<Item = std::io::Result<Bytes>> + Send + Unpin + 'static,
    {
        let send = |connection, request: Request<ImagesOrder>| async move {
            let (sender, messages) = begin(part(Part::Order(request.into_inner())));
            match ImageTransfersClient::new(connection).follow(messages).await {
                Ok(answer) => Ok(answer.map(|updates| Some((sender, updates)))),
                Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(None)),
                Err(status) => Err(status),
            }
        };
        let begun = self.call(Call::WriteStream, order.clone(), send).await?;
        let Some((sender, mut updates)) = begun else {
            return self.load_images(order, archive).await;
        };
        let answer = async {
            while let Some(update) = updates.message().await? {
                match update.update {
                    Some(Update::Progress(progress)) => on_progress(progress),
                    Some(Update::Result(result)) => return Ok(result.images),
                    None => {}
                }
            }
            Err(ClientError::Malformed("it has no result".to_owned()))
        };
        feeding(sender, Some(archive), answer).await
    }
}

/// Asks which image a workload would run. The deadline is only for the start of the answer.
///
/// # Errors
/// See [`ClientError`]. An older server gives the reason `MethodNotAllowed`.
pub async fn inspect_image(
    client: &Client,
    query: ImageQuery,
) -> Result<InspectedImage, ClientError> {
    let send = |connection, request: Request<ImageQuery>| async move {
        ImageLookupsClient::new(connection).inspect(request).await
    };
    let mut answers = client.call(Call::ReadStream, query, send).await?;
    let answer = answers.message().await?;
    answer.ok_or_else(|| ClientError::Malformed("it has no result".to_owned()))
}
