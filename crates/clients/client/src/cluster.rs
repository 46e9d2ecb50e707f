//! The cluster's own administration: tokens and members.

use crate::{api::Client, error::ClientError, failover::Call};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use pontoon_wire::pontoon::v1::{
    BackupRequest, CreateTokenRequest, CreateTokenResponse, KeysRequest, ListCertificatesRequest,
    ListCertificatesResponse, ListTokensRequest, MemberKeys, MembershipResponse, PromoteRequest,
    RemoveRequest, Revocation, RevokeCertificatesRequest, RevokeTokenRequest, RotateKeyRequest,
    RotateTokenKeyRequest, TokenInfo, TransferRequest, cluster_client::ClusterClient,
};

impl Client {
    /// Makes a join token.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn create_token(
        &self,
        request: CreateTokenRequest,
    ) -> Result<CreateTokenResponse, ClientError> {
        let send = |to, it| async move { ClusterClient::new(to).create_token(it).await };
        self.call(Call::Write, request, send).await
    }

    /// Every join token that is kept.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn list_tokens(&self) -> Result<Vec<TokenInfo>, ClientError> {
        let request = ListTokensRequest {};
        let send = |to, it| async move { ClusterClient::new(to).list_tokens(it).await };
        let answer = self.call(Call::Read, request, send).await?;
        Ok(answer.tokens)
    }

    /// Has a join token forgotten.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn revoke_token(&self, id: &str) -> Result<(), ClientError> {
        let request = RevokeTokenRequest { id: id.to_owned() };
        let send = |to, it| async move { ClusterClient::new(to).revoke_token(it).await };
        self.call(Call::Write, request, send).await?;
        Ok(())
    }

    /// Has certificates refused from then on.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn revoke_certificates(
        &self,
        wanted: RevokeCertificatesRequest,
    ) -> Result<Revocation, ClientError> {
        let send = |to, it| async move { ClusterClient::new(to).revoke_certificates(it).await };
        let answer = self.call(Call::Write, wanted, send).await?;
        answer
            .revocation
            .ok_or_else(|| ClientError::Malformed("it does not say what is revoked".into()))
    }

    /// The authorities, and what is revoked.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn list_certificates(&self) -> Result<ListCertificatesResponse, ClientError> {
        let request = ListCertificatesRequest {};
        let send = |to, it| async move { ClusterClient::new(to).list_certificates(it).await };
        self.call(Call::Read, request, send).await
    }

    /// Lets a learner vote; answers when it does.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn promote(&self, id: u64) -> Result<MembershipResponse, ClientError> {
        let request = PromoteRequest { id };
        let send = |to, it| async move { ClusterClient::new(to).promote(it).await };
        self.call(Call::Write, request, send).await
    }

    /// Takes a member out for good; answers when it is out.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn remove(&self, id: u64, force: bool) -> Result<MembershipResponse, ClientError> {
        let request = RemoveRequest { id, force };
        let send = |to, it| async move { ClusterClient::new(to).remove(it).await };
        self.call(Call::Write, request, send).await
    }

    /// A backup of the whole cluster as of now: an archive in pieces. One that stops before its end is none.
    ///
    /// # Errors
    /// See [`ClientError`]; one on the way ends the stream.
    pub async fn backup(
        &self,
    ) -> Result<impl Stream<Item = Result<Bytes, ClientError>> + Send + Unpin + use<>, ClientError>
    {
        let send = |to, it| async move { ClusterClient::new(to).backup(it).await };
        let pieces = self.call(Call::ReadStream, BackupRequest {}, send).await?;
        Ok(pieces.map(|piece| piece.map(|piece| piece.data).map_err(ClientError::from)))
    }

    /// Hands leadership to a voter, or to the furthest one for zero; answers when it leads.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn transfer(&self, id: u64) -> Result<MembershipResponse, ClientError> {
        let request = TransferRequest { id };
        let send = |to, it| async move { ClusterClient::new(to).transfer(it).await };
        self.call(Call::Write, request, send).await
    }

    /// How each member is getting on with the keys that stored data is encrypted with.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn keys(&self) -> Result<Vec<MemberKeys>, ClientError> {
        let send = |to, it| async move { ClusterClient::new(to).keys(it).await };
        let answer = self.call(Call::Read, KeysRequest {}, send).await?;
        Ok(answer.members)
    }

    /// Has stored data encrypted with a new key, unless there is a newer one than `known` already; gives the newest.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn rotate_key(&self, known: u32) -> Result<u32, ClientError> {
        let request = RotateKeyRequest { known: Some(known) };
        let send = |to, it| async move { ClusterClient::new(to).rotate_key(it).await };
        let answer = self.call(Call::Write, request, send).await?;
        Ok(answer.key_id)
    }

    /// Has tokens of service accounts signed with a new key, or with `retire` has the older keys
    /// removed. Gives the number of keys that verify.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn rotate_token_key(&self, retire: bool) -> Result<u64, ClientError> {
        let request = RotateTokenKeyRequest { retire };
        let send = |to, it| async move { ClusterClient::new(to).rotate_token_key(it).await };
        Ok(self.call(Call::Write, request, send).await?.keys)
    }
}
