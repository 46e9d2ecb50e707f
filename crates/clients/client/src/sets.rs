//! Applying objects as a named set, and pruning it.

use crate::{Client, ClientError, failover::Call, sign_in::Signed};
use pontoon_wire::internal::pontoon::v1::{
    ApplyRequest, ApplySetRequest, ApplySetResponse, PlanResponse, objects_client::ObjectsClient,
    sets_client::SetsClient,
};
use pontoon_wire::{MAX_MESSAGE_BYTES, OBJECT_INDEX_TRAILER};
use std::sync::OnceLock;
use tonic::{Code, Request, Response, Status};

/// Why an apply failed.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct ApplyError {
    /// The failure.
    pub error: ClientError,
    /// The index of the object that was refused, if the server named one.
    pub object: Option<usize>,
}

impl Client {
    /// Applies or plans objects as a set. Without a name and without `prune`, it is
    /// [`Client::apply`] or [`Client::plan`], which older servers take too.
    ///
    /// # Errors
    /// See [`ApplyError`].
    pub async fn apply_set(
        &self,
        request: ApplySetRequest,
    ) -> Result<ApplySetResponse, ApplyError> {
        // A plan may take long, and another server would take as long again.
        let call = if request.plan {
            Call::ReadStream
        } else {
            Call::Once
        };
        let refused = &OnceLock::new();
        let attempt = |connection, request| async move {
            let answer = Box::pin(send(connection, request)).await;
            if let Some(index) = answer.as_ref().err().and_then(object_index) {
                refused.get_or_init(|| index);
            }
            answer
        };
        let answer = self.call(call, request, attempt).await;
        answer.map_err(|error| ApplyError {
            error,
            object: refused.get().copied(),
        })
    }
}

fn object_index(status: &Status) -> Option<usize> {
    let trailer = status.metadata().get(OBJECT_INDEX_TRAILER)?;
    trailer.to_str().ok()?.parse().ok()
}

async fn send(
    connection: Signed,
    request: Request<ApplySetRequest>,
) -> Result<Response<ApplySetResponse>, Status> {
    if request.get_ref().name.is_empty() && !request.get_ref().prune {
        let answer = send_unnamed(connection, request).await?;
        return Ok(answer.map(|outcome| ApplySetResponse {
            outcome: Some(outcome),
            leftovers: Vec::new(),
        }));
    }
    let mut sets = SetsClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let answer = sets.apply(request).await;
    answer.map_err(|status| match status.code() {
        Code::Unimplemented if status.message().is_empty() => Status::unimplemented(
            "this server is too old for sets, pruning and compose files, and has applied nothing: upgrade it",
        ),
        _ => status,
    })
}

async fn send_unnamed(
    connection: Signed,
    request: Request<ApplySetRequest>,
) -> Result<Response<PlanResponse>, Status> {
    let mut objects = ObjectsClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let is_plan = request.get_ref().plan;
    let request = request.map(|it| ApplyRequest {
        objects: it.objects,
        default_namespace: it.namespace,
        options: it.options,
    });
    if is_plan {
        return objects.plan(request).await;
    }
    Ok(objects.apply(request).await?.map(|it| PlanResponse {
        results: it.results,
        revision: it.revision,
        ..PlanResponse::default()
    }))
}
