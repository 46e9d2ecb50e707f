//! The history of changes, and their undo.

use crate::{Client, ClientError, Selection, failover::Call, sign_in::Signed};
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::compat::transcode;
use pontoon_wire::internal::pontoon::v1::{self as current, history_client::HistoryClient};
use pontoon_wire::pontoon::v1::{
    HistoryRequest, HistoryResponse, LocateTimeRequest, LocateTimeResponse, Object, RecallRequest,
    Target, UndoRequest, UndoResponse,
};
use pontoon_world::World;
use tonic::{Code, Request, Response, Status};

/// A user agent under which the history lists all writes of a transport as one change. `product` is
/// such as `pontoon/0.1.0`.
#[must_use]
pub fn agent_of_one_run(product: &str) -> String {
    format!("{product} (session {:016x})", World::real().entropy().u64())
}

/// The calls about the history, with the messages as `proto/` has them.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct History<'a>(pub &'a Client);

impl History<'_> {
    /// See [`Client::history`].
    pub async fn list(
        self,
        request: current::HistoryRequest,
    ) -> Result<current::HistoryResponse, ClientError> {
        let send =
            |mut history: HistoryClient<_>, request| async move { history.list(request).await };
        self.0.ask_history(Call::Read, request, send).await
    }

    /// See [`Client::undo`].
    pub async fn undo(self, request: UndoRequest) -> Result<current::UndoResponse, ClientError> {
        // A plan may take long, and another server would take as long again.
        let call = if request.dry_run {
            Call::ReadStream
        } else {
            Call::Once
        };
        let send =
            |mut history: HistoryClient<_>, request| async move { history.undo(request).await };
        self.0.ask_history(call, request, send).await
    }
}

impl Client {
    /// The latest changes that the caller may see.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn history(&self, request: HistoryRequest) -> Result<HistoryResponse, ClientError> {
        let request = transcode(&request).map_err(malformed)?;
        transcode(&History(self).list(request).await?).map_err(malformed)
    }

    /// Plans the inverse of a change, and writes it unless the request is a dry run.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn undo(&self, request: UndoRequest) -> Result<UndoResponse, ClientError> {
        transcode(&History(self).undo(request).await?).map_err(malformed)
    }

    /// How the objects of a time can be read.
    ///
    /// # Errors
    /// See [`ClientError`]; 410 says how far back the cluster can answer.
    pub async fn locate(
        &self,
        request: LocateTimeRequest,
    ) -> Result<LocateTimeResponse, ClientError> {
        let send =
            |mut history: HistoryClient<_>, request| async move { history.locate(request).await };
        self.ask_history(Call::Read, request, send).await
    }

    /// A collection or one object, with the changes of people after a time taken back. The time is
    /// in milliseconds since 1970.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn recall(
        &self,
        target: Target,
        selection: &Selection,
        time: i64,
    ) -> Result<Vec<Object>, ClientError> {
        let mut request = RecallRequest {
            target: Some(target),
            time,
            label_selector: selection.labels.clone(),
            field_selector: selection.fields.clone(),
            continue_token: String::new(),
        };
        let send =
            |mut history: HistoryClient<_>, request| async move { history.recall(request).await };
        let mut items = Vec::new();
        loop {
            let page = self.ask_history(Call::Read, request.clone(), send).await?;
            items.extend(page.items);
            if page.continue_token.is_empty() {
                return Ok(items);
            }
            request.continue_token = page.continue_token;
        }
    }

    async fn ask_history<M, T, F, Fut>(
        &self,
        call: Call,
        message: M,
        send: F,
    ) -> Result<T, ClientError>
    where
        M: Clone,
        F: Fn(HistoryClient<Signed>, Request<M>) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let send = |connection, request| {
            let client =
                HistoryClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
            let sent = send(client, request);
            async move {
                sent.await.map_err(|status| match status.code() {
                    Code::Unimplemented if status.message().is_empty() => Status::unimplemented(
                        "this server keeps no history: it begins when all servers are upgraded",
                    ),
                    _ => status,
                })
            }
        };
        self.call(call, message, send).await
    }
}

fn malformed(status: Status) -> ClientError {
    ClientError::Malformed(status.message().to_owned())
}
