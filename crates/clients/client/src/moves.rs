//! Drains, and the moves and returns of local volumes.

use crate::{Client, ClientError, failover::Call};
use pontoon_wire::internal::pontoon::v1::volume_moves_client::VolumeMovesClient;
use pontoon_wire::internal::pontoon::v1::{
    DrainProgress, DrainRequest, ReturnVolumesRequest, ReturnVolumesResponse,
    drains_client::DrainsClient,
};
use pontoon_wire::internal::pontoon::v1::{GetMoveRequest, StartMovesRequest, VolumeMove};

impl Client {
    /// Begins the moves from a cordoned node, and gives all that run.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn start_moves(
        &self,
        order: StartMovesRequest,
    ) -> Result<Vec<VolumeMove>, ClientError> {
        let send = |connection, request| async move {
            VolumeMovesClient::new(connection).start(request).await
        };
        Ok(self.call(Call::Write, order, send).await?.moves)
    }

    /// Gives a move when it is newer than `known`, or as it is after a second.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn await_move(&self, known: &VolumeMove) -> Result<VolumeMove, ClientError> {
        let request = GetMoveRequest {
            name: known.name.clone(),
            after_revision: known.revision,
        };
        let send = |connection, request| async move {
            VolumeMovesClient::new(connection).get(request).await
        };
        self.call(Call::Read, request, send).await
    }
}

/// Checks a drain, or takes its next step.
///
/// # Errors
/// See [`ClientError`].
pub async fn drain(client: &Client, request: DrainRequest) -> Result<DrainProgress, ClientError> {
    let send =
        |connection, request| async move { DrainsClient::new(connection).drain(request).await };
    // A repetition does no harm, so it fails over as a read does.
    client.call(Call::Read, request, send).await
}

/// Gives PVCs former volumes back.
///
/// # Errors
/// See [`ClientError`].
pub async fn return_volumes(
    client: &Client,
    request: ReturnVolumesRequest,
) -> Result<ReturnVolumesResponse, ClientError> {
    let send = |connection, request| async move {
        VolumeMovesClient::new(connection).r#return(request).await
    };
    // A repetition does no harm here either.
    client.call(Call::Read, request, send).await
}
