//! Which other nodes a node reaches. Only the leader uses it, so any other server
//! passes the report on. Agents repeat their reports, so nothing is kept for a new leader.

use super::Health;
use super::compat;
use super::testimony::PeerPath;
use crate::limits::{PATHS_BYTES, PATHS_PER_NODE, SIGNS_DEADLINE};
use pontoon_wire::internal::node::v1::witnesses_client::WitnessesClient;
use pontoon_wire::internal::node::v1::{PathReport, PathsRequest, peer_path::Reach};
use prost::Message as _;
use std::collections::BTreeMap;
use tonic::Status;

impl Health {
    /// Takes the report of an agent.
    pub(crate) async fn take_paths(&self, node: &str, report: PathReport) -> Result<(), Status> {
        let paths = read(&report)?;
        let leader = self.replica.leadership().leader;
        let leader = leader.ok_or_else(|| Status::unavailable("no leader is known"))?;
        if leader == self.others.me() || self.others.ids().is_empty() {
            self.liveness.testify(node, paths, self.monotonic());
        } else {
            let request = compat::paths_request(node, report);
            let exchange = async {
                let channel = self.others.channel(leader).await?;
                WitnessesClient::new(channel).paths(request).await
            };
            let answer = tokio::time::timeout(SIGNS_DEADLINE, exchange).await;
            answer.map_err(|_| Status::deadline_exceeded("the leader does not answer"))??;
        }
        Ok(())
    }

    /// Takes a report from another server, if this one leads.
    pub(crate) fn take_relayed_paths(&self, request: &PathsRequest) -> Result<(), Status> {
        if self.replica.leadership().leader != Some(self.others.me()) {
            return Err(Status::failed_precondition("this server does not lead"));
        }
        let paths = read(&compat::relayed_paths(request)?)?;
        self.liveness
            .testify(&request.node, paths, self.monotonic());
        Ok(())
    }
}

fn read(report: &PathReport) -> Result<BTreeMap<String, PeerPath>, Status> {
    if report.paths.len() > PATHS_PER_NODE || report.encoded_len() > PATHS_BYTES {
        return Err(Status::invalid_argument(format!(
            "a report of paths may have {PATHS_PER_NODE} nodes and {PATHS_BYTES} bytes"
        )));
    }
    let known = report.paths.iter().filter_map(|(node, path)| {
        let path = match path.reach? {
            Reach::Pods(_) => PeerPath::Pods,
            Reach::Machine(_) => PeerPath::Machine,
            Reach::LostMillis(millis) => PeerPath::LostMillis(millis),
        };
        Some((node.clone(), path))
    });
    Ok(known.collect())
}
