//! The port to what a server knows and does without a majority.

use pontoon_state::View;
use pontoon_wire::internal::Outage;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::net::IpAddr;
use std::sync::Arc;
use tonic::Status;

/// This server's own process and disk. `recovery.proto` describes the messages.
#[tonic::async_trait]
pub trait LocalServer: Send + Sync + 'static {
    /// Whether it reaches no majority of the servers.
    fn is_alone(&self) -> bool;

    /// Why its store refuses requests at present, if that lasts until a person acts.
    #[doc(hidden)]
    fn outage(&self) -> Option<Outage> {
        self.is_alone().then_some(Outage::NoQuorum)
    }

    /// Its faults and local backups.
    fn condition(&self) -> wire::ServerCondition;

    /// The conditions of the other servers that answer.
    async fn conditions_of_others(&self) -> Vec<wire::ServerCondition>;

    /// All that it holds, with the entries of its log that are not known to be committed.
    async fn held(&self) -> Result<Arc<View>, Status>;

    /// Plans a recovery, and begins it if the request names this server.
    async fn recover(&self, request: wire::RecoverRequest) -> Result<wire::RecoveryPlan, Status>;

    /// Exchanges addresses and epochs with another server.
    fn meet(&self, request: wire::MeetRequest) -> wire::MeetResponse;

    /// Takes what anybody shows as the epoch of a newer cluster.
    fn hear_of_epoch(&self, epoch: &str, from: Option<IpAddr>);

    /// Takes note of a node that belongs to another cluster. With an epoch, the node has proved its
    /// name by a certificate.
    #[doc(hidden)]
    fn hear_of_stray(&self, _node: &str, epoch: Option<&str>, from: Option<IpAddr>) {
        if let Some(epoch) = epoch {
            self.hear_of_epoch(epoch, from);
        }
    }
}
