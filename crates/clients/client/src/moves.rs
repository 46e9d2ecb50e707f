//! Moves of local volumes between nodes.

use crate::{Client, ClientError, failover::Call};
use pontoon_wire::internal::pontoon::v1::volume_moves_client::VolumeMovesClient;
use pontoon_wire::internal::pontoon::v1::{GetMoveRequest, StartMovesRequest, VolumeMove};
use pontoon_wire::internal::pontoon::v1::{
    PrefetchRequest, WaitingPod, drains_client::DrainsClient,
};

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

/// Has images pulled for a drain, and gives the pods that must wait.
///
/// # Errors
/// See [`ClientError`].
pub async fn prefetch(
    client: &Client,
    request: PrefetchRequest,
) -> Result<Vec<WaitingPod>, ClientError> {
    let send =
        |connection, request| async move { DrainsClient::new(connection).prefetch(request).await };
    // A repetition does no harm, so it fails over as a read does.
    Ok(client.call(Call::Read, request, send).await?.waiting)
}
