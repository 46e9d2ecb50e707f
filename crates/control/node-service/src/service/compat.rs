//! What agents and servers up to 0.2.0 need, and the functions that have released wire types.

use super::NodeService;
use super::front::NodesFront;
use crate::calls::Answer;
use crate::limits::{PATHS_BYTES, SLEEP_NOTE_BYTES};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use pontoon_objects::VerbError;
use pontoon_state::Object;
use pontoon_wire::internal::compat::{NoteBody, NoteCall as _, transcode};
use pontoon_wire::internal::node::v1::{self as wire, nodes_server::Nodes as _};
use pontoon_wire::node::v1 as released;
use std::sync::Arc;
use tokio::sync::mpsc::{self, Receiver};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

type Messages<T> = Receiver<Result<T, Status>>;

/// Answers a note for which there is a method.
pub(crate) async fn answer_note(
    front: &NodesFront,
    note: Request<wire::Note>,
) -> Result<Bytes, Status> {
    fn call<T: NoteBody>(note: Request<wire::Note>) -> Result<Request<T>, Status> {
        let message = T::from_body(&note.get_ref().body)?;
        Ok(note.map(|_| message))
    }
    fn body(answer: Answer<impl NoteBody>) -> Result<Bytes, Status> {
        Ok(answer?.into_inner().into_body())
    }
    let bytes = note.get_ref().body.len();
    let too_large = || Err(Status::invalid_argument("the note is too large"));
    match note.get_ref().topic.as_str() {
        wire::PathReport::TOPIC if bytes > PATHS_BYTES => too_large(),
        wire::SleepReport::TOPIC if bytes > SLEEP_NOTE_BYTES => too_large(),
        wire::AccessReview::TOPIC => body(front.review_access(call(note)?).await),
        wire::ClockReport::TOPIC => body(front.compare_clocks(call(note)?).await),
        wire::DeviceReport::TOPIC => body(front.report_devices(call(note)?).await),
        wire::OriginsRequest::TOPIC => body(front.get_origins(call(note)?).await),
        wire::PathReport::TOPIC => body(front.report_paths(call(note)?).await),
        wire::SleepReport::TOPIC => body(front.report_sleep(call(note)?).await),
        wire::TrustReport::TOPIC => body(front.confirm_trust(call(note)?).await),
        other => Err(Status::unimplemented(format!(
            "this server has no topic {other:?}"
        ))),
    }
}

impl NodeService {
    /// Nodes that have a session with this server.
    #[must_use]
    pub fn connected(&self) -> Vec<String> {
        self.inner.connected.lock().keys().cloned().collect()
    }

    /// As [`released::nodes_server::Nodes::session`], with boxed messages.
    ///
    /// # Errors
    /// When the caller is no node, its Hello is wrong, or its Node cannot be written.
    pub fn open_session(
        &self,
        request: Request<Streaming<released::Up>>,
    ) -> BoxFuture<'_, Result<Messages<Box<released::Down>>, Status>> {
        Box::pin(self.released_session(request))
    }

    async fn released_session<T: prost::Message + Default + 'static>(
        &self,
        request: Request<Streaming<released::Up>>,
    ) -> Result<Messages<T>, Status> {
        let request = request.map(|up| up.map(|it| transcode(&it?)).boxed());
        let mut messages = super::open_session(self, request).await?;
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(message) = messages.recv().await
                && sender
                    .send(message.and_then(|it| transcode(&it)))
                    .await
                    .is_ok()
            {}
        });
        Ok(receiver)
    }

    /// What an object of this kind has used in the last seconds; 0 is a day. The caller has checked
    /// the rights.
    ///
    /// # Errors
    /// 429 when the holder has its share of searches.
    pub async fn usage_history(
        &self,
        kind: &str,
        object: &Arc<Object>,
        seconds: u64,
    ) -> Result<pontoon_wire::pontoon::v1::UsageHistoryResponse, VerbError> {
        let history = self
            .usage_history_with_errors(kind, object, seconds)
            .await?;
        Ok(transcode(&history).expect("the message keeps every released field"))
    }

    fn front(&self) -> NodesFront {
        NodesFront {
            service: self.clone(),
            reviewer: None,
        }
    }
}

#[tonic::async_trait]
impl released::nodes_server::Nodes for NodeService {
    type SessionStream = ReceiverStream<Result<released::Down, Status>>;
    type TunnelStream = ReceiverStream<Result<released::TunnelFrame, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<released::Up>>,
    ) -> Answer<Self::SessionStream> {
        Ok(Response::new(self.released_session(request).await?.into()))
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<released::TunnelFrame>>,
    ) -> Answer<Self::TunnelStream> {
        self.front().tunnel(request).await
    }

    async fn tell(&self, request: Request<released::Note>) -> Answer<released::Note> {
        self.front().tell(request).await
    }

    async fn account_token(
        &self,
        request: Request<released::AccountTokenRequest>,
    ) -> Answer<released::AccountToken> {
        self.front().account_token(request).await
    }
}
