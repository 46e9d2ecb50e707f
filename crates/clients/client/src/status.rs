//! What a server's status says beyond the released message: names, and how full the store is.

use crate::{api::Client, error::ClientError, failover::Call, sign_in::Signed};
use pontoon_wire::internal::pontoon::v1::{
    StatusRequest, StatusResponse, cluster_client::ClusterClient,
};
use pontoon_wire::internal::{STORE_QUOTA_METADATA, STORE_USED_METADATA};
use tonic::Response;
use tonic::metadata::MetadataMap;

/// The size of all objects, as the quota counts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreUsage {
    /// What they cost.
    pub used_bytes: u64,
    /// What they may cost. `None` without a limit.
    pub quota_bytes: Option<u64>,
}

/// As [`Client::status`], with the names of the servers.
///
/// # Errors
/// See [`ClientError`].
pub async fn status(client: &Client) -> Result<StatusResponse, ClientError> {
    let send = |connection: Signed, request| async move {
        ClusterClient::new(connection).status(request).await
    };
    client.call(Call::Read, StatusRequest {}, send).await
}

/// Whether a call has reached a server.
#[must_use]
pub fn has_connected(client: &Client) -> bool {
    client.transport.line().server().is_some()
}

/// `None` from a server that is older, or still starts.
///
/// # Errors
/// See [`ClientError`].
pub async fn store_usage(client: &Client) -> Result<Option<StoreUsage>, ClientError> {
    let send = |connection: Signed, request| async move {
        let answer = ClusterClient::new(connection).status(request).await;
        answer.map(|it| Response::new(read(it.metadata())))
    };
    client.call(Call::Read, StatusRequest {}, send).await
}

fn read(metadata: &MetadataMap) -> Option<StoreUsage> {
    let number = |name: &str| metadata.get(name)?.to_str().ok()?.parse::<u64>().ok();
    Some(StoreUsage {
        used_bytes: number(STORE_USED_METADATA)?,
        quota_bytes: number(STORE_QUOTA_METADATA).filter(|it| *it != u64::MAX),
    })
}
