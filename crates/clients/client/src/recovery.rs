//! What a server answers without a majority.

use crate::{api::Client, error::ClientError, failover::Call, sign_in::Signed};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use pontoon_wire::internal::pontoon::v1::{
    HeldBackupRequest, RecoverRequest, RecoveryPlan, ServerCondition, ServerConditionsRequest,
    recovery_client::RecoveryClient,
};

impl Client {
    /// The faults and the local backups of the server that answers, and then of those that it
    /// reaches.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn server_conditions(&self) -> Result<Vec<ServerCondition>, ClientError> {
        let send = |connection: Signed, request| async move {
            RecoveryClient::new(connection).conditions(request).await
        };
        let answer = self
            .call(Call::Read, ServerConditionsRequest {}, send)
            .await?;
        Ok(answer.servers)
    }

    /// As [`Client::backup`], of what one server holds. Acknowledged writes may be missing.
    ///
    /// # Errors
    /// See [`ClientError`]; one on the way ends the stream.
    pub async fn held_backup(
        &self,
    ) -> Result<impl Stream<Item = Result<Bytes, ClientError>> + Send + Unpin + use<>, ClientError>
    {
        let send = |connection: Signed, request| async move {
            RecoveryClient::new(connection).backup(request).await
        };
        let pieces = self
            .call(Call::ReadStream, HeldBackupRequest {}, send)
            .await?;
        Ok(pieces.map(|piece| piece.map(|piece| piece.data).map_err(ClientError::from)))
    }

    /// What a recovery of the server that answers would do.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn plan_recovery(&self) -> Result<RecoveryPlan, ClientError> {
        // The server waits for the silent ones, which takes longer than a plain read may.
        self.recovery(Call::ReadStream, RecoverRequest::default())
            .await
    }

    /// Has the server of a plan make a cluster of itself. It answers before it begins.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn recover(&self, plan: &RecoveryPlan) -> Result<(), ClientError> {
        let request = RecoverRequest {
            cluster_id: plan.cluster_id.clone(),
            member: plan.survivor.as_ref().map_or(0, |server| server.member),
        };
        self.recovery(Call::Write, request).await.map(drop)
    }

    async fn recovery(
        &self,
        call: Call,
        request: RecoverRequest,
    ) -> Result<RecoveryPlan, ClientError> {
        let send = |connection: Signed, request| async move {
            RecoveryClient::new(connection).recover(request).await
        };
        self.call(call, request, send).await
    }
}
