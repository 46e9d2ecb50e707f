//! The images that nodes keep.

use crate::{Client, ClientError, failover::Call, limits};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use pontoon_wire::pontoon::v1::{
    Image, ImagesOrder, ImagesRequest, images_client::ImagesClient, images_request::Part,
};
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Request;

fn part(part: Part) -> ImagesRequest {
    ImagesRequest { part: Some(part) }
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
                let (sender, receiver) = mpsc::channel(limits::INPUT_MESSAGES);
                sender
                    .try_send(part(Part::Order(request.into_inner())))
                    .expect("the channel is new and has room");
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
                let mut client = ImagesClient::new(connection);
                let answer = client.manage(ReceiverStream::new(receiver));
                tokio::pin!(feed, answer);
                tokio::select! {
                    biased;
                    answer = &mut answer => answer,
                    () = &mut feed => answer.await,
                }
            }
        };
        let answer = self.call(Call::WriteStream, order, send).await?;
        Ok(answer.images)
    }
}
