//! Whether a cluster is new enough for compose services.

use crate::{Client, ClientError, failover::Call};
use pontoon_wire::internal::pontoon::v1::{
    VersionsQuery, image_lookups_client::ImageLookupsClient,
};
use tonic::Request;

/// What must be upgraded first, if anything.
///
/// # Errors
/// See [`ClientError`]. A caller who may not deploy gets no error, and learns only of this server.
pub async fn compose_obstacle(
    client: &Client,
    namespace: &str,
) -> Result<Option<String>, ClientError> {
    let send = |connection, request: Request<VersionsQuery>| async move {
        ImageLookupsClient::new(connection)
            .check_versions(request)
            .await
    };
    let query = VersionsQuery {
        namespace: namespace.to_owned(),
    };
    match client.call(Call::Read, query, send).await {
        Ok(answer) => Ok(Some(answer.obstacle).filter(|it| !it.is_empty())),
        Err(error) if error.reason() == Some("Forbidden") => Ok(None),
        Err(error) if error.reason() == Some("MethodNotAllowed") => Ok(Some(
            "it needs 0.3.0 or later on all servers: upgrade them".to_owned(),
        )),
        Err(error) => Err(error),
    }
}
