//! Replacing the cluster's certificate authorities.

use crate::{api::Client, error::ClientError, failover::Call, sign_in::Signed};
use pontoon_wire::internal::pontoon::v1::{
    AuthoritiesStatus, AuthoritiesStatusRequest, ReplaceAuthoritiesRequest,
    authorities_client::AuthoritiesClient,
};

impl Client {
    /// Begins a replacement, unless one is under way. The same request begins no second one.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn replace_authorities(
        &self,
        request: ReplaceAuthoritiesRequest,
    ) -> Result<AuthoritiesStatus, ClientError> {
        let send = |connection: Signed, request| async move {
            AuthoritiesClient::new(connection).replace(request).await
        };
        // It may be repeated like a read.
        self.call(Call::Read, request, send).await
    }

    /// How far the last replacement has come.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn authorities_status(&self) -> Result<AuthoritiesStatus, ClientError> {
        let send = |connection: Signed, request| async move {
            AuthoritiesClient::new(connection).progress(request).await
        };
        self.call(Call::Read, AuthoritiesStatusRequest {}, send)
            .await
    }
}
