//! The topic `paths`: which other nodes a node reaches. Only the leader uses it, so any other server
//! passes the note on. Agents repeat their notes, so nothing is kept for a new leader.

use super::Inner;
use super::testimony::PeerPath;
use crate::limits::{PATHS_BYTES, PATHS_PER_NODE, SIGNS_DEADLINE};
use bytes::Bytes;
use pontoon_wire::node::v1::PathsRequest;
use pontoon_wire::node::v1::witnesses_client::WitnessesClient;
use std::collections::BTreeMap;
use tonic::Status;

impl Inner {
    /// Takes the note of an agent.
    pub(super) async fn take_paths(&self, node: &str, report: &Bytes) -> Result<Bytes, Status> {
        let paths = read(report)?;
        let leader = self.replica.leadership().leader;
        let leader = leader.ok_or_else(|| Status::unavailable("no leader is known"))?;
        if leader == self.others.me() || self.others.ids().is_empty() {
            self.liveness.testify(node, paths, self.monotonic());
        } else {
            let request = PathsRequest {
                node: node.to_owned(),
                report: report.clone(),
            };
            let exchange = async {
                let channel = self.others.channel(leader).await?;
                WitnessesClient::new(channel).paths(request).await
            };
            let answer = tokio::time::timeout(SIGNS_DEADLINE, exchange).await;
            answer.map_err(|_| Status::deadline_exceeded("the leader does not answer"))??;
        }
        Ok(Bytes::from_static(b"null"))
    }

    /// Takes a note from another server, if this one leads.
    pub(super) fn take_relayed_paths(&self, request: &PathsRequest) -> Result<(), Status> {
        if self.replica.leadership().leader != Some(self.others.me()) {
            return Err(Status::failed_precondition("this server does not lead"));
        }
        let paths = read(&request.report)?;
        self.liveness
            .testify(&request.node, paths, self.monotonic());
        Ok(())
    }
}

fn read(report: &[u8]) -> Result<BTreeMap<String, PeerPath>, Status> {
    let too_large = || {
        Status::invalid_argument(format!(
            "a note of paths may have {PATHS_PER_NODE} nodes and {PATHS_BYTES} bytes"
        ))
    };
    if report.len() > PATHS_BYTES {
        return Err(too_large());
    }
    let paths: BTreeMap<String, PeerPath> = serde_json::from_slice(report).map_err(|error| {
        Status::invalid_argument(format!("a note of paths cannot be read: {error}"))
    })?;
    if paths.len() > PATHS_PER_NODE {
        return Err(too_large());
    }
    Ok(paths)
}
